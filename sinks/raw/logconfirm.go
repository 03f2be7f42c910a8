package raw

import (
	"context"
	"slices"
	"time"
)

// maxUnconfirmed is how many stored objects may wait for their ownership check.
const maxUnconfirmed = 4

// mayOverlap reports whether the next object may be sealed before the earlier ones are confirmed. The
// turn is held. After a failure it may not: nobody is sending or confirming those objects any more.
func (l *nodeLog) mayOverlap() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.unconfirmed) < maxUnconfirmed && !anyFailed(l.sealed) && !anyFailed(l.unconfirmed)
}

// confirm checks ownership and then acknowledges, in order, the objects up to number, which must
// have been stored before the call. Calls may run concurrently, with or without the turn.
func (l *nodeLog) confirm(ctx context.Context, number int64) error {
	due := func() bool { return len(l.unconfirmed) > 0 && l.unconfirmed[0].number <= number }
	l.mu.Lock()
	needed := due()
	l.mu.Unlock()
	if !needed {
		return nil
	}
	err := l.check(ctx)
	l.mu.Lock()
	if err != nil {
		l.markFailed()
	}
	late := int64(-1) // the number of the last late object
	for err == nil && due() {
		if slices.ContainsFunc(l.unconfirmed[0].members, l.cameLate) {
			late = l.unconfirmed[0].number
		}
		l.acknowledge(l.unconfirmed[0])
		l.unconfirmed = slices.Delete(l.unconfirmed, 0, 1)
	}
	l.mu.Unlock()
	if late >= 0 {
		l.afterLate(ctx, late)
	}
	return err
}

// lateAfter is the least time for which an erasure waits for a silent process.
const lateAfter = 2 * time.Minute

// cameLate reports whether a member is a commit for afterLate. The wall clock counts, as in recheck. The mutex is held.
func (l *nodeLog) cameLate(m *member) bool {
	return m.edit == nil && m.held.lost && time.Since(m.block.written.Round(0)) > min(l.period, lateAfter)
}

// markFailed ends overlapping until all objects stored so far are confirmed. The mutex is held.
func (l *nodeLog) markFailed() {
	for _, a := range l.unconfirmed {
		a.failed = true
	}
}

// acknowledge moves the heads to the ends in a confirmed object. The mutex is held.
func (l *nodeLog) acknowledge(a *attempt) {
	l.newest, l.full = a.number, time.Time{}
	for _, m := range a.members {
		h := m.held
		if m.edit == nil {
			l.full = m.block.written
		}
		if !h.lost {
			h.end, _ = a.object.end(h.place)
		}
		if !h.lost && m.edit == nil {
			h.written = m.block.written
		}
	}
}
