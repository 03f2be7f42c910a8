package sinks

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// dated has the seconds at which offsets were stored.
type dated []int

func (d dated) Written(_ context.Context, _ record.Partition, offset int64) (time.Time, bool, error) {
	return time.Unix(int64(d[offset]), 0), true, nil
}

// TestClockThatWasAheadHidesNoOffsets: a clock that was ahead for a moment hides neither older nor
// newer offsets.
func TestClockThatWasAheadHidesNoOffsets(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 11))
	for range 5000 {
		const now = 1000
		d, want, future := dated{}, 0, r.IntN(2) == 0
		limit, n := r.IntN(now), r.IntN(60)
		from, to := r.IntN(n+1), r.IntN(n+1) // where the clock was ahead
		for i, at := 0, 0; i < n; i++ {
			at = min(now, at+r.IntN(60))
			if future && i >= from && i < to {
				d = append(d, 90_000+i)
				continue
			}
			if d = append(d, at); at < limit {
				want = i + 1
			}
		}
		got, err := StoredBefore(t.Context(), d, record.Partition{}, record.Span{From: 0, To: int64(n)}, time.Unix(int64(limit), 0), time.Unix(now, 0))
		if err != nil || got != int64(want) {
			t.Fatalf("%v before %d: %d, %v, want %d", d, limit, got, err, want)
		}
	}
}
