package lane

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
)

// unit is a part of a sink whose loads are committed one after the other. Each unit has its own roll thresholds,
// retry delay and time limit, so that a busy or failing one does not affect the others.
//
// A unit is a partition for files, a table for Iceberg and Delta, and the whole sink otherwise. A topic that the sink
// has blocked gets a unit of its own, because its rows would fail every load that it shares with other topics.
//
// Only the goroutine of Run uses a unit.
type unit struct {
	unitKey

	open   *load   // takes the next rows; nil if there is none
	closed []*load // wait for their commit, the oldest first

	commitBegan  time.Time     // when the last commit began
	timeouts     int           // consecutive commits that have reached their time limit
	failures     int           // consecutive commits that have failed
	failingSince time.Time     // since when the commit of the first closed load fails; zero if it has not failed
	retry        retryDelay    // after a failed commit
	minAge       time.Duration // see rollAge
}

// unitKey identifies a unit. The zero key is that of the whole sink.
type unitKey struct {
	partition record.Partition // of a file sink; for a blocked topic, only the topic is set
	table     *table           // nil unless the sink's tables are independent
}

// unitOf returns the unit that gets the rows of a queued batch.
func (l *Lane) unitOf(e *entry) *unit {
	key := unitKey{table: e.table}
	if t := topicOf(e.Batch.Partition); l.opt.Ranges != nil {
		key.partition = e.Batch.Partition
	} else if l.isBlocked(t) {
		key.partition = record.Partition{Topic: t.name, TopicID: t.id}
	}
	u := l.units[key]
	if u == nil {
		u = &unit{unitKey: key, retry: newRetryDelay()}
		l.units[key] = u
	}
	return u
}

// unitLife is how long a sound unit without loads is kept after its last commit has begun.
const unitLife = time.Minute

// dropIdleUnits frees the units that have neither loads nor a fault to remember, such as those of deleted topics.
func (l *Lane) dropIdleUnits(now time.Time) {
	if now.Sub(l.unitsSwept) < unitLife {
		return
	}
	l.unitsSwept = now
	maps.DeleteFunc(l.units, func(_ unitKey, u *unit) bool {
		empty := u.open == nil && len(u.closed) == 0 && !l.committing[u]
		return empty && u.failures == 0 && u.timeouts == 0 && now.Sub(u.commitBegan) >= unitLife
	})
}

// hasFailed reports whether the unit keeps a load whose commit has failed.
func (u *unit) hasFailed() bool { return !u.failingSince.IsZero() }

// quickRetries is how often a table's commit may fail before it has to share the slots for retries. A single error
// of a sound table must not make it wait for broken ones.
const quickRetries = 2

// keepsFailing reports whether the unit is a table whose next commit will probably fail too.
func (u *unit) keepsFailing() bool {
	return u.table != nil && (u.failures > quickRetries || u.timeouts > 0)
}

// hasLoads reports whether any load is open, closed or being committed.
func (l *Lane) hasLoads() bool { return len(l.filling)+l.closed+len(l.committing) > 0 }

// setOpen replaces the open load of a unit. ld may be nil.
func (l *Lane) setOpen(u *unit, ld *load) {
	u.open = ld
	if ld == nil {
		delete(l.filling, u)
	} else {
		l.filling[u] = true
	}
}

// maxClosed is how many loads may wait for each commit slot before no more are filled.
const maxClosed = 2

// setClosed replaces the closed loads of a unit. A unit that had none goes to the end of the line.
func (l *Lane) setClosed(u *unit, loads []*load) {
	added := len(loads) - len(u.closed)
	switch {
	case len(u.closed) == 0 && len(loads) > 0:
		l.ready = append(l.ready, u)
	case len(u.closed) > 0 && len(loads) == 0:
		l.ready = slices.DeleteFunc(l.ready, func(other *unit) bool { return other == u })
	}
	u.closed = loads
	l.closed += added
	if u.table != nil {
		u.table.countClosed(added)
	}
}

// takeClosed removes the oldest closed load of a unit for its commit. The unit's other loads go to the end of the line.
func (l *Lane) takeClosed(u *unit) *load {
	ld := u.closed[0]
	l.ready = append(slices.DeleteFunc(l.ready, func(other *unit) bool { return other == u }), u)
	l.setClosed(u, slices.Clone(u.closed[1:])) // the old array would keep the load until the unit has another
	return ld
}

// requeue makes a load the next one that its unit commits.
func (l *Lane) requeue(ld *load) {
	l.setClosed(ld.unit, append([]*load{ld}, ld.unit.closed...))
}

// discardLoads frees the open and the closed loads of a unit. It returns their partitions and their number of rows.
func (l *Lane) discardLoads(u *unit) (partitions map[record.Partition]bool, rows int64) {
	loads := slices.Clone(u.closed)
	if u.open != nil {
		loads = append(loads, u.open)
	}
	l.setClosed(u, nil)
	l.setOpen(u, nil)
	u.failingSince = time.Time{}
	if u.table == nil { // a table keeps its delay, which also applies to its next load
		u.retry = newRetryDelay()
	}
	partitions = map[record.Partition]bool{}
	for _, ld := range loads {
		rows += ld.sink.Size().Rows
		for p := range ld.sink.Spans() {
			partitions[p] = true
		}
		l.discard(ld)
	}
	return partitions, rows
}

// discardAllLoads frees all loads but those that are being committed, and returns their number of rows.
func (l *Lane) discardAllLoads() (rows int64) {
	for _, u := range l.units {
		_, n := l.discardLoads(u)
		rows += n
	}
	return rows
}

// returnToRaw discards the loads of a unit whose first load the sink does not take. The reader fetches their rows
// again after a delay.
func (l *Lane) returnToRaw(u *unit, now time.Time) {
	partitions, _ := l.discardLoads(u)
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range partitions {
		if g := l.mu.progress[p]; g != nil {
			g.refused = true
		}
		l.rewind(p, true, now)
	}
}

// retryDelay is an exponential backoff with the time of the next attempt.
type retryDelay struct {
	retry.Backoff
	until time.Time
}

// The limits of a retryDelay.
const (
	firstRetryDelay = 200 * time.Millisecond
	maxRetryDelay   = 15 * time.Second
)

func newRetryDelay() retryDelay {
	return retryDelay{Backoff: retry.Backoff{Base: firstRetryDelay, Max: maxRetryDelay}}
}

// over reports whether the next attempt may start.
func (d *retryDelay) over(now time.Time) bool { return !now.Before(d.until) }

// failed postpones the next attempt.
func (d *retryDelay) failed(now time.Time) { d.until = now.Add(d.Next(rand.Float64())) }
