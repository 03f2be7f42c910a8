package lane

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// This file decides when an open load is closed.

// full reports whether a load has reached a limit of size. Rejects count only at the
// end of a batch: a load of nothing else would block a topic whose next slice has valid records.
func (ld *load) full(roll sinks.Roll, endOfBatch bool) bool {
	size := ld.sink.Size()
	return roll.Rows > 0 && size.Rows >= roll.Rows || roll.Bytes > 0 && size.Out >= roll.Bytes || endOfBatch && len(ld.rejects) >= manyRejects
}

// due returns when a load is closed for its age.
func (ld *load) due(age time.Duration) time.Time {
	if ld.shared {
		return ld.phase.After(ld.begun, age)
	}
	return ld.begun.Add(age)
}

// overdue reports whether rows of the load have been in raw for longer than the roll age. They may have waited
// in a load of the partition's previous owner, and must not wait that long again.
func (ld *load) overdue(now time.Time, age time.Duration) bool {
	return !ld.since.IsZero() && !now.Before(ld.since.Add(age))
}

// closeDue closes the loads that are old enough. If the lane is nearly full even after spilling, it closes the largest
// ones too, whose reservations then share a commit of raw.
func (l *Lane) closeDue(ctx context.Context, now time.Time) {
	flushed := l.takeFlushes()
	l.mu.Lock()
	draining := l.mu.draining && len(l.mu.queue) == 0
	caughtUp := l.caughtUp()
	l.mu.Unlock()
	idle := l.closed+len(l.committing) == 0
	var young []*load
	for u := range l.filling {
		ld, age := u.open, l.rollAge(u)
		prompt := l.opt.Prompt && (idle || u.table != nil && !l.committing[u])
		switch {
		case draining || ld.holdsAny(flushed):
			l.closeLoad(u)
		case ld.partial():
		case u.table != nil && len(u.closed) > 0: // it could not be committed yet, so it may as well grow
			young = append(young, ld)
		case !now.Before(ld.due(age)):
			ld.inPhase = ld.shared
			l.closeLoad(u)
		case prompt, caughtUp && ld.overdue(now, age):
			l.closeLoad(u)
		default:
			young = append(young, ld)
		}
	}
	l.spillWaiting(ctx)
	l.spillLargest(ctx)
	if excess := l.excess(tightAbove); excess > 0 && !l.expectsCommit(now) {
		for _, ld := range largest(young, func(ld *load) int64 { return ld.held }, excess) {
			l.closeLoad(ld.unit)
		}
	}
}

// expectsCommit reports whether a closed load will free its memory soon. The lane does not count on tables that fail
// or are slow to answer, since the others would have to wait for them.
func (l *Lane) expectsCommit(now time.Time) bool {
	if !l.perTable {
		return l.closed+len(l.committing) > 0
	}
	for u := range l.committing {
		if u.failures == 0 && now.Sub(u.commitBegan) < stallTime {
			return true
		}
	}
	for _, u := range l.ready {
		if u.failures == 0 && !l.committing[u] {
			return true
		}
	}
	return false
}

// congested reports whether so many loads wait for their commit that no more are filled. Independent tables are
// limited one by one instead.
func (l *Lane) congested() bool { return !l.perTable && l.closed > maxClosed*l.commitsAtOnce() }

// rollAge returns the age at which the open load of a unit is closed.
func (l *Lane) rollAge(u *unit) time.Duration { return max(l.limits.Load().Roll.Age, u.minAge) }

const (
	timePerRow = 20 * time.Microsecond // what a commit may take for each row; the rest is its overhead
	maxMinAge  = time.Second
)

// pace limits the overhead of a table's commits to a tenth of the time. In a database, each commit leaves a dead
// version of the coverage. A transaction that stays open keeps them all, which makes each commit slower than the last.
func (l *Lane) pace(u *unit, rows int64, took time.Duration) {
	if l.opt.Ranges == nil {
		u.minAge = min(10*(took-time.Duration(rows)*timePerRow), maxMinAge)
	}
}

// takeFlushes returns the partitions whose loads must be closed, and whose earlier batches have left the queue.
func (l *Lane) takeFlushes() (due map[record.Partition]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, offered := range l.mu.flush {
		if len(l.mu.queue) > 0 && l.mu.queue[0].number <= offered {
			continue
		}
		if due == nil {
			due = map[record.Partition]bool{}
		}
		due[p] = true
		delete(l.mu.flush, p)
	}
	return due
}

func (ld *load) holdsAny(partitions map[record.Partition]bool) bool {
	if len(partitions) == 0 {
		return false
	}
	for p, set := range ld.sink.Spans() {
		if partitions[p] && set.Len() > 0 {
			return true
		}
	}
	return false
}

// closeLoad queues the open load of a unit for its commit. An incomplete part of a reserved file is discarded instead.
func (l *Lane) closeLoad(u *unit) {
	ld := u.open
	l.setOpen(u, nil)
	if ld.partial() {
		l.discard(ld)
		return
	}
	l.setClosed(u, append(u.closed, ld))
}
