package completeness

import (
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/internal/text/plural"
)

// table is what is known about one table. Its methods do no I/O.
type table struct {
	name string
	// partitions is empty unless this process keeps the table.
	partitions []record.Partition
	pending    []complete.Cut // the oldest first

	// confirmed is the latest cut that the table has reached without an open gap. A commit may store its time.
	confirmed complete.Cut
	// storedNeeds is the Needs of the last cut that was stored on its own.
	storedNeeds complete.Needs

	seen   complete.Version
	seenAt time.Time // zero if the table has not been seen

	// The stored time counts only if storedCounts is set and it is not before storedFrom. An earlier one says nothing about
	// a topic that was added to the stream since.
	storedCounts bool
	storedFrom   time.Time

	polledAt    time.Time // when the last poll began, even if it has failed
	reviewedAt  time.Time // when raw was last asked about the offsets that the table lacks
	committedAt time.Time // when this process last tried to commit to it
	triedAt     time.Time // when the last attempt to store the time on its own has failed

	// These say what holds the time back, or are empty.
	sourceHold, gapHold, pollFault, rawLag string
	storeFault, withdrawFault              string

	withdrawn bool // this process has withdrawn the time since the table was found damaged
	repaired  bool // its damage has ended; if it was created again, it had no time to withdraw
}

// mostPending limits the cuts of a table that lags.
const mostPending = 16

// add appends a cut. The oldest one always stays, because a table that lags would otherwise never reach any.
func (t *table) add(c complete.Cut) {
	if n := len(t.pending); n > 0 && complete.Equal(t.pending[n-1].Needs, c.Needs) {
		c.Needs = t.pending[n-1].Needs // the confirmed cut of an idle table then shares them
		t.pending[n-1] = c
		return
	}
	t.pending = append(t.pending, c)
	if len(t.pending) <= mostPending {
		return
	}
	distance := func(i int) time.Duration { return t.pending[i+1].Time.Sub(t.pending[i-1].Time) }
	densest := 1
	for i := 2; i < len(t.pending)-1; i++ {
		if distance(i) < distance(densest) {
			densest = i
		}
	}
	t.pending = slices.Delete(t.pending, densest, densest+1)
}

// see takes a version. One that has lost rows takes the confirmed time back.
func (t *table) see(v complete.Version, at time.Time) {
	t.seen, t.seenAt, t.pollFault = v, at, ""
	if !t.confirmed.ReachedIn(v) {
		t.confirmed = complete.Cut{}
	}
}

// reached returns the latest cut that the table was seen to reach, or the zero value, and drops the earlier ones. The
// result is no later than that sighting, because the table may have been rolled back since.
func (t *table) reached() complete.Cut {
	if t.seenAt.IsZero() {
		return complete.Cut{}
	}
	for i, c := range slices.Backward(t.pending) {
		if !c.ReachedIn(t.seen) {
			continue
		}
		t.pending = slices.Delete(t.pending, 0, i)
		if t.seenAt.Before(c.Time) {
			c.Time = t.seenAt
		}
		c.Time = c.Time.Truncate(time.Second)
		return c
	}
	return complete.Cut{}
}

// awaited returns the oldest cut that the table has not reached, or the zero value.
func (t *table) awaited() complete.Cut {
	for _, c := range t.pending {
		if !c.ReachedIn(t.seen) {
			return c
		}
	}
	return complete.Cut{}
}

// lacking returns the partitions in which the table has not reached a cut.
func (t *table) lacking(c complete.Cut) []record.Partition {
	return slices.DeleteFunc(slices.Collect(c.Needs.Partitions()), func(p record.Partition) bool {
		return c.Lacks(p, t.seen.Coverage.Of(p)).Len() == 0
	})
}

// through returns the time through which the table is known to be complete, or zero.
func (t *table) through() time.Time {
	if t.confirmed.Time.After(t.seen.Stored) || !t.storedCounts || t.seen.Stored.Before(t.storedFrom) {
		return t.confirmed.Time.UTC()
	}
	return t.seen.Stored
}

// heldBy says why the table's time does not advance, or returns "".
func (t *table) heldBy() string {
	for _, reason := range []string{t.gapHold, t.pollFault, t.sourceHold} {
		if reason != "" {
			return reason
		}
	}
	awaited := t.awaited()
	lacking := t.lacking(awaited)
	if len(lacking) == 0 || t.seenAt.IsZero() {
		return ""
	}
	text := fmt.Sprintf("the table lacks %s of %v", plural.Count(awaited.Lacks(lacking[0], t.seen.Coverage.Of(lacking[0])).Len(), "offset"), lacking[0])
	if len(lacking) > 1 {
		text += ", and some of " + plural.Count(len(lacking)-1, "other partition")
	}
	return text + t.rawLag
}

// pace has the intervals of the requests for one sink.
type pace struct {
	pollLagging, pollIdle time.Duration // since the last sighting
	heartbeat             time.Duration // 0 if idle tables store no time
	carried               bool          // the commits of rows carry the time
	busyFor               time.Duration // after a commit, in which the next one is expected
}

// pollDue reports whether the table must be read.
func (t *table) pollDue(p pace, now time.Time) bool {
	last := t.seenAt
	if t.polledAt.After(last) {
		last = t.polledAt
	}
	if !t.awaited().Time.IsZero() {
		return now.Sub(last) >= p.pollLagging
	}
	return now.Sub(last) >= p.pollIdle
}

// storeEvery is the interval at which a table that gets rows stores its time, if its commits do not carry it.
const storeEvery = 5 * time.Minute

// storeDue reports whether to store the confirmed time on its own, and whether that is a heartbeat. It is due once it
// has passed a multiple of the interval, so that a stored time passes midnight soon after the table does.
func (t *table) storeDue(p pace, now time.Time) (due, heartbeat bool) {
	if !t.seen.Exists || now.Sub(t.triedAt) < storeEvery {
		return false, false
	}
	passed := func(interval time.Duration) bool {
		return interval > 0 && t.confirmed.Time.Truncate(interval).After(t.seen.Stored)
	}
	if (t.seen.Withdrawn || t.repaired) && t.seen.Stored.IsZero() && !t.confirmed.Time.IsZero() { // the table has been repaired, and may be idle
		return true, false
	}
	if !p.carried && !complete.Equal(t.confirmed.Needs, t.storedNeeds) && passed(storeEvery) {
		return true, false
	}
	return passed(p.heartbeat) && (!p.carried || now.Sub(t.committedAt) >= p.busyFor), true
}
