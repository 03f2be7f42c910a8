package rebuild

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/misfits"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// partitionRun is the state of a run in one partition.
type partitionRun struct {
	*run
	p                record.Partition
	first            int64 // where raw begins
	reasons          rejects.ByReason
	logged, repaired record.SpanSet // in the reject log, and written since, before this run
	dismissed        record.SpanSet // logged rejects that an operator has accepted
	checked, written record.SpanSet // committed by this run, and those logged offsets that got a row
	empty            record.SpanSet // files that a query has left without rows
	hidden           record.SpanSet // records that are not for this sink
	orphaned         record.SpanSet // rows that a restored raw lacks
	erased           record.SpanSet
}

// load is the rows of one partition in a file or transaction.
type load struct {
	sinks.Writer
	shape    *column.Shape
	rows     record.SpanSet
	rejected record.SpanSet
	entries  []rejects.Entry // for the rejected offsets
	filtered []sinks.Erased  // records for which a query yields no row
	misfits  misfits.Counts

	leaving    ability.Leaving // rows that the sink itself removes: those that a replica refuses, and surplus unnested ones
	inheriting record.SpanSet  // records whose rows in a replica take values from earlier ones
	tallied    struct{ kept, rejected int64 }
}

func newLoad(w sinks.Writer) *load { return &load{Writer: w, misfits: misfits.Counts{}} }

func only(offset int64) record.Span { return record.Span{From: offset, To: offset + 1} }

// slice is some decoded records.
type slice struct {
	tables.Slice
	filtered []sinks.Erased
	of       *sinks.Batch // the records that it is a part of
}

// filteredOf returns the records of a batch that a slice covers with neither a row nor a reject.
func filteredOf(all *sinks.Batch, s tables.Slice) (out []sinks.Erased) {
	if s.Passed == 0 {
		return nil
	}
	known := make(map[int64]bool, len(s.Rows.Records)+len(s.Rejects))
	for i := range s.Rows.Records {
		known[s.Rows.Records[i].Offset] = true
	}
	for i := range s.Rejects {
		known[s.Rejects[i].Offset] = true
	}
	for i := range all.Records {
		if o := all.Records[i].Offset; s.Rows.Span.Overlaps(only(o)) && !known[o] {
			out = append(out, sinks.Erased{Offset: o, ID: all.IDs[i]})
		}
	}
	return out
}

// settled returns the offsets that have rows or were filtered out.
func (l *load) settled() record.SpanSet {
	var filtered record.SpanSet
	for _, r := range l.filtered {
		filtered.Add(only(r.Offset))
	}
	filtered.Union(l.rows.Difference(l.rejected))
	return filtered
}

// takes reports whether rows have the same columns as the load.
func (l *load) takes(rows *sinks.Batch) bool { return l.shape == nil || l.shape == rows.Values.Shape() }

var errNotInRaw = errors.New("raw no longer has these offsets; retention may have deleted them during the rebuild")

// reading is a span of raw whose records a run writes.
type reading struct {
	span   record.Span
	before int64                          // offsets that precede it in the run
	skip   func() (record.SpanSet, error) // returns the offsets to leave out
	use    func(slice) error
	end    func(error) error // as in lane.Section
}

// section returns the section that decodes all of a span, without the skipped, hidden and erased offsets.
func (w *partitionRun) section(ctx context.Context, r reading) lane.Section {
	return lane.Section{
		Read: func(ctx context.Context, add lane.AddBatch) error { return w.read(ctx, r, add) },
		Use: func(part tables.Slice, of *sinks.Batch) error {
			if err := w.lease.Keep(ctx); err != nil {
				return err
			}
			w.Progress(r.before+part.Rows.Span.To-r.span.From, w.total)
			return r.use(slice{part, filteredOf(of, part), of})
		},
		End: r.end,
	}
}

func (w *partitionRun) read(ctx context.Context, r reading, add lane.AddBatch) error {
	skip, err := r.skip()
	if err != nil {
		return err
	}
	skip = skip.Within(r.span)
	skip.Union(w.hidden.Within(r.span))
	skip.Union(w.erased.Within(r.span))
	at := r.span.From
	err = w.Raw.Read(ctx, w.p, r.span, func(b *record.Batch) error {
		if b.First != at {
			return errNotInRaw
		}
		at = b.Next
		if !skip.Overlaps(b.Span()) {
			return add(b, nil)
		}
		return add(b, func(offset int64, _ record.ID) bool { return skip.Overlaps(only(offset)) })
	})
	if err == nil && at != r.span.To {
		return errNotInRaw
	}
	return err
}

// duplicates returns the records of s that are in the duplicate log. A rebuild leaves them out unless
// the sink already has their rows.
func (j *Job) duplicates(ctx context.Context, p record.Partition, s record.Span) (offsets record.SpanSet, records []sinks.Erased, err error) {
	logged, err := j.Raw.Duplicates().Within(ctx, p, s)
	for _, d := range logged {
		offsets.Add(only(d.Offset))
		records = append(records, sinks.Erased{Offset: d.Offset, ID: d.ID})
	}
	return offsets, records, err
}

// duplicatesAhead is the number of offsets whose duplicates are looked up together. In a bucket, each lookup takes
// several requests, and a slow stream has a batch for each record.
const duplicatesAhead = 100_000

// readWithDuplicates calls f with the batches of a span, and with a set that includes their duplicates.
func (j *Job) readWithDuplicates(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch, record.SpanSet) error) error {
	var known record.Span
	var duplicates record.SpanSet
	return j.Raw.Read(ctx, p, s, func(b *record.Batch) (err error) {
		if b.Next > known.To {
			known = record.Span{From: b.First, To: min(b.Next+duplicatesAhead, s.To)}
			duplicates, _, err = j.duplicates(ctx, p, known)
		}
		if err != nil {
			return err
		}
		return f(b, duplicates)
	})
}

// add adds a slice to a load.
func (w *partitionRun) add(l *load, s slice) error {
	rows := s.Rows
	l.filtered = append(l.filtered, s.filtered...)
	if rows.Values != nil {
		l.shape = rows.Values.Shape()
		l.misfits.Add(w.Name, misfits.Unreported(w.Sink, s.Misfits))
	}
	for i := range rows.Records {
		l.rows.Add(only(rows.Records[i].Offset))
	}
	if rows.Values != nil && sinks.KeepsLatest(w.Sink) {
		l.noteReplicaRows(rows)
	} else if rows.Values != nil && w.found.Dependents != nil {
		l.leaving.AddUnnested(rows)
	}
	w.reject(l, s.Rejects)
	return l.Add(rows)
}

func (w *partitionRun) reject(l *load, refused []sinks.Reject) {
	for _, r := range refused {
		l.rejected.Add(only(r.Offset))
		l.entries = append(l.entries, rejects.Entry{Partition: w.p, Span: only(r.Offset), Sink: w.Name, Reason: r.Reason, Detail: r.Detail, ID: r.ID, At: time.Now()})
	}
}

// logRejects appends those rejects of a load to the reject log that it does not have yet.
func (w *partitionRun) logRejects(ctx context.Context, entries []rejects.Entry, except record.SpanSet) error {
	var fresh []rejects.Entry
	for _, e := range entries {
		if !w.logged.Overlaps(e.Span) && !except.Overlaps(e.Span) {
			fresh = append(fresh, e)
		}
	}
	return w.log.Append(ctx, fresh)
}

// share is what one partition has in a file or transaction.
type share struct {
	*partitionRun
	*load
}

// commit commits a writer, and counts its rows.
func (r *run) commit(ctx context.Context, w sinks.Writer, report sinks.Report, shares ...share) error {
	receipt, err := r.commitLeased(ctx, w, report)
	if err == nil {
		r.count(receipt, shares...)
	}
	return err
}

// commitLeased commits a writer while the lease is valid. It is safe for concurrent use.
func (r *run) commitLeased(ctx context.Context, w sinks.Writer, report sinks.Report) (sinks.Receipt, error) {
	if err := r.lease.Renew(ctx); err != nil {
		return sinks.Receipt{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, permit.CommitTime)
	defer cancel()
	return w.Commit(ctx, report)
}

// count adds a commit to the result.
func (r *run) count(receipt sinks.Receipt, shares ...share) {
	r.result.Rows += receipt.Rows
	r.misfits.Add(r.Name, receipt.Misfits)
	for _, s := range shares {
		r.misfits.Add(r.Name, s.load.misfits.List(r.Name))
		r.result.Filtered += int64(len(s.filtered))
		s.checked.Union(receipt.Spans[s.p])
		s.written.Union(s.settled().Intersection(s.logged))
	}
}

// kept is the reason why a file or table is left unchanged.
type kept string

func (e kept) Error() string { return string(e) }

// nowRejected describes existing rows whose records are rejected now.
func (l *load) nowRejected(rows record.SpanSet, remedy string) string {
	example := ""
	for _, e := range l.entries {
		if rows.Overlaps(e.Span) {
			example = fmt.Sprintf("offset %d: %s: %s", e.Span.From, e.Reason, e.Detail)
			break
		}
	}
	return fmt.Sprintf("%s would now be rejected (%s); fix the cause, or %s to remove them", plural.Count(rows.Len(), "existing row"), example, remedy)
}
