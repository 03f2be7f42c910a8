package restore

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// View is raw as one sink reads it.
type View struct {
	*raw.Store
	Sink string
}

// Read leaves out the records that are hidden from the sink. A Clash is stored before its copy, and in the same
// objects as the end of raw, so a caller that knows an offset also finds the Clash.
func (v View) Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
	l, err := Load(ctx, v.Store, p)
	if err != nil {
		return err
	}
	return Reader(v.Store.Read).Without(l.Hidden(v.Sink))(ctx, p, s, f)
}

// Reader reads the records of a raw store.
type Reader func(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error

// Without returns a Reader whose batches cover the same offsets, but lack the hidden records.
func (read Reader) Without(hidden record.SpanSet) Reader {
	return func(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
		return read(ctx, p, s, func(b *record.Batch) error {
			if !hidden.Overlaps(b.Span()) {
				return f(b)
			}
			rest := &record.Batch{Partition: p, First: b.First, Next: b.Next, LeaderEpoch: b.LeaderEpoch, Gap: b.Gap, Cursor: b.Cursor,
				Records: slices.DeleteFunc(slices.Clone(b.Records), func(r record.Record) bool {
					return hidden.Overlaps(record.Span{From: r.Offset, To: r.Offset + 1})
				})}
			defer rest.Weigh(b.Retain().Release).Release()
			return f(rest)
		})
	}
}
