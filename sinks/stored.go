package sinks

import (
	"context"
	"time"
)

// Dated reports when raw stored an offset, by the clock of the node that wrote it.
type Dated interface {
	Written(ctx context.Context, p Partition, offset int64) (at time.Time, stored bool, err error)
}

// StoredBefore returns the first offset of a span that was not stored before limit, or the span's end.
// Offsets are stored in order, so it uses a binary search. An offset with a time after now, from a clock
// that was ahead, counts as old as the next one with a valid time.
func StoredBefore(ctx context.Context, raw Dated, p Partition, in Span, limit, now time.Time) (int64, error) {
	// honest reports whether the time of an offset says anything, and whether it is before limit.
	honest := func(offset int64) (said, before bool, err error) {
		at, stored, err := raw.Written(ctx, p, offset)
		return !stored || !at.After(now), stored && at.Before(limit), err
	}
	for in.From < in.To {
		middle := in.From + in.Len()/2
		said, before, err := honest(middle)
		next := middle
		for step := int64(1); err == nil && !said && next+1 < in.To; step *= 2 { // away from the future
			next = min(next+step, in.To-1)
			said, before, err = honest(next)
		}
		for from := middle; err == nil && said && from+1 < next; { // back to the first that is not from there
			at := from + (next-from)/2
			var here, old bool
			if here, old, err = honest(at); here {
				next, before = at, old
			} else {
				from = at
			}
		}
		switch {
		case err != nil:
			return 0, err
		case said && before:
			in.From = next + 1
		default:
			in.To = middle
		}
	}
	return in.From, nil
}
