package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// Limits of a transaction, which holds up the live writes of its partition.
const (
	transactionRows  = 10_000
	transactionBytes = 16 << 20
)

// Limits of a commit to a sinks.BulkRewriter. Larger ones copy each file less often, but must end within
// permit.CommitTime.
const (
	bulkRows  = 500_000
	bulkBytes = 128 << 20

	// A commit may grow to these if it then replaces whole files.
	wholeRows  = 4_000_000
	wholeBytes = 512 << 20
)

// part is offsets that are rewritten in one transaction, unless they exceed its limits.
type part map[record.Partition][]record.Span

// A table is written in about this many parts, so that an interruption repeats little, unless they would be tiny.
const (
	partCount     = 20
	leastRows     = 1000
	leastBulkRows = 10_000
)

// partSize returns the number of offsets in a part.
func (r *run) partSize() int64 {
	if ability.Of(r.Sink).BulkRewriter != nil {
		return min(max(r.total/partCount, leastBulkRows), bulkRows)
	}
	return min(max(r.total/partCount, leastRows), r.Window)
}

// divide returns the parts of a table. whole means that they follow its files.
func (r *run) divide(ctx context.Context, plans []plan) (parts []part, whole bool, err error) {
	plans, size := slices.Clone(plans), r.partSize()
	for i, p := range plans {
		all := record.NewSpanSet(p.spans...)
		left := all.Difference(r.state.done(p.partition))
		plans[i].spans = recovery.Windows(left.Spans(), size)
		r.done += all.Len() - left.Len()
	}
	can := ability.Of(r.Sink)
	if can.BulkRewriter == nil || can.Divider == nil {
		return inOrder(plans, 0), false, nil
	}
	if sinks.KeepsLatest(r.Sink) { // it copies no files, and its rows take values from earlier records
		return inOrder(plans, size), false, nil
	}
	offsets := map[record.Partition]record.SpanSet{}
	for _, p := range plans {
		offsets[p.partition] = record.NewSpanSet(p.spans...)
	}
	var divided []map[record.Partition]record.SpanSet
	err = r.lease.During(ctx, func(ctx context.Context) (err error) { // it indexes every file
		divided, err = can.Divider.Divide(ctx, offsets, size, wholeRows)
		return err
	})
	for _, sets := range divided {
		spans := part{}
		for p, set := range sets {
			spans[p] = set.Spans()
		}
		parts = append(parts, spans)
	}
	return parts, true, err
}

// inOrder returns a part for each span, or for as many as have this number of offsets together.
func inOrder(plans []plan, offsets int64) (parts []part) {
	room := int64(0)
	for _, p := range plans {
		for _, s := range p.spans {
			if room -= s.Len(); room < 0 {
				parts, room = append(parts, part{}), offsets-s.Len()
			}
			last := parts[len(parts)-1]
			last[p.partition] = append(last[p.partition], s)
		}
	}
	return parts
}

// rewriteTable updates the rows of all partitions, and writes those that the table has lost with its coverage.
func (r *run) rewriteTable(ctx context.Context, sink sinks.TableRewriter, plans []plan) error {
	parts, whole, err := r.divide(ctx, plans)
	if err != nil {
		return err
	}
	t := &transactions{run: r, sink: sink, begin: sink.Rewrite, whole: whole}
	if err := r.lease.During(ctx, func(ctx context.Context) error { return t.removeErased(ctx, plans) }); err != nil {
		return err
	}
	if err := t.writeParts(ctx, parts); err != nil {
		return err
	}
	if ability.Of(sink).BulkRewriter != nil { // it rewrites only what it covers
		t = &transactions{run: r, begin: r.Sink.Begin, appends: true}
	}
	return r.fill(ctx, t, plans)
}

// transactions describes how a run writes to a table.
type transactions struct {
	*run
	begin   func() (sinks.Writer, error)
	appends bool                // the records have no rows yet
	sink    sinks.TableRewriter // nil if it appends
	whole   bool                // see divide
}

// transaction is the rows of one commit.
type transaction struct {
	*transactions
	open   sinks.Writer
	shares []share
	noRows int64 // records in it that were rejected or filtered out
}

func offsetsOf(records []sinks.Erased) (offsets record.SpanSet) {
	for _, r := range records {
		offsets.Add(only(r.Offset))
	}
	return offsets
}

// withRows is WithRows for the records of several partitions. Few have rows, so one search for all of them
// usually suffices.
func (t *transactions) withRows(ctx context.Context, partitions []record.Partition, records [][]sinks.Erased) ([]record.SpanSet, error) {
	if t.appends {
		return make([]record.SpanSet, len(records)), nil
	}
	if ability.OmitsIDs(t.Sink) {
		return t.withRowsAtOffsets(ctx, partitions, records)
	}
	some, err := t.sink.WithRows(ctx, slices.Concat(records...))
	if len(records) == 1 || err != nil {
		return []record.SpanSet{some}, err
	}
	stored := make([]record.SpanSet, len(records))
	for i, of := range records {
		if of = slices.DeleteFunc(slices.Clone(of), func(r sinks.Erased) bool { return !some.Overlaps(only(r.Offset)) }); len(of) > 0 && err == nil {
			stored[i], err = t.sink.WithRows(ctx, of)
		}
	}
	return stored, err
}

// withRowsAtOffsets is withRows for a table without record ids.
func (t *transactions) withRowsAtOffsets(ctx context.Context, partitions []record.Partition, records [][]sinks.Erased) (stored []record.SpanSet, err error) {
	wanted, found := Offsets{}, Offsets{}
	for i, p := range partitions {
		if set := offsetsOf(records[i]); set.Len() > 0 {
			set.Union(wanted[p])
			wanted[p] = set
		}
	}
	if len(wanted) > 0 {
		err = t.eachRow(ctx, wanted, func(p record.Partition, row sinks.StoredRow) {
			set := found[p]
			set.Add(only(row.Offset))
			found[p] = set
		})
	}
	for i, p := range partitions {
		stored = append(stored, found[p].Intersection(offsetsOf(records[i])))
	}
	return stored, err
}

// takes reports whether a slice may be added to the transaction.
func (t *transaction) takes(w *partitionRun, s slice) bool {
	differs := func(o share) bool {
		return (o.partitionRun == w || t.appends && o.p.Topic == w.p.Topic) && !o.takes(s.Rows)
	}
	return !slices.ContainsFunc(t.shares, differs) && !t.full()
}

// write adds a slice.
func (t *transaction) write(w *partitionRun, s slice) error {
	own := t.shareOf(w)
	t.noRows += int64(len(s.Rejects) + len(s.filtered))
	if t.appends {
		if noter := ability.OfWriter(t.open).RejectNoter; noter != nil { // now, while their records are valid
			noter.NoteRejects(s.Rejects)
		}
		if s.Rows.Span.From == w.first && (t.Sink.Traits().Ordered || t.Goal.Migration != nil) { // its coverage starts at 0
			rows := *s.Rows
			rows.Span.From, s.Rows = 0, &rows
		}
	}
	return w.add(own.load, s)
}

// shareOf returns the share of a partition, and adds it if necessary.
func (t *transaction) shareOf(w *partitionRun) share {
	for _, s := range slices.Backward(t.shares) {
		if s.partitionRun == w {
			return s
		}
	}
	added := share{w, newLoad(t.open)}
	t.shares = append(t.shares, added)
	return added
}

// full reports whether the transaction has reached its limits.
func (t *transaction) full() bool {
	size := t.open.Size()
	rows := size.Rows + t.noRows
	switch {
	case t.whole:
		return size.Rows > wholeRows || t.noRows >= bulkRows || size.Held >= bulkBytes || size.Out >= wholeBytes
	case ability.Of(t.Sink).BulkRewriter != nil:
		return rows >= bulkRows || max(size.Held, size.Out) >= bulkBytes
	}
	return rows >= transactionRows || size.Held >= transactionBytes
}

// remove deletes the rows of some records. A table that has a history keeps it.
func (t *transactions) remove(ctx context.Context, records map[record.Partition][]sinks.Erased) error {
	bulk := ability.Of(t.sink).BulkRewriter
	if bulk == nil {
		for p, of := range records {
			if _, err := t.sink.Erase(ctx, p, of); err != nil {
				return err
			}
		}
		return nil
	}
	w, err := bulk.Replace()
	if err != nil {
		return err
	}
	defer w.Discard()
	for p, of := range records {
		w.Remove(p, of)
	}
	return t.commit(ctx, w, nil)
}

// flush commits the transaction. A rewrite logs its rejects afterwards, when it knows which of them have rows.
func (t *transaction) flush(ctx context.Context) error {
	if t.appends {
		return t.commitNew(ctx)
	}
	replacement := ability.OfWriter(t.open).Replacement
	filtered := map[record.Partition][]sinks.Erased{}
	for _, s := range t.shares {
		s.leaving.Records = append(s.leaving.Records, s.filtered...)
		if err := t.checkDependents(ctx, s, s.leaving); err != nil {
			return err
		}
		if replacement != nil {
			replacement.Remove(s.p, s.filtered)
		} else if len(s.filtered) > 0 {
			filtered[s.p] = s.filtered
		}
	}
	err := t.commit(ctx, t.open, func(_ context.Context, refused []sinks.Reject) error { t.reject(refused); return nil }, t.shares...)
	if err == nil && len(filtered) > 0 {
		err = t.remove(ctx, filtered)
	}
	if err != nil {
		return err
	}
	return t.settleRejects(ctx)
}

// reject adds the sink's rejects to the loads of their partitions.
func (t *transaction) reject(refused []sinks.Reject) {
	for i, r := range refused {
		s := t.shares[max(0, slices.IndexFunc(t.shares, func(s share) bool { return s.p == r.Partition }))]
		s.reject(s.load, refused[i:i+1])
	}
}

// commitNew commits offsets that are not covered yet, so it logs the rejects first. A replacement stops at a record
// that used to have a row, unless that is allowed.
func (t *transaction) commitNew(ctx context.Context) error {
	hadRows := func(s share) record.SpanSet { return s.rejected.Difference(s.logged.Difference(s.repaired)) }
	var stop error // a sink need not wrap it
	report := func(ctx context.Context, refused []sinks.Reject) error {
		t.reject(refused)
		for _, s := range t.shares {
			if rows := hadRows(s); rows.Len() > 0 && t.staged != nil && !t.AllowRejects && !t.expects(s) {
				stop = kept(fmt.Sprintf("%v: %s", s.p, s.nowRejected(rows, t.RejectsRemedy)))
				return stop
			}
			if err := s.logRejects(ctx, s.entries, record.SpanSet{}); err != nil {
				return err
			}
			s.entries = nil
		}
		return nil
	}
	if err := report(ctx, nil); err != nil {
		return err
	}
	if err := t.commit(ctx, t.open, report, t.shares...); err != nil {
		return cmp.Or(stop, err)
	}
	for _, s := range t.shares {
		t.result.Rejected += s.rejected.Difference(s.dismissed).Len()
		t.result.Removed += hadRows(s).Len()
		t.mayRemove(s.load, hadRows(s).Len()) // a replacement is judged before it is swapped in
	}
	return nil
}

// expects reports whether the latest rejects of a migration are all by the user's own rules.
func (t *transactions) expects(s share) bool {
	return t.Goal.Migration != nil && !slices.ContainsFunc(s.entries, func(e rejects.Entry) bool { return e.Reason != sinks.ReasonQuality })
}

// settleRejects logs the rejects of a committed transaction. Rows that these records already have are removed
// if that is allowed, and otherwise reported.
func (t *transaction) settleRejects(ctx context.Context) error {
	partitions, records := make([]record.Partition, len(t.shares)), make([][]sinks.Erased, len(t.shares))
	for i, s := range t.shares {
		partitions[i] = s.p
		for _, e := range s.entries {
			records[i] = append(records[i], sinks.Erased{Offset: e.Span.From, ID: e.ID})
		}
	}
	stale, err := t.withRows(ctx, partitions, records)
	if err != nil {
		return err
	}
	doomed, rows := map[record.Partition][]sinks.Erased{}, int64(0)
	for i, s := range t.shares {
		var kept record.SpanSet
		allowed := t.mayRemove(s.load, stale[i].Len())
		t.result.Rejected += s.rejected.Difference(s.dismissed).Difference(stale[i]).Len()
		switch {
		case stale[i].Len() == 0:
		case allowed:
			if err := t.checkDependents(ctx, s, ability.Leaving{Records: records[i]}); err != nil {
				return err
			}
			doomed[s.p], rows = records[i], rows+stale[i].Len()
		default:
			kept = stale[i]
			t.problem(fmt.Sprintf("%v: %s", s.p, s.nowRejected(kept, t.RejectsRemedy)))
			s.written.Union(kept.Intersection(s.logged))
		}
		if err := s.logRejects(ctx, s.entries, kept); err != nil {
			return err
		}
	}
	if rows == 0 {
		return nil
	}
	if err := t.remove(ctx, doomed); err != nil {
		return err
	}
	t.result.Rejected += rows
	t.result.Removed += rows
	return nil
}
