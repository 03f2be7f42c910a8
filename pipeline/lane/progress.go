package lane

import (
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// progress is how far the lane is with one partition that it fills.
//
// Invariant: while behind is false, each offset in [from, raw.To) is covered, held, parked, or passed over
// because raw is damaged there, unless the coverage is not known yet.
type progress struct {
	raw     record.Span // what raw has
	taken   int64       // where the records end that other processes have stored
	from    int64       // offsets below are left to recovery
	behind  bool        // offsets are neither covered nor held: the reader fetches them, and no batch is taken from memory
	queued  bool        // it waits for its turn to be read
	era     int         // grows when something that was held is let go, so that the reader begins again
	file    record.Span // the reserved file that the reader fetches; empty if none
	ahead   int64       // bytes that the reader has queued
	ids     *IDs
	marks   marks
	pause   pause  // after a fault that concerns this partition
	refused bool   // a file that the sink did not take was let go
	fault   string // why raw cannot be read
	damage  damage
	wait    wait
	begun   time.Time // when the lane began to fill the partition
}

// newProgress begins with a partition. Files are written in order, so nothing is taken for them
// before their coverage is known; a table takes rows in any order.
func newProgress(p record.Partition, raw record.Span, files bool) *progress {
	return &progress{raw: raw, taken: raw.To, from: raw.From, behind: files, ids: NewIDs(p), pause: newPause(), begun: time.Now()}
}

// extend notes that raw has s too. It returns false if raw has more between s and what was known. The
// mutex is held.
func (l *Lane) extend(g *progress, s record.Span, stored time.Time) (follows bool) {
	follows = s.From <= g.raw.To
	if s.To > g.raw.To {
		l.mu.meter.Grown += s.To - g.raw.To
		g.raw.To = s.To
		g.marks.add(s.From, stored)
	}
	return follows
}

// gaps returns what raw has of p within a span, and neither the sink nor the lane. The mutex is
// held.
func (l *Lane) gaps(p record.Partition, within record.Span) (out []record.Span) {
	c, held := l.mu.coverage[p], l.mu.holding[p]
	for _, m := range c.set.Missing(within) {
		if held == nil {
			out = append(out, m)
		} else {
			out = append(out, held.Missing(m)...)
		}
	}
	return out
}

// review decides anew whether the lane is behind with p, after coverage or what is held has changed.
// The mutex is held.
func (l *Lane) review(p record.Partition) {
	l.wakePutters()
	g, c := l.mu.progress[p], l.mu.coverage[p]
	if g == nil || c == nil || !c.known {
		return
	}
	if len(l.unread(p, g)) > 0 {
		l.fallBehind(p, g)
		return
	}
	g.behind, g.refused, g.file = false, false, record.Span{}
}

// fallBehind leaves p to the reader. The mutex is held.
func (l *Lane) fallBehind(p record.Partition, g *progress) {
	g.behind = true
	if c := l.mu.coverage[p]; !g.queued && c != nil && c.known && !l.trying(p, g) {
		g.queued = true
		l.mu.turns = append(l.mu.turns, p)
		l.reads.notify()
	}
}

// trying reports whether the lane holds a whole file of a partition that the sink refuses: then it reads
// no other one before it knows what becomes of this one. The mutex is held.
func (l *Lane) trying(p record.Partition, g *progress) bool {
	return g.refused && l.mu.holding[p] != nil && len(l.gaps(p, g.file)) == 0
}

// setBack notes that rows of p which the lane held are let go. The reader fetches them again, after a
// pause if a fault is the reason, so that a batch that the sink never takes costs little. The mutex
// is held.
func (l *Lane) setBack(p record.Partition, fault bool, now time.Time) {
	if g := l.mu.progress[p]; g != nil {
		g.era++
		if fault {
			g.pause.failed(now)
		}
		l.review(p)
	}
}

// Lacks returns the parts of within that the sink does not have, by its answer or, after it has failed
// to answer, by what raw notes. known is false before that, and if the lane does not fill p.
func (l *Lane) Lacks(p record.Partition, within record.Span) (missing []record.Span, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	set, known := l.covers(p)
	return set.Missing(within), known && l.mu.progress[p] != nil
}

// Trim tells the lane that raw has a partition from an offset on. What the sink lacks in front of that it
// will never get.
func (l *Lane) Trim(p record.Partition, first int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[p]; g != nil && first > g.raw.From {
		g.raw.From, g.from = first, max(g.from, first)
		g.era++ // what is read now may be in front of it
		l.review(p)
	}
}

// Filled returns the offset from which on this lane fills p. ok is false if it does not fill p at
// all.
func (l *Lane) Filled(p record.Partition) (from int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[p]; g != nil {
		return g.from, true
	}
	return 0, false
}

// marks say when raw stored the offsets of a partition: those from a mark on were stored at its time
// or later. Older marks are sparser, so that a few of them describe any time.
type marks []mark

type mark struct {
	from int64
	at   time.Time
}

const (
	markEvery = 100 * time.Millisecond
	mostMarks = 32
)

// add notes that raw stored the offsets from from on at a time. What was known of them is replaced.
func (m *marks) add(from int64, at time.Time) {
	all := *m
	for len(all) > 0 && all[len(all)-1].from >= from {
		all = all[:len(all)-1]
	}
	if n := len(all); n > 0 && at.Sub(all[n-1].at) < markEvery && !at.Before(all[n-1].at) {
		*m = all
		return
	}
	if len(all) == mostMarks {
		all = slices.Delete(all, all.least(at), all.least(at)+1)
	}
	*m = append(all, mark{from, at})
}

// least returns the mark that is missed least: ages become less exact there by the smallest part of
// themselves.
func (m marks) least(now time.Time) (least int) {
	smallest := math.Inf(1)
	for i := 1; i < len(m)-1; i++ {
		if loss := float64(m[i+1].at.Sub(m[i-1].at)) / float64(now.Sub(m[i-1].at)); loss < smallest {
			least, smallest = i, loss
		}
	}
	return least
}

// of returns when raw stored an offset, and forgets what is known of lower ones. ok is false if it is
// not known.
func (m *marks) of(offset int64) (at time.Time, ok bool) {
	all := *m
	for len(all) > 1 && all[1].from <= offset {
		all = all[1:]
	}
	*m = all
	if len(all) == 0 || all[0].from > offset {
		return time.Time{}, false
	}
	return all[0].at, true
}
