package proof

import (
	"context"
	"maps"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Count has the number of rows that each sink should have in a span that raw has deleted. Unless the sink takes a
// derived table, that includes the records in the reject log.
type Count struct {
	record.Span
	Stored  time.Time        `json:"stored"`  // when raw got the first offset
	Counted time.Time        `json:"counted"` // when the first offset was counted
	Rows    map[string]int64 `json:"rows"`
	// Omitted has the offsets of erased records, whose rows are not counted. Releases up to 0.4.0 do not store it.
	Omitted []record.Span `json:"omitted,omitempty"`
	// Newest is a time that no record in the span is younger than, for the expiry of rows. It is zero if that is not
	// known. Releases up to 0.5.0 do not store it.
	Newest time.Time `json:"newest,omitzero"`
}

// separateCounts is the number of counts from which on neighbors are merged.
const separateCounts = 32

// SmallCount is the number of offsets that an incremental audit counts in a partition, unless one Count has more.
const SmallCount = 100_000

func (s Store) countsKey(p record.Partition) string {
	return s.Stream + "/_audit/counts/" + p.Path() + ".json"
}

// Counts returns those of a partition, in ascending order.
func (s Store) Counts(ctx context.Context, p record.Partition) ([]Count, error) {
	return read[[]Count](ctx, s.Bucket, s.countsKey(p))
}

// FirstEver returns the first offset that a chain has ever had. origin is raw.Store.Origin, which is not enough: a copy
// of a raw store creates each chain at the first offset that retention has left.
func (s Store) FirstEver(ctx context.Context, p record.Partition, origin func(context.Context, record.Partition) (int64, error)) (int64, error) {
	first, err := origin(ctx, p)
	if first == 0 || err != nil {
		return 0, err
	}
	counts, err := s.Counts(ctx, p)
	if len(counts) > 0 {
		first = min(first, counts[0].From)
	}
	return first, err
}

// AddCount stores the result of Counts with a further count. Only the partition's owner calls it.
func (s Store) AddCount(ctx context.Context, p record.Partition, all []Count, c Count) error {
	if n := len(all); n >= separateCounts && all[n-1].continuedBy(c) {
		all[n-1].To = c.To
		all[n-1].Newest = newestOf(all[n-1].Newest, c.Newest)
		all[n-1].Omitted = append(all[n-1].Omitted, c.Omitted...)
		for sink, rows := range c.Rows {
			all[n-1].Rows[sink] += rows
		}
	} else {
		all = append(all, c)
	}
	return write(ctx, s.Bucket, s.countsKey(p), all)
}

// newestOf returns Count.Newest for two merged counts.
func newestOf(a, b time.Time) time.Time {
	switch {
	case a.IsZero() || b.IsZero():
		return time.Time{}
	case a.After(b):
		return a
	}
	return b
}

func (c Count) continuedBy(next Count) bool {
	period := time.Hour
	if next.To-c.From <= SmallCount {
		period = 24 * time.Hour
	}
	return c.To == next.From && next.Stored.Sub(c.Stored) < period && maps.EqualFunc(c.Rows, next.Rows, func(_, _ int64) bool { return true })
}
