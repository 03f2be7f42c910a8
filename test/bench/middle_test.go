//go:build e2e

package main

import (
	"errors"
	"testing"
)

func snapshotsAt(secondsAndRows ...[2]int) (all []icebergSnapshot) {
	for _, at := range secondsAndRows {
		s := icebergSnapshot{Millis: 1000 * int64(at[0])}
		s.Summary.Rows = at[1]
		all = append(all, s)
	}
	return all
}

func TestMiddleRateLeavesOutTheStartTheLastTimerAndCompactions(t *testing.T) {
	snapshots := snapshotsAt([2]int{60, 1000}, [2]int{20, 100}, [2]int{35, 800}, [2]int{25, 300}, [2]int{30, 500}, [2]int{38, 800})
	if rate, err := middleRate(snapshots, 1000); rate != 50 || err != nil {
		t.Errorf("%v records a second, error %v; want 50", rate, err)
	}
}

func TestMiddleRateNeedsTwoCommits(t *testing.T) {
	if _, err := middleRate(snapshotsAt([2]int{5, 500}, [2]int{7, 500}, [2]int{10, 1000}), 1000); !errors.Is(err, errNoMiddle) {
		t.Errorf("the error is %v", err)
	}
}
