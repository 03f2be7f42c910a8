package forget

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
)

// unchecked reports whether a sink may have rows that raw does not know of yet. Sink.Covers waits for its check.
func (w *Worker) unchecked(l restore.Ledger) bool {
	return slices.ContainsFunc(w.opt.Sinks, func(s Sink) bool {
		_, marked := l.Unchecked[s.Name]
		return marked && s.Eraser != nil
	})
}

// endSearch follows the last batch. A sink that was checked meanwhile may have shown that raw was restored. The search
// then continues with that sink's orphaned rows, and with the copies of records that were made for it.
func (w *Worker) endSearch(ctx context.Context, r *job, p record.Partition, is *Progress) (next bool, err error) {
	ledger, err := restore.Load(ctx, w.opt.Raw, p)
	if err != nil {
		return false, err
	}
	if len(ledger.Clashes) > 0 {
		end, err := w.requestedEnd(ctx, r, p)
		if err != nil {
			return false, err
		}
		if copies := ledger.CopiesBelow(end).Within(record.Span{From: is.End, To: math.MaxInt64}).Spans(); len(copies) > 0 {
			is.Next, is.End = copies[0].From, copies[0].To
			head, err := w.opt.Raw.Head(ctx, p)
			return head.Next >= is.End, err
		}
	}
	if ledger.OrphanedEnd() <= is.Older {
		is.Step, is.At = Sinks, time.Now().UTC()
	}
	return true, nil
}

// keptBeforeLost returns the offsets that raw has, although they precede offsets that it has lost in a restore.
// Progress.Older includes them.
func (w *Worker) keptBeforeLost(ctx context.Context, p record.Partition, ledger restore.Ledger) (record.SpanSet, error) {
	if len(ledger.Lost) == 0 {
		return record.SpanSet{}, nil
	}
	head, err := w.opt.Raw.Head(ctx, p)
	if err != nil || head.Genesis >= ledger.OrphanedEnd() {
		return record.SpanSet{}, err
	}
	before := record.NewSpanSet(record.Span{From: head.Genesis, To: ledger.OrphanedEnd()})
	return before.Difference(record.NewSpanSet(ledger.Lost...)), nil
}

// findClashes returns those of some lost offsets at which rows have the ids of different records. The ledger does not
// list every clash, because it is part of raw, and so goes back with a further restore.
func (w *Worker) findClashes(ctx context.Context, p record.Partition, offsets record.SpanSet) (record.SpanSet, error) {
	first := map[int64]record.ID{}
	var clashes spanList
	for _, s := range w.opt.Sinks {
		if s.Rows == nil {
			continue
		}
		records, err := s.recordsAt(ctx, p, offsets, nil)
		if err != nil {
			return record.SpanSet{}, err
		}
		for _, r := range records {
			first[r.Offset] = cmp.Or(first[r.Offset], r.ID)
			if r.ID != (record.ID{}) && r.ID != first[r.Offset] {
				clashes.add(r.Offset)
			}
		}
	}
	return clashes.set(), nil
}

// setAsideClashes reports the matching rows at some offsets, and keeps them out of the matches. A file sink erases by
// offset, so it would otherwise lose the row of another record.
func (o *olderRows) setAsideClashes(p record.Partition, clashes record.SpanSet, t *Totals) {
	maps.DeleteFunc(o.matches, func(offset int64, _ record.ID) bool { return clashes.Overlaps(only(offset)) })
	for _, sink := range slices.Sorted(maps.Keys(o.foreign)) {
		left := o.foreign[sink].matching.all().Intersection(clashes)
		if left.Len() > 0 {
			t.skip(Unsearched{Sink: sink, Partition: p.String(), Offsets: hull(left), Cause: RestoredRaw, Count: left.Len()})
		}
	}
}
