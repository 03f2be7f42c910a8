package lane

import (
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// progress is the state of one partition that the lane fills.
//
// Invariant: while behind is false and the coverage is known, each offset in [from, raw.To) is covered, pending,
// parked, or skipped because raw is corrupt there.
type progress struct {
	table *table    // nil unless the sink's tables are independent
	ids   *IDs      // of the batches of Put; nil before the first
	begun time.Time // when the lane began to fill the partition

	raw   record.Span // the offsets in raw
	taken int64       // the end of the records that other processes have stored
	from  int64       // offsets before it are left to recovery
	marks marks

	overdue int64 // the end of the last backlog that was older than the deadline

	// behind means that there is a backlog. The reader fetches it, and no batch is taken from memory meanwhile.
	behind bool
	queued bool        // the partition is in Lane.mu.toRead
	era    int         // grows with each rewind, which makes the reader start again
	file   record.Span // the reserved file that the reader fetches; empty if none
	ahead  int64       // bytes that the reader has queued

	retry   retryDelay // delays the reader after a fault that concerns this partition
	refused bool       // a load that the sink did not take was discarded
	fault   string     // why raw cannot be read

	// These are rare, and nil otherwise, because a node keeps this struct for each partition of each deleted topic.
	loan   *loan
	damage *damage
	wait   *wait
}

// newProgress returns the state of a newly assigned partition. With needsCoverage, no batch is taken until the
// coverage is known.
func newProgress(raw record.Span, t *table, needsCoverage bool) *progress {
	return &progress{table: t, raw: raw, taken: raw.To, from: raw.From, behind: needsCoverage, retry: newRetryDelay(), begun: time.Now()}
}

// extend notes that raw has stored s. It returns false if s does not follow the offsets that the lane knew of. The
// mutex is held.
func (l *Lane) extend(p record.Partition, g *progress, s record.Span, stored time.Time) (follows bool) {
	follows = s.From <= g.raw.To
	if s.To > g.raw.To {
		if !l.isRoute(p) {
			l.mu.meter.Grown += s.To - g.raw.To
		}
		g.raw.To = s.To
		g.marks.add(s.From, stored)
	}
	return follows
}

// gaps returns the offsets of p within a span that are neither covered nor pending. The mutex is held.
func (l *Lane) gaps(p record.Partition, within record.Span) (out []record.Span) {
	c, held := l.mu.coverage[p], l.mu.pending[p]
	for _, m := range c.set.Missing(within) {
		if held == nil {
			out = append(out, m)
		} else {
			out = append(out, held.Missing(m)...)
		}
	}
	return out
}

// review decides whether p has a backlog, after its coverage or its pending offsets have changed. The mutex is held.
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
	g.loan = nil
}

// fallBehind leaves p to the reader. The mutex is held.
func (l *Lane) fallBehind(p record.Partition, g *progress) {
	g.behind = true
	if c := l.mu.coverage[p]; !g.queued && c != nil && c.known && !l.trying(p, g) {
		g.queued = true
		l.mu.toRead = append(l.mu.toRead, p)
		l.reads.notify()
	}
}

// trying reports whether a whole load of a refused partition is pending. The reader then fetches no more of the
// partition until that load is committed or discarded. The mutex is held.
func (l *Lane) trying(p record.Partition, g *progress) bool {
	return g.refused && l.mu.pending[p] != nil && len(l.gaps(p, g.file)) == 0
}

// rewind makes the reader fetch pending rows of p again, after they were discarded. If a fault is the reason, it
// waits first, so that a batch that the sink never takes costs little. The mutex is held.
func (l *Lane) rewind(p record.Partition, fault bool, now time.Time) {
	if g := l.mu.progress[p]; g != nil {
		g.era++
		if fault {
			g.retry.failed(now)
		}
		l.review(p)
	}
}

// Lacks returns the parts of within that the sink does not cover. If the sink has failed to answer, it uses raw's copy
// of the coverage. known is false if the lane has neither, or does not fill p.
func (l *Lane) Lacks(p record.Partition, within record.Span) (missing []record.Span, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	set, known := l.covers(p)
	return set.Missing(within), known && l.mu.progress[p] != nil
}

// Trim tells the lane the new first offset of a partition in raw. The sink will never get earlier offsets.
func (l *Lane) Trim(p record.Partition, first int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[p]; g != nil && first > g.raw.From {
		g.raw.From, g.from = first, max(g.from, first)
		g.era++ // the reader may be at an earlier offset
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

// least returns the mark whose removal adds the smallest relative error to any age.
func (m marks) least(now time.Time) (least int) {
	smallest := math.Inf(1)
	for i := 1; i < len(m)-1; i++ {
		if loss := float64(m[i+1].at.Sub(m[i-1].at)) / float64(now.Sub(m[i-1].at)); loss < smallest {
			least, smallest = i, loss
		}
	}
	return least
}

// storedAt returns when raw stored an offset, and drops the marks of earlier ones. ok is false if it is
// not known.
func (m *marks) storedAt(offset int64) (at time.Time, ok bool) {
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
