//go:build e2e && linux

package main

import "time"

// quantum is the CPU time after which a thread is held. A shorter one would inflate the CPU time, because the caches go
// cold during each pause.
const quantum = 2 * time.Millisecond

// maxCredit is how many quanta a thread may run without being held, to make up for earlier delays.
const maxCredit = 4

// usage is what the scheduler has counted for a thread.
type usage struct {
	ran    time.Duration
	queued time.Duration // runnable, but without a core
}

// account decides for how long a thread is held.
type account struct {
	factor time.Duration
	last   usage
	debt   time.Duration // negative if the thread was delayed too much

	stretched time.Duration // the thread's CPU time, multiplied by factor
	late      time.Duration // delays that were never made up for
}

// charge returns for how long the thread must be held now. Time in which it has waited for a real core counts as held,
// because the simulated machine has a core for it.
func (a *account) charge(now usage) time.Duration {
	ran, queued := now.ran-a.last.ran, now.queued-a.last.queued
	a.last = now
	a.stretched += a.factor * ran
	a.debt += (a.factor-1)*ran - queued
	if least := -maxCredit * quantum * a.factor; a.debt < least {
		a.late += least - a.debt
		a.debt = least
	}
	return max(a.debt, 0)
}

// held notes for how long the thread was really held.
func (a *account) held(d time.Duration) { a.debt -= d }

// lateShare returns the delays that were never made up for, relative to the stretched time.
func lateShare(accounts []*account) float64 {
	var late, stretched time.Duration
	for _, a := range accounts {
		late += a.late
		stretched += a.stretched
	}
	return float64(late) / float64(max(stretched, 1))
}
