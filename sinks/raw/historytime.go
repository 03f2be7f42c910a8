package raw

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// since returns the offsets among which the first one is that was written at t or later: those of one
// block, or the end of the last segment that begins before t. It returns false if there is no such
// segment from genesis on.
// If the clocks of the partition's writers differ, it is right up to that difference.
func (h *history) since(ctx context.Context, genesis int64, t time.Time) (in record.Span, found bool, err error) {
	s, found, err := h.lastBefore(ctx, t)
	// An interrupted Drop may have left only the emptied first version of a segment before genesis.
	if err != nil || !found || s.First < genesis {
		return in, false, err
	}
	o, err := h.open(ctx, s)
	if err != nil {
		return in, false, err
	}
	last := len(o.blocks) - 1 // which is the end of the segment
	i := slices.IndexFunc(o.blocks[:last], func(b blockEntry) bool { return b.written >= t.UnixMilli() })
	if i < 0 {
		i = last
	}
	return record.Span{From: o.blocks[max(i-1, 0)].first, To: o.blocks[i].first}, true, nil
}

// lastBefore finds the last segment that begins before t, or the oldest one if none does. A listing
// shows a thousand segments with their times, so the search is for the listing that has t.
func (h *history) lastBefore(ctx context.Context, t time.Time) (s historySegment, found bool, err error) {
	t = t.Truncate(time.Second) // names have no fractions: a segment of the same second may begin before t
	g := guesser{t: t, low: known{offset: h.c.genesis}, high: known{offset: math.MaxInt64}}
	for at := g.high.offset; ; at = g.next() {
		page, next, err := h.upTo(ctx, at, historyPage)
		if err != nil {
			return s, false, err
		}
		before := slices.IndexFunc(page, func(s historySegment) bool { return s.written.Before(t) })
		if before > 0 || before == 0 && at == g.high.offset {
			return page[before], true, nil
		}
		if before < 0 && len(page) > 0 {
			s, found = page[len(page)-1], true // the oldest so far
		}
		if before < 0 && (len(page) > 0 && next < 0 || at == g.high.offset && len(page) == 0) {
			return s, found, nil
		}
		g.learn(at, page, before == 0)
	}
}

// guesser chooses the offset of the next listing in the search for a time. It goes on from the
// closest time that is known, at the rate of the listing there. Every fourth step halves the range
// instead, which ends the search whatever the rates are.
//
// Segments that begin before the offset of low were written before t, and those that begin behind
// the offset of high at t or later.
type guesser struct {
	t         time.Time
	low, high known
	steps     int
}

// known is an offset whose time is known from a listing.
type known struct {
	offset   int64
	at       time.Time     // zero if unknown
	offsets  int64         // number of offsets in the listing
	duration time.Duration // in which they were written
}

// learn takes a listing that begins at an offset and ends on one side of t. early means that it was
// written before t.
func (g *guesser) learn(offset int64, page []historySegment, early bool) {
	if len(page) == 0 {
		g.low = known{offset: offset + 1}
		return
	}
	newest, oldest := page[0], page[len(page)-1]
	k := known{offset + 1, newest.written, newest.First - oldest.First, newest.written.Sub(oldest.written)}
	if early {
		g.low = k
		return
	}
	k.offset, k.at = oldest.First-1, oldest.written
	g.high = k
}

func (g *guesser) next() int64 {
	g.steps++
	from := g.high
	if !g.low.at.IsZero() && g.t.Sub(g.low.at) < g.high.at.Sub(g.t) {
		from = g.low
	}
	guess := float64(from.offset) + float64(from.offsets)*float64(g.t.Sub(from.at))/float64(max(from.duration, 1))
	if g.steps%4 == 0 || guess < float64(g.low.offset) || guess > float64(g.high.offset) {
		guess = float64(g.low.offset) + float64(g.high.offset-g.low.offset)/2
	}
	guess += float64(from.offsets) / 2 // a listing goes down from there
	return min(max(int64(guess), g.low.offset), g.high.offset)
}
