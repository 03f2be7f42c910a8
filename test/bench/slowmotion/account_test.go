//go:build e2e && linux

package main

import (
	"testing"
	"time"
)

const ms = time.Millisecond

func TestThreadTakesAMultipleOfItsCPUTime(t *testing.T) {
	a, now, elapsed := account{factor: 8}, usage{}, time.Duration(0)
	for _, step := range []struct{ queued, overslept time.Duration }{{0, 0}, {5 * ms, 3 * ms}, {30 * ms, 0}, {0, ms}, {0, 0}, {0, 0}} {
		now.ran += quantum
		now.queued += step.queued
		pause := a.charge(now) + step.overslept
		a.held(pause)
		elapsed += quantum + step.queued + pause
	}
	if elapsed != 8*now.ran || a.late != 0 {
		t.Errorf("%v of CPU time took %v, of which %v count as late", now.ran, elapsed, a.late)
	}
}

func TestLongWaitForACoreIsReportedAsLate(t *testing.T) {
	a := account{factor: 8}
	const credit, debt = 8 * maxCredit * quantum, 7 * quantum
	if pause := a.charge(usage{ran: quantum, queued: debt + credit + 4*quantum}); pause != 0 {
		t.Errorf("the thread is held for %v", pause)
	}
	if got := lateShare([]*account{&a}); got != 0.5 {
		t.Errorf("the late share is %v, want 0.5", got)
	}
}
