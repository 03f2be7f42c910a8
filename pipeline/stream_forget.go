package pipeline

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/internal/relay"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// forgetter returns what carries out requests to forget records, for the partitions that this node owns.
func (s *Stream) forgetter(o *openStream) *forget.Worker {
	opt := s.cfg.forgetOptions(o.bucket, o.quarantine.bucket, o.raw, o.sinks, o.tables)
	opt.Owned, opt.Notices, opt.Log = o.stillOwned, o.notices, s.log
	if !o.exclusive() {
		opt.Owns = o.raw.Owns
		opt.Logs = &forget.Logs{Raw: o.raw, Node: s.opt.Node, Committing: o.session.Committing, Forgotten: s.opt.Peers.Forgotten}
	}
	if o.relay != nil {
		opt.Raw = relay.Empty{State: o.raw, End: o.relay.Head}
		opt.Logs = nil
	}
	opt.Quarantine = func(ctx context.Context, gone func(*quarantine.Row) bool) error {
		_, err := quarantine.Erase(ctx, o.quarantine.bucket, s.cfg.Name, gone)
		o.rejects.Announce()           // the request may have closed rejects
		_ = o.rejects.LoadRepairs(ctx) // the log's Run tries again, and logs the error
		return errors.Join(err, s.cfg.eraseFormerQuarantine(ctx, gone))
	}
	opt.Oldest = func(created time.Time) { s.opt.Metrics.oldestRequest(s.cfg.Name, created) }
	if _, local := o.bucket.Local(); local { // looking costs no request
		opt.Every = time.Second
	}
	for i, l := range o.lanes {
		opt.Sinks[i].Problem = func() string { return l.Status().Reason }
		if o.session.Waits(l.Name()) {
			opt.Sinks[i].Problem = control.ErrReplaced.Error
		}
		opt.Sinks[i].Covers = func(p record.Partition, offsets record.SpanSet) bool {
			has, ours := o.owned(context.Background())[p]
			set, known := l.Coverage(p)
			for _, one := range offsets.Within(has).Spans() {
				known = known && set.Covers(one)
			}
			return ours && known && !slices.ContainsFunc(l.Holding(p), offsets.Overlaps)
		}
	}
	opt.Idle = o.pauses.Idle
	return forget.NewWorker(opt)
}

// eraseFormerQuarantine removes rows that this node quarantined before quarantine.to was set.
func (c *Config) eraseFormerQuarantine(ctx context.Context, gone func(*quarantine.Row) bool) error {
	former := c.Quarantine.former
	if former == "" || errors.Is(MustExist(former, "quarantine"), fs.ErrNotExist) {
		return nil
	}
	bucket, err := objstore.Open(ctx, string(former), objstore.Options{})
	if err != nil {
		return fmt.Errorf("opening the quarantine in node.data_dir: %w", err)
	}
	_, err = quarantine.Erase(ctx, bucket, c.Name, gone)
	return errors.Join(err, bucket.Close())
}

// FindErasures makes the stream look for new erasure requests now.
func (s *Stream) FindErasures() {
	if o, _ := s.state(); o != nil { // otherwise it looks when it has opened
		forget.Announce(o.notices, s.cfg.Name)
	}
}

// forgetOptions returns what the worker and a dry run have in common. all has the configured sinks
// in their order; quarantined may be nil.
func (c *Config) forgetOptions(bucket, quarantined objstore.Bucket, store *raw.Store, all []sinks.Sink, derived *derivation) forget.Options {
	opt := forget.Options{Stream: c.Name, Bucket: bucket, Raw: store, SinkNames: store.SinkNames, Unerasable: c.Quarantine.forwardNames()}
	opt.Definitions = c.definitions(bucket)
	opt.Changes = c.Decode.Value.Unwrap == "debezium"
	opt.RowKeys = func() []replaced.Key { return c.rowKeys(bucket, derived) }
	opt.ReportedLists = replaced.ListsFor(sinks.Keying{}, false)
	opt.FormerPlaces = func(ctx context.Context) (map[string][]string, error) { return c.formerPlaces(ctx, bucket) }
	opt.Versioned = func(ctx context.Context) []string { return c.versioned(ctx, bucket, quarantined, all) }
	if c.Decode.Value.Given() {
		opt.Decode = c.unmaskedDecoder(bucket)
	}
	if c.Decode.Key.Given() {
		opt.DecodeKey = c.unmaskedKeyDecoder(bucket)
	}
	for i, sink := range all {
		eraser := ability.Of(sink).Eraser
		name := c.Sinks[i].Name
		lists := c.replacedLists(&c.Sinks[i])
		opt.Sinks = append(opt.Sinks, forget.Sink{Name: name, Eraser: eraser, Files: c.forgetFiles(bucket, store, sink, name, derived.Tap(name)),
			Rows: forgetRows(sink, derived.Tap(name).OrPlain(bucket, c.Name, name)), Replaced: lists.In(""), ReplacedIn: lists,
			Examine: examineTables(sink, func() error { return nil })})
	}
	return opt
}

// examineTables returns nil for a sink without tables. The examination calls open first.
func examineTables(sink sinks.Sink, open func() error) func(context.Context, []record.Partition) (ability.Examination, error) {
	if ability.Of(sink).Eraser == nil || sink.Traits().Files {
		return nil
	}
	return func(ctx context.Context, partitions []record.Partition) (none ability.Examination, _ error) {
		err := open()
		if errors.Is(err, sinks.ErrNotCreated) {
			return none, nil
		} else if err != nil {
			return none, err
		}
		return ability.Examine(ctx, sink, partitions, false)
	}
}

// forgetRows returns nil for a sink whose rows cannot be read and erased.
func forgetRows(sink sinks.Sink, tap *tables.Tap) *forget.Rows {
	can := ability.Of(sink)
	if can.RowReader == nil || can.Eraser == nil {
		return nil
	}
	rows := &forget.Rows{RowReader: can.RowReader, Coverage: sink.Coverage, Sources: tap.Sources, Replica: sinks.KeepsLatest(sink)}
	rows.Table = func(topic string) string { return ability.TableName(sink, topic) }
	if seeker := ability.SeekerOf(sink); seeker != nil {
		rows.Lookup = seeker.Lookup
	}
	return rows
}

// unmaskedDecoder ignores decode.value.mask: the fields that identify a person are often masked.
func (c *Config) unmaskedDecoder(bucket objstore.Bucket) func(context.Context, string, *record.Record) ([]byte, error) {
	value := c.Decode.Value
	value.Mask = nil
	var decoder *schema.Decoder
	return func(ctx context.Context, topic string, r *record.Record) (_ []byte, err error) {
		if decoder == nil {
			if decoder, err = value.Decoder(bucket, c.Name, 10*time.Second); err != nil {
				return nil, fmt.Errorf("decode.value: %v", err) // not wrapped: it is no refusal of this record
			}
		}
		out, err := decoder.JSONIn(ctx, schema.ValueSubject(topic), r)
		return decoder.Searchable(out), err
	}
}

func (c *Config) unmaskedKeyDecoder(bucket objstore.Bucket) func(context.Context, string, *record.Record) ([]byte, error) {
	decode := c.Decode
	decode.Key.Mask, decode.Value.Mask = nil, nil
	var decoder *schema.KeyDecoder
	return func(ctx context.Context, topic string, r *record.Record) (_ []byte, err error) {
		if decoder == nil {
			if decoder, err = decode.KeyDecoder(bucket, c.Name, 10*time.Second); err != nil {
				return nil, err
			}
		}
		return decoder.JSON(ctx, topic, r)
	}
}

// forgetFiles returns nil for a sink that writes no files.
func (c *Config) forgetFiles(bucket objstore.Bucket, store *raw.Store, sink sinks.Sink, name string, tap *tables.Tap) *forget.Files {
	ranges := c.ranges(bucket, store, sink, name)
	if ranges == nil {
		return nil
	}
	return &forget.Files{
		Stored: sink.Coverage,
		Written: func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
			state, err := ranges.State(ctx, p)
			return state.Covered.Within(record.Span{From: state.Reserved.From, To: math.MaxInt64}), err
		},
		Rowless: func(ctx context.Context, p record.Partition, within record.Span) (record.SpanSet, error) {
			set, err := rejectlog.Offsets(ctx, bucket, c.Name, name, p)
			if err == nil {
				err = store.Duplicates().Each(ctx, p, within, func(d raw.Duplicate) { set.Add(record.Span{From: d.Offset, To: d.Offset + 1}) })
			}
			if err == nil {
				var ledger restore.Ledger
				ledger, err = restore.Load(ctx, store, p)
				set.Union(ledger.Unrelated(name))
			}
			empty, emptyErr := tap.Empty(ctx, p)
			set.Union(record.NewSpanSet(empty...))
			return set, errors.Join(err, emptyErr)
		},
	}
}

// PreviewForget reports what an erasure request would do; see forget.DryRun.
func (s *RawReader) PreviewForget(ctx context.Context, selection *forget.Selection, passedOver func(*record.Record)) (forget.Preview, error) {
	var all []sinks.Sink
	for i := range s.Config.Sinks {
		sink, err := s.NewSink(ctx, i)
		if err != nil {
			return forget.Preview{}, fmt.Errorf("sink %s: %w", s.Config.Sinks[i].Name, err)
		}
		defer sink.Close()
		all = append(all, sink)
	}
	var quarantined objstore.Bucket
	if to := s.Config.Quarantine.To; to.IsBucket() {
		var err error
		if quarantined, err = objstore.Open(ctx, string(to), objstore.Options{}); err != nil {
			return forget.Preview{}, fmt.Errorf("opening the quarantine: %w", err)
		}
		defer quarantined.Close()
	}
	derived, err := s.Config.openTables(s.Bucket, s.Raw, true)
	if err != nil {
		return forget.Preview{}, err
	}
	defer derived.Close()
	opt := s.Config.forgetOptions(s.Bucket, quarantined, s.Raw, all, derived)
	for i, sink := range all {
		open := sync.OnceValue(func() error { return sink.Open(ctx) })
		if e := &opt.Sinks[i].Eraser; *e != nil && !sink.Traits().Files { // Open of a file sink would write a probe
			lazy := lazyEraser{*e, open}
			*e = lazy
			opt.Sinks[i].Examine = examineTables(sink, open)
			if rows := opt.Sinks[i].Rows; rows != nil {
				rows.RowReader = lazyReader{rows.RowReader, open}
				rows.Lookup = lazyLookup(ability.SeekerOf(sink), open)
			}
			if sweeper := ability.Of(sink).Sweeper; sweeper != nil {
				*e = lazySweeper{lazy, sweeper}
			}
		}
		if name := opt.Sinks[i].Name; s.Config.Sole() {
			opt.Raw = relay.Empty{State: s.Raw, End: relay.SinkEnd(s.Raw, name, sink, open, s.Config.ranges(s.Bucket, s.Raw, sink, name))}
		}
	}
	return forget.DryRun(ctx, opt, selection, passedOver)
}

// lazyEraser connects on the first search, so that a dry run needs a database only for rows that
// are older than raw.
type lazyEraser struct {
	sinks.Eraser
	open func() error
}

func (e lazyEraser) Search(ctx context.Context, p record.Partition, q sinks.Query) (none sinks.EraseResult, err error) {
	if err := e.open(); errors.Is(err, sinks.ErrNotCreated) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	return e.Eraser.Search(ctx, p, q)
}

// lazyReader is like lazyEraser.
type lazyReader struct {
	sinks.RowReader
	open func() error
}

func (r lazyReader) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	err := r.open()
	if err == nil {
		return r.RowReader.ReadRows(ctx, p, offsets)
	}
	return func(yield func(sinks.StoredRow, error) bool) {
		if !errors.Is(err, sinks.ErrNotCreated) {
			yield(sinks.StoredRow{}, err)
		}
	}
}

// lazyLookup is like lazyEraser. It leaves errors of open to the lazyReader. seeker may be nil.
func lazyLookup(seeker ability.Seeker, open func() error) func(context.Context, string) (ability.Lookup, error) {
	return func(ctx context.Context, topic string) (ability.Lookup, error) {
		if seeker == nil || open() != nil {
			return ability.ByOffset, nil
		}
		return seeker.Lookup(ctx, topic)
	}
}

// lazySweeper is a lazyEraser for a sink that is also a sinks.Sweeper.
type lazySweeper struct {
	lazyEraser
	sweeper sinks.Sweeper
}

func (e lazySweeper) Sweep(ctx context.Context, q sinks.SweepQuery) (none sinks.EraseResult, err error) {
	if err := e.open(); errors.Is(err, sinks.ErrNotCreated) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	return e.sweeper.Sweep(ctx, q)
}

// versioned names the stores that keep old versions of objects.
func (c *Config) versioned(ctx context.Context, raw, quarantine objstore.Bucket, all []sinks.Sink) (out []string) {
	if objstore.Versioned(ctx, raw) {
		out = append(out, "raw")
	}
	if objstore.Versioned(ctx, quarantine) {
		out = append(out, "quarantine")
	}
	for i, sink := range all {
		if sinkVersioned(ctx, sink) {
			out = append(out, "sink "+c.Sinks[i].Name)
		}
	}
	return out
}

func sinkVersioned(ctx context.Context, sink sinks.Sink) bool {
	s := ability.Of(sink).VersionReporter
	return s != nil && s.Versioned(ctx)
}
