package audit

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
)

// This file locates the rows that a corrupt data file hides.

// corruptFrom returns the first offset in raw that a corrupt file may have, or nil if err has another cause. unread is
// empty unless the rows were read in the order of their offsets.
func corruptFrom(err error, c *Chain, unread record.SpanSet) *int64 {
	switch {
	case c == nil || !ability.IsCorruptFile(err):
		return nil
	case unread.Len() == 0:
		return new(c.Genesis)
	}
	return new(unread.Spans()[0].From)
}

// hasCorruptFileInRaw reports whether a corrupt file has hidden rows of sink i whose records raw still has.
func (f *Facts) hasCorruptFileInRaw(i int) bool {
	return slices.ContainsFunc(f.Partitions, func(p PartitionFacts) bool {
		h := &p.Sinks[i]
		return h.corruptFrom != nil || h.values != nil && ability.IsCorruptFile(h.values.err)
	})
}

// countOldSpans counts the rows of sink i in spans that are older than raw. A span that needs a corrupt file counts as empty.
//
// It fails instead if a corrupt file also hides rows of raw. A table may have to open that file for old offsets although the
// file has none of them, and the repair checks the old rows when it has replaced the file.
func (a *auditor) countOldSpans(ctx context.Context, f *PartitionFacts, i int, spans []record.Span) ([]int64, error) {
	rows, err := a.Sinks[i].Sink.Count(ctx, f.Partition, spans)
	if !ability.IsCorruptFile(err) || a.facts.hasCorruptFileInRaw(i) {
		return rows, err
	}
	if len(spans) == 1 {
		f.Sinks[i].expired.corrupt = err
		return []int64{0}, nil
	}
	middle := len(spans) / 2
	earlier, err := a.countOldSpans(ctx, f, i, spans[:middle])
	if err != nil {
		return nil, err
	}
	later, err := a.countOldSpans(ctx, f, i, spans[middle:])
	return append(earlier, later...), err
}
