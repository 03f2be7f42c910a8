package lane

import (
	"cmp"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// portionBytes is the size of the portions of a batch, which are decoded concurrently. It does not depend on a
// lane's limits, because lanes share what they derive from the same records.
const portionBytes = 1 << 20

// portionRecords returns how many records each portion of b has, except the last.
func portionRecords(b *record.Batch) int {
	return 1 + int(int64(len(b.Records))*portionBytes/max(b.Bytes, 1))
}

// portionEnd returns the offset at which the portion that contains another offset ends.
func portionEnd(b *record.Batch, offset int64) int64 {
	step := portionRecords(b)
	if next := (firstAt(b.Records, offset)/step + 1) * step; next < len(b.Records) {
		return b.Records[next].Offset
	}
	return b.Next
}

// within returns the part of b that is in s. It leaves b unchanged, which other lanes share.
func within(b *sinks.Batch, s record.Span) *sinks.Batch {
	if s == b.Span {
		return b
	}
	part, i, j := *b, firstAt(b.Records, s.From), firstAt(b.Records, s.To)
	part.Records, part.IDs, part.Span, part.Bytes = b.Records[i:j], b.IDs[i:j], s, 0
	for i := range part.Records {
		part.Bytes += part.Records[i].Size()
	}
	return &part
}

// firstAt returns the index of the first record at or after an offset.
func firstAt(records []record.Record, offset int64) int {
	i, _ := slices.BinarySearchFunc(records, offset, func(r record.Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	return i
}
