package sinks

import (
	"context"
	"math"
)

// Tailer is implemented by file sinks, whose Coverage lists every file, and by write-only sinks whose destination
// drops offsets that it has seen.
type Tailer interface {
	// Tail returns the offsets of p from an offset on that the destination has, in ascending order. A file sink
	// returns the span of each file that starts at or after it, and need not be open.
	Tail(ctx context.Context, p Partition, from int64) ([]Span, error)
}

// Tail returns the offsets of p from an offset on for which a sink would not write a new record. After raw is
// restored from a backup, twgd continues after them. The result must therefore come from the destination, and not
// from Deps.Notes or Deps.Noted, which are restored with raw.
func Tail(ctx context.Context, s Sink, p Partition, from int64) ([]Span, error) {
	if t, ok := s.(Tailer); ok {
		return t.Tail(ctx, p, from)
	}
	if s.Traits().WriteOnly {
		return nil, nil
	}
	covered, err := s.Coverage(ctx, p)
	return covered.Within(Span{From: from, To: math.MaxInt64}).Spans(), err
}
