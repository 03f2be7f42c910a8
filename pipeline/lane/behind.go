package lane

import (
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Behind is how far a sink is behind raw, over the partitions that this lane fills.
type Behind struct {
	Known   bool          // the sink or a copy of its coverage has said what it holds; otherwise the rest is 0
	Records int64         // offsets that raw has and the sink does not cover
	Age     time.Duration // of the oldest of them, since raw stored it
	Rate    float64       // offsets that the sink has covered per second, in the last minute
	Done    time.Duration // when a lane that is behind will have caught up at this rate; 0 if it does not
	Lags    bool          // a part waits in raw, instead of in the lane's memory
	fault   string        // why a part of raw cannot be read
}

// behind computes Behind. The mutex is held.
func (l *Lane) behind(now time.Time) Behind {
	b, skipped := Behind{Known: true}, int64(0)
	for p := range l.mu.progress {
		skipped += l.addBacklog(&b, p, now)
		if !b.Known {
			return Behind{}
		}
	}
	if l.opt.Parent != nil && b.Records > 0 {
		b.Records = max(l.backlogAtParents(), 1)
	}
	b.Rate, b.Done = l.mu.meter.Rate(now, b.Records-skipped)
	return b
}

// isRoute reports whether p is split from another partition, at which its offsets are counted.
func (l *Lane) isRoute(p record.Partition) bool { return l.opt.Parent != nil && l.opt.Parent(p) != p }

// backlogAtParents counts each offset of a split partition once, although its routes share it. A route's first record after
// a pause spans all offsets since its previous one, so a route counts only if it lags while its parent keeps up. The mutex is held.
func (l *Lane) backlogAtParents() (offsets int64) {
	missing := map[record.Partition]record.SpanSet{}
	for p, g := range l.mu.progress {
		parent := l.opt.Parent(p)
		if ofParent := l.mu.progress[parent]; parent != p && (!g.behind || ofParent != nil && ofParent.behind) {
			continue
		}
		covered, _ := l.covers(p)
		set := missing[parent]
		set.Union(record.NewSpanSet(covered.Missing(g.raw)...))
		missing[parent] = set
	}
	for _, set := range missing {
		offsets += set.Len()
	}
	return offsets
}

// addBacklog adds the backlog of a filled partition to b, and returns how many of its offsets the reader skips. The
// mutex is held.
func (l *Lane) addBacklog(b *Behind, p record.Partition, now time.Time) (skipped int64) {
	set, known := l.covers(p)
	if !known {
		b.Known = false
		return 0
	}
	g := l.mu.progress[p]
	missing := set.Missing(g.raw)
	if len(missing) == 0 {
		return 0
	}
	for _, m := range missing {
		b.Records += m.Len()
	}
	skipped = g.skipped().Len()
	b.Lags = b.Lags || g.behind || missing[0].From < g.from || skipped > 0
	if g.fault != "" && (b.fault == "" || g.fault < b.fault) {
		b.fault = g.fault
	}
	at, dated := g.marks.storedAt(missing[0].From)
	if !dated {
		at = g.begun // the backlog is older than that
	}
	b.Age = max(b.Age, now.Sub(at))
	return skipped
}

// Meter measures how fast work is done, and how fast it grows meanwhile. Both are counted in offsets
// since the start.
type Meter struct {
	Done, Grown int64
	samples     []sample
}

type sample struct {
	at          time.Time
	done, grown int64
}

const (
	sampleEvery = time.Second
	measured    = time.Minute
	recent      = 5 * time.Second
)

// Sample records the counts. It is called whenever they have changed.
func (m *Meter) Sample(now time.Time) {
	for len(m.samples) > 1 && now.Sub(m.samples[1].at) >= measured {
		m.samples = m.samples[1:]
	}
	if n := len(m.samples); n == 0 || now.Sub(m.samples[n-1].at) >= sampleEvery {
		m.samples = append(m.samples, sample{now, m.Done, m.Grown})
	}
}

// restart forgets the samples of an outage, whose rate says nothing about the catch-up that follows it.
func (m *Meter) restart(now time.Time) { m.samples = []sample{{now, m.Done, m.Grown}} }

// Rate returns the offsets that are done per second, and when records more will be done while the work
// goes on growing. If more has grown than was done in the last minute, the last seconds decide: work
// that has grown at once, such as at the first start, is caught up with afterwards.
func (m *Meter) Rate(now time.Time, records int64) (rate float64, done time.Duration) {
	m.Sample(now)
	rate, gain := m.since(m.samples[0], now)
	if gain <= 0 {
		i := slices.IndexFunc(m.samples, func(s sample) bool { return now.Sub(s.at) <= recent })
		_, gain = m.since(m.samples[max(i, 0)], now)
	}
	if records > 0 && gain > 0 {
		done = time.Duration(float64(records) / gain * float64(time.Second))
	}
	return rate, done
}

// since returns what was done per second since a sample, and how much more that was than has grown.
func (m *Meter) since(s sample, now time.Time) (rate, gain float64) {
	past := now.Sub(s.at).Seconds()
	if past < sampleEvery.Seconds() {
		return 0, 0
	}
	rate = float64(m.Done-s.done) / past
	return rate, rate - float64(m.Grown-s.grown)/past
}

// Coverage is what the lane knows to be in the sink. ok is false while the sink has not been asked.
func (l *Lane) Coverage(p record.Partition) (set record.SpanSet, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.mu.coverage[p]
	if c == nil {
		return set, false
	}
	return c.set.Clone(), c.known
}

// Gaps returns the parts of within that are neither covered nor pending. ok is false while the coverage is unknown.
func (l *Lane) Gaps(p record.Partition, within record.Span) (gaps []record.Span, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.coverage[p]; c == nil || !c.known {
		return nil, false
	}
	return l.gaps(p, within), true
}

// Holding returns the pending offsets of p, which the lane may still write, in ascending order.
func (l *Lane) Holding(p record.Partition) []record.Span {
	l.mu.Lock()
	defer l.mu.Unlock()
	if set := l.mu.pending[p]; set != nil {
		return set.Clone().Spans()
	}
	return nil
}
