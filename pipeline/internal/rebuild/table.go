package rebuild

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Limits of a transaction, which holds up the live writes of its partition.
const (
	transactionRows  = 10_000
	transactionBytes = 16 << 20
)

// Limits of a commit to a sinks.BulkRewriter. Larger ones copy each file less often, but must end within
// commitTime.
const (
	bulkRows  = 500_000
	bulkBytes = 128 << 20
)

// rewriteRows updates the rows of s.
func (w *partitionRun) rewriteRows(ctx context.Context, sink sinks.TableRewriter, s record.Span) error {
	duplicates, records, err := w.duplicates(ctx, s)
	if err != nil {
		return err
	}
	stored, err := sink.WithRows(ctx, records)
	if err != nil {
		return err
	}
	t := &transactions{partitionRun: w, sink: sink}
	defer t.discard()
	err = w.read(ctx, s, duplicates.Difference(stored), func(s slice) error { return t.write(ctx, s) })
	if err != nil {
		return err
	}
	return t.flush(ctx)
}

// transactions groups batches into transactions.
type transactions struct {
	*partitionRun
	sink sinks.TableRewriter
	open *load
}

func (t *transactions) write(ctx context.Context, s slice) error {
	if l := t.open; l != nil && (!l.takes(s.Rows) || l.full()) {
		if err := t.flush(ctx); err != nil {
			return err
		}
	}
	if t.open == nil {
		writer, err := t.sink.Rewrite()
		if err != nil {
			return err
		}
		t.open = newLoad(writer)
	}
	return t.add(t.open, s)
}

// full reports whether the load has reached the limits of a transaction.
func (l *load) full() bool {
	size := l.Size()
	rows := size.Rows + int64(len(l.entries)+len(l.filtered))
	if _, bulk := l.Writer.(sinks.Replacement); bulk {
		return rows >= bulkRows || max(size.Held, size.Out) >= bulkBytes
	}
	return rows >= transactionRows || size.Held >= transactionBytes
}

// remove deletes the rows of some records. A table that has a history keeps it.
func (t *transactions) remove(ctx context.Context, records []sinks.Erased) error {
	bulk, ok := t.sink.(sinks.BulkRewriter)
	if !ok {
		_, err := t.sink.Erase(ctx, t.p, records)
		return err
	}
	w, err := bulk.Replace()
	if err != nil {
		return err
	}
	defer w.Discard()
	w.Remove(t.p, records)
	return t.commit(ctx, newLoad(w), nil)
}

// flush commits the open load. Its offsets are already covered, so rejects can be logged afterwards.
func (t *transactions) flush(ctx context.Context) error {
	defer t.discard()
	replacement, bulk := t.open.Writer.(sinks.Replacement)
	if bulk {
		replacement.Remove(t.p, t.open.filtered)
	}
	err := t.commit(ctx, t.open, func(_ context.Context, refused []sinks.Reject) error {
		t.reject(t.open, refused)
		return nil
	})
	if err == nil && !bulk && len(t.open.filtered) > 0 {
		err = t.remove(ctx, t.open.filtered)
	}
	if err != nil {
		return err
	}
	return t.settleRejects(ctx, t.open)
}

// settleRejects logs the rejects of a committed load. Rows that these records already have are removed
// if that is allowed, and otherwise reported.
func (t *transactions) settleRejects(ctx context.Context, l *load) error {
	records := make([]sinks.Erased, len(l.entries))
	for i, e := range l.entries {
		records[i] = sinks.Erased{Offset: e.Span.From, ID: e.ID}
	}
	stale, err := t.sink.WithRows(ctx, records)
	if err != nil {
		return err
	}
	t.result.Rejected += l.rejected.Len() - stale.Len()
	if stale.Len() > 0 && !t.AllowRejects {
		t.problem(fmt.Sprintf("%v: %s", t.p, l.nowRejected(stale)))
		t.written.Union(stale.Intersection(t.logged))
		return t.logRejects(ctx, l.entries, stale)
	}
	if err := t.logRejects(ctx, l.entries, record.SpanSet{}); err != nil || stale.Len() == 0 {
		return err
	}
	if err := t.remove(ctx, records); err != nil {
		return err
	}
	t.result.Rejected += stale.Len()
	t.result.Removed += stale.Len()
	return nil
}

func (t *transactions) discard() {
	if t.open != nil {
		t.open.Discard()
		t.open = nil
	}
}
