package forget

import (
	"context"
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
func (w *Worker) keptBeforeLost(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	ledger, err := restore.Load(ctx, w.opt.Raw, p)
	if err != nil || len(ledger.Lost) == 0 {
		return record.SpanSet{}, err
	}
	head, err := w.opt.Raw.Head(ctx, p)
	if err != nil || head.Genesis >= ledger.OrphanedEnd() {
		return record.SpanSet{}, err
	}
	before := record.NewSpanSet(record.Span{From: head.Genesis, To: ledger.OrphanedEnd()})
	return before.Difference(record.NewSpanSet(ledger.Lost...)), nil
}
