// Package missed logs the changes that a replica never gets, because it was restored from a backup older than raw. Audits
// cannot count its old rows, as they do for other sinks, so a node or a rebuild logs those offsets as expired before it writes.
package missed

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

// Offsets returns the offsets that a sink lacks between its own first one and the first one in raw. A table without
// coverage lacks all that it was noted to have before raw, because it was dropped.
func Offsets(covered, noted record.SpanSet, firstInRaw int64) record.SpanSet {
	if covered.Len() == 0 {
		return noted.Within(record.Span{To: firstInRaw})
	}
	return record.NewSpanSet(record.Span{From: covered.Spans()[0].From, To: firstInRaw}).Difference(covered)
}

// Log logs those of the missed offsets that the log does not explain yet, and returns them.
func Log(ctx context.Context, index *rejects.Index, w *rejects.Writer, sink string, p record.Partition, missed record.SpanSet) (logged record.SpanSet, _ error) {
	if missed.Len() == 0 {
		return logged, nil
	}
	if err := index.Load(ctx); err != nil {
		return logged, err
	}
	err := index.Partitions(ctx, func(of record.Partition, set *rejects.Set) {
		if of == p {
			missed = missed.Difference(rejects.ByReason(set.Spans(p, sink)).All())
		}
	})
	if err != nil || missed.Len() == 0 {
		return logged, err
	}
	var entries []rejects.Entry
	for _, span := range missed.Spans() {
		entries = append(entries, rejects.Entry{Partition: p, Span: span, Sink: sink, Reason: rejects.Expired, At: time.Now()})
	}
	if err := w.Append(ctx, entries); err != nil {
		return logged, err
	}
	index.Add(entries...)
	return missed, nil
}
