package lane

import (
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// A sink may leave records out of a commit because they need rows that it does not have yet. The reader
// passes over them, so that they hold up no others, and fetches them again when it has nothing else of
// their partition to read.

// ErrWaiting means that a Backfill has written all records except some that wait.
var ErrWaiting = errors.New("records wait for other rows")

// The pause before records are tried again is half the time that they have waited, within these limits.
const (
	shortestWait = 200 * time.Millisecond
	longestWait  = 10 * time.Second
)

// waitShown is how long a record waits before the status says so.
const waitShown = 3 * time.Second

// wait is what a lane knows about the records of a partition that wait for other rows.
type wait struct {
	offsets record.SpanSet // some may be covered by now
	parked  record.SpanSet // those that the reader passes over
	cause   string
	since   time.Time // for the first of offsets
	until   time.Time // of the pause
}

// add notes the records that a commit has left out. took is the time of that commit.
func (w *wait) add(more sinks.Wait, covered record.SpanSet, now time.Time, took time.Duration) {
	if w.offsets.Len() == 0 || covered.Overlaps(firstOffset(w.offsets)) {
		w.since = now
	}
	w.offsets = w.offsets.Difference(covered)
	w.offsets.Union(more.Offsets)
	if w.parked.Len() == 0 {
		w.until = now.Add(min(max(now.Sub(w.since)/2, shortestWait), longestWait))
	}
	w.until = w.until.Add(took) // so that a large backlog leaves time for the rows that it needs
	if w.parked.Union(more.Offsets); firstOffset(w.offsets) == firstOffset(more.Offsets) {
		w.cause = more.Cause
	}
}

func firstOffset(set record.SpanSet) record.Span {
	from := set.Spans()[0].From
	return record.Span{From: from, To: from + 1}
}

// park notes the waiting records of a commit. It must precede the release of their load.
func (l *Lane) park(r sinks.Receipt, now time.Time, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, more := range r.Waiting {
		if g := l.mu.progress[p]; g != nil {
			if g.wait == nil {
				g.wait = new(wait)
			}
			g.wait.add(more, l.coverageOf(p).set, now, took)
			l.mu.parked[p] = true
		}
	}
	l.reads.notify()
}

// unpark gives the reader the waiting records whose pause is over. It returns when to call it again, or
// latest. The mutex is held.
func (l *Lane) unpark(now, latest time.Time) time.Time {
	for p := range l.mu.parked {
		switch g := l.mu.progress[p]; {
		case g == nil || g.wait == nil:
			delete(l.mu.parked, p)
		case now.Before(g.wait.until):
			if g.wait.until.Before(latest) {
				latest = g.wait.until
			}
		case !g.behind:
			g.wait.parked = record.SpanSet{}
			delete(l.mu.parked, p)
			l.review(p)
		}
	}
	return latest
}

// longestWaiting describes the records that have waited longest, unless that is only a moment. The mutex is held.
func (l *Lane) longestWaiting(now time.Time) (reason string, since time.Time) {
	since = now.Add(-waitShown)
	for p, g := range l.mu.progress {
		if w := g.wait; w != nil && w.offsets.Len() > 0 && w.since.Before(since) {
			if left := w.offsets.Difference(l.coverageOf(p).set).Within(g.raw); left.Len() > 0 {
				reason, since = l.describeWait(p, sinks.Wait{Offsets: left, Cause: w.cause}).Error(), w.since
			} else if w.parked.Len() == 0 {
				g.wait = nil
			}
		}
	}
	return reason, since
}

func (l *Lane) describeWait(p record.Partition, w sinks.Wait) error {
	return fmt.Errorf("%w in %v (%d, from offset %d; %s); if those will never arrive, drop the constraint, "+
		"or reject the records with `twgd sink accept-rejects -c FILE %s/%s --topic %s`", ErrWaiting, p, w.Offsets.Len(), firstOffset(w.Offsets).From, w.Cause, l.opt.Stream, l.opt.Name, p.Topic)
}
