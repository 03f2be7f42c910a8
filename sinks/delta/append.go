package delta

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// load implements sinks.Writer.
type load struct {
	*tablesink.Load
	tables map[tablesink.Table]*tableLoad
}

// tableLoad is the part of a load that becomes one log entry.
type tableLoad struct {
	*tablesink.Part
	table        *table
	writer       writer
	restrictions string  // of the columns for which the rows were converted
	upload       *upload // nil until files are stored
	mark         string  // for the names of the files; empty for ownMark
}

// Begin implements sinks.Sink.
func (s *Sink) Begin() (sinks.Writer, error) {
	if s.KeepsLatest() {
		return s.newUpserts(false), nil
	}
	return s.newLoad(), nil
}

func (s *Sink) newLoad() *load {
	return &load{s.shared.Encoder.Begin(func(topic string) tablesink.Table { return s.tableOf(topic) }, s.perTopic()), map[tablesink.Table]*tableLoad{}}
}

// of returns the tableLoad of a part. The first call must precede the conversion of its rows.
func (l *load) of(part *tablesink.Part) *tableLoad {
	if l.tables[part.Table] == nil {
		t := &tableLoad{Part: part, table: part.Table.(*table)}
		if d := t.table.known.get(); d != nil {
			t.restrictions = d.Restrictions()
		}
		l.tables[part.Table] = t
	}
	return l.tables[part.Table]
}

// Add implements sinks.Writer.
func (l *load) Add(b *sinks.Batch) error {
	l.of(l.PartFor(b.Partition))
	return l.Load.Add(b)
}

// Commit implements sinks.Writer.
func (l *load) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	return l.CommitWith(ctx, report, func(ctx context.Context, part *tablesink.Part) error {
		t := l.of(part)
		return t.table.sink.shared.Append(ctx, t.table, part, t)
	})
}

// Commit implements lakehouse.Appender.
func (l *tableLoad) Commit(ctx context.Context, mayOffer bool) (offer *committer.Offer, _ error) {
	err := l.commit(ctx, func(ctx context.Context, _ *tableLoad, v *view) (*change, error) {
		c, err := nextAppend(ctx, l, v)
		if err != nil || !mayOffer || c == nil || c.upload == nil {
			return c, err
		}
		offer, err = l.offer(v)
		return nil, cmp.Or(err, errOffered)
	})
	if errors.Is(err, errOffered) {
		return offer, nil
	}
	return nil, err
}

// errOffered ends a transaction whose files are left to the table's committer.
var errOffered = errors.New("the files are offered")

// committer returns a function that commits the changes which next returns for a part.
func (l *load) committer(next func(context.Context, *tableLoad, *view) (*change, error)) func(context.Context, *tablesink.Part) error {
	return func(ctx context.Context, part *tablesink.Part) error { return l.of(part).commit(ctx, next) }
}

// commit commits the changes that next returns, and then sets Holds.
func (l *tableLoad) commit(ctx context.Context, next func(context.Context, *tableLoad, *view) (*change, error)) (err error) {
	if l.writer, err = l.table.sink.writer(ctx); err != nil {
		return err
	}
	if l.upload.done() { // by an earlier call, and the table may have been restored since
		l.upload = nil
	}
	return l.table.transact(ctx, func(v *view) (*change, error) {
		if !v.exists() {
			return v.create()
		}
		c, err := next(ctx, l, v)
		if c == nil && err == nil {
			l.upload.abandon()
			l.Holds = tablesink.Spans{}
			for p := range l.Spans {
				l.Holds[p] = sinks.Prefix(v.offsets[feed{l.writer, p}])
			}
			v.schedule(l.upload)
		}
		return c, err
	})
}

// Discard implements sinks.Writer.
func (l *load) Discard() {
	l.abandon()
	l.Load.Discard()
}

func (l *load) abandon() {
	for _, t := range l.tables {
		t.upload.abandon()
	}
	clear(l.tables)
}

// nextAppend returns the change that brings the load closer to being covered, or nil if it is.
func nextAppend(ctx context.Context, l *tableLoad, v *view) (*change, error) {
	txns, err := l.advance(v)
	if err != nil || l.upload.done() {
		return nil, err
	}
	wanted, err := l.absent(ctx, v)
	if len(txns)+len(wanted) == 0 || err != nil {
		return nil, err
	}
	if err := v.sink.shared.Encoder.CheckPositions(ctx, l.Spans, v.offsets.hasTwin); err != nil {
		return nil, err
	}
	if len(wanted) > 0 {
		if c, err := l.prepare(v); c != nil || err != nil {
			return c, err
		}
	}
	err = l.store(v, tablesink.Signature(wanted), func(u *upload) error { return l.addRows(ctx, u, wanted) })
	return &change{operation: "STREAMING UPDATE", txns: txns, upload: l.upload}, err
}

// absent returns the rows that the table lacks, without empty sets. A replay looks up the covered ones, and so
// restores those that were deleted. Where rows cannot be told from another topic's, coverage decides.
func (l *tableLoad) absent(ctx context.Context, v *view) (tablesink.Spans, error) {
	out, scan := tablesink.Spans{}, sync.OnceValue(v.scan)
	for p, rows := range l.Rows {
		present := rows.Intersection(sinks.Prefix(v.offsets[feed{l.writer, p}]))
		if all := present.Spans(); len(all) > 0 && sinks.IsReplay(ctx) {
			twin, err := v.offsets.hasTwin(ctx, p, all[0].Hull(all[len(all)-1]))
			if !twin {
				present, err = scan().Offsets(ctx, datafile.OriginOf(p), present)
			}
			if err != nil {
				return nil, err
			}
		}
		if rest := rows.Difference(present); rest.Len() > 0 {
			out[p] = rest
		}
	}
	return out, nil
}

// prepare returns the next change that the table needs before it can take the rows, or nil.
func (l *tableLoad) prepare(v *view) (*change, error) {
	if v.Restrictions() != l.restrictions && l.table.sink.config.Typed() {
		return nil, &sinks.Error{Kind: sinks.Fenced, Reason: "its columns were changed while the rows were waiting"}
	}
	return v.evolve(l.Files)
}

// store makes l.upload with fill, unless it has the files for this purpose already.
func (l *tableLoad) store(v *view, purpose string, fill func(*upload) error) error {
	if l.upload.usable(v) && l.upload.purpose == purpose && l.upload.definition == v.Definition {
		return nil
	}
	l.upload.abandon()
	l.upload = v.newUpload()
	l.upload.purpose = purpose
	err := fill(l.upload)
	if err != nil {
		l.upload.abandon()
	}
	return err
}

// addRows uploads the wanted rows, as one data file per shape and table partition.
func (l *tableLoad) addRows(ctx context.Context, u *upload, wanted tablesink.Spans) error {
	for _, f := range l.Files {
		fit, err := u.definition.Columns.Fit(f.Layout.Schema())
		if err == nil && len(wanted) > 0 {
			err = l.Split(ctx, f, tablesink.Target{Columns: u.definition.Columns, Fit: fit, Spec: u.definition.Spec}, wanted,
				func(s *datafile.Spool, at datafile.Placement) error {
					return u.addNew(ctx, s, at, cmp.Or(l.mark, ownMark))
				})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
