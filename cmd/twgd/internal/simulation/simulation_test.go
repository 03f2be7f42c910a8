package simulation

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	seedFlag    = flag.Uint64("seed", 1, "the first seed")
	seedsFlag   = flag.Uint64("seeds", 1, "the number of seeds that TestSeeds_Slow runs")
	actionsFlag = flag.String("actions", "", "the only actions that TestSeeds_Slow draws, separated by commas, or none")
)

// ordinary returns the scenario of a seed. It draws all actions except those that provoke a known fault.
// Odd seeds run with twgd's default intervals.
func ordinary(seed uint64) scenario {
	s := scenario{Seed: seed, Nodes: 3, Shifts: 2, Shift: 2 * time.Minute, Night: 72 * time.Hour, Gap: 10 * time.Second, Traffic: 3 * time.Second}
	s.Hurried = seed%2 == 0
	s.Replica = []format{"", delta, iceberg}[seed%3]
	if seed%5 != 0 {
		s.Topics = 3
	}
	s.Actions = ordinaryActions(s.Nodes)
	return s
}

// uneventful returns the scenario of a seed with one shift and no actions.
func uneventful(seed uint64) scenario {
	s := ordinary(seed)
	s.Shifts, s.Shift = 1, 0
	return s
}

func ordinaryActions(nodes int) (names []string) {
	for _, a := range actions {
		known := slices.ContainsFunc(knownFaults, func(f knownFault) bool { return f.action == a.name })
		if !known && (nodes > 1 || !a.clustered) {
			names = append(names, slices.Repeat([]string{a.name}, a.weight)...)
		}
	}
	return names
}

func TestSeeds_Slow(t *testing.T) {
	if job := os.Getenv(jobVariable); job != "" {
		runJob(t, job)
	}
	t.Parallel()
	for seed := *seedFlag; seed < *seedFlag+*seedsFlag; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := ordinary(seed)
			if testing.Short() {
				s.Shift /= 2
				s.Topics = min(s.Topics, 2)
			}
			if *actionsFlag == "none" {
				s = uneventful(seed)
			} else if *actionsFlag != "" {
				s.Actions = strings.Split(*actionsFlag, ",")
			}
			expectNoViolation(t, s)
		})
	}
}

func TestErasureEndsOnceASilentNodeHasLeft_Slow(t *testing.T) {
	t.Parallel()
	expectNoViolation(t, scenario{Seed: *seedFlag, Nodes: 3, Shifts: 1, Shift: 10 * time.Second, Gap: 10 * time.Second, Traffic: 3 * time.Second,
		Actions: []string{"forget without a node"}})
}

// Heartbeats make uninterrupted days too slow for a cluster.
func TestOneNodeRunsForDaysWithDefaultIntervals_Slow(t *testing.T) {
	t.Parallel()
	s := scenario{Seed: *seedFlag, Nodes: 1, Topics: 3, Replica: delta, Shifts: 4, Shift: 24 * time.Hour, Gap: 3 * time.Hour, Traffic: 5 * time.Minute, Actions: ordinaryActions(1)}
	if testing.Short() {
		s.Shifts, s.Shift, s.Gap, s.Traffic = 1, 90*time.Minute, 30*time.Minute, time.Minute
	}
	expectNoViolation(t, s)
}

func expectNoViolation(t *testing.T, s scenario) {
	t.Helper()
	r := simulate(t, must(os.Executable()), s)
	if r.Violation != nil {
		t.Fatal(r.report())
	}
	t.Logf("%d actions and %d records in %.1f virtual days, with nodes running for %v, took %.1f CPU-seconds",
		r.Actions, r.Records, r.Elapsed.Hours()/24, r.Awake.Round(time.Minute), r.cpu.Seconds())
}
