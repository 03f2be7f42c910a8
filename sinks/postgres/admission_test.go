package postgres

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// admitted starts up to n sessions that never end, and returns how many have started.
func admitted(t *testing.T, a *admission, n int, sink func() *usage, p purpose) (started int) {
	for range n {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		if _, err := a.enter(ctx, sink(), p); err == nil {
			started++
		}
		cancel()
	}
	return started
}

func TestOneSinkLeavesConnectionsToOthers(t *testing.T) {
	for limit, want := range map[int][4]int{3: {1, 1, 1, 20}, 10: {5, 4, 1, 20}} {
		synctest.Test(t, func(t *testing.T) {
			a, greedy := &admission{limit: limit}, new(usage)
			same, others := func() *usage { return greedy }, func() *usage { return new(usage) }
			got := [4]int{admitted(t, a, 20, same, ordinary), admitted(t, a, 20, others, ordinary),
				admitted(t, a, 20, same, eviction), admitted(t, a, 20, same, maintenance)}
			if got != want || len(a.waiting) > 0 {
				t.Errorf("limit %d: sessions of one sink, of others, for eviction and for maintenance: %v, want %v; %d still wait", limit, got, want, len(a.waiting))
			}
		})
	}
}

func TestOpeningSinksTakeOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, others := &admission{limit: 10}, func() *usage { return new(usage) }
		if opens, commits := admitted(t, a, 20, others, opening), admitted(t, a, 20, others, committing); opens != 1 || commits != 8 {
			t.Errorf("%d sinks open and %d commit, want 1 and 8", opens, commits)
		}
	})
}

// contend runs sinks whose sessions take the given times for an hour. It returns the longest waits after
// the first five minutes.
func contend(t *testing.T, sinks map[time.Duration]int) map[time.Duration]time.Duration {
	a, began := &admission{limit: 10}, time.Now()
	longest := map[time.Duration]time.Duration{}
	var mu sync.Mutex
	var running sync.WaitGroup
	for takes, n := range sinks {
		for range n {
			running.Go(func() {
				for sink := new(usage); time.Since(began) < time.Hour; {
					asked := time.Now()
					leave, _ := a.enter(t.Context(), sink, committing)
					mu.Lock()
					if asked.Sub(began) > 5*time.Minute {
						longest[takes] = max(longest[takes], time.Since(asked))
					}
					mu.Unlock()
					time.Sleep(takes)
					leave()
				}
			})
		}
	}
	running.Wait()
	return longest
}

func TestBlockedSinksDoNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if waits := contend(t, map[time.Duration]int{30 * time.Second: 40, time.Second: 3}); waits[time.Second] > time.Second {
			t.Errorf("longest waits by duration of the session: %v", waits)
		}
	})
}

func TestBusySinksDoNotStarveASlowOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if waits := contend(t, map[time.Duration]int{10 * time.Second: 1, 2 * time.Second: 20}); waits[10*time.Second] > 10*time.Second {
			t.Errorf("longest waits by duration of the session: %v", waits)
		}
	})
}
