//go:build e2e

package soak

import (
	"flag"
	"slices"
	"testing"
	"time"
)

// The caches and the budget for the polls of idle tables take a quarter of an hour to fill, so -duration is too short.
var turnoverFor = flag.Duration("turnover", time.Hour, "how long topics come and go; a shorter run is only good for profiles")

// sampleEvery is in seconds. It shares no factor with topicEvery, so the samples cover all phases of a topic's life.
const sampleEvery = 7

// quarter has the samples of a quarter of the run.
type quarter []sample

// levelOf returns a function for the lower quartile of a value. Work in progress only adds to what a node keeps, so
// that is steadier than the mean.
func levelOf(value func(sample) float64) func(quarter) float64 {
	return func(q quarter) float64 {
		var values []float64
		for _, s := range q {
			values = append(values, value(s))
		}
		slices.Sort(values)
		return values[len(values)/4]
	}
}

// requestsPerCommit returns the median of overlapping windows. An audit reads all tables, including those of deleted
// topics, and would decide a mean.
func (q quarter) requestsPerCommit() float64 {
	window := min(len(q)-1, 60/sampleEvery)
	var ratios []float64
	for i, last := range q[window:] {
		ratios = append(ratios, (last.requests-q[i].requests)/(last.commits-q[i].commits))
	}
	slices.Sort(ratios)
	return ratios[len(ratios)/2]
}

// cpuPerCommit returns milliseconds.
func (q quarter) cpuPerCommit() float64 {
	first, last := q[0], q[len(q)-1]
	return 1000 * (last.cpuSeconds - first.cpuSeconds) / (last.commits - first.commits)
}

// flatCosts must not be higher in the last quarter than in the third, beyond these tolerances.
var flatCosts = []struct {
	name   string
	of     func(quarter) float64
	share  float64 // of the third quarter's value
	amount float64
}{
	{name: "live heap in MiB", of: levelOf(func(s sample) float64 { return s.heap }), amount: 1},
	{name: "goroutines", of: levelOf(func(s sample) float64 { return s.goroutines }), amount: 4},
	{name: "open files", of: levelOf(func(s sample) float64 { return s.files }), amount: 2},
	{name: "requests per commit", of: quarter.requestsPerCommit, share: 0.1},
}

func TestCostsStayFlatWhileTopicsAndSchemasChange(t *testing.T) {
	t.Parallel()
	load := newTurnover(t)
	node := startLakeNode(t)
	var quarters [4]quarter
	began := time.Now()
	for i := range quarters {
		for range int(turnoverFor.Seconds()) / len(quarters) {
			time.Sleep(time.Until(began.Add(time.Duration(load.second) * time.Second)))
			load.step()
			if load.second%sampleEvery == 0 {
				quarters[i] = append(quarters[i], node.sample())
			}
		}
		node.keepProfiles(i + 1)
	}
	t.Logf("%d rows, %d rejects, %d schemas, %d deleted topics, %.0f commits", load.rows, load.rejects, load.schemas(), load.deleted, node.sample().commits)

	for _, cost := range flatCosts {
		third, last := cost.of(quarters[2]), cost.of(quarters[3])
		t.Logf("%s by quarter: %.1f, %.1f, %.1f, %.1f", cost.name, cost.of(quarters[0]), cost.of(quarters[1]), third, last)
		limit := third*(1+cost.share) + cost.amount
		flat := third > 0 && last <= limit // false if a metric is missing
		if !flat {
			t.Errorf("%s: %.1f in the third quarter and %.1f in the last, want at most %.1f", cost.name, third, last, limit)
		}
	}
	// CPU time depends on what else the machine is doing, so it has no limit.
	t.Logf("CPU milliseconds per commit by quarter: %.1f, %.1f, %.1f, %.1f",
		quarters[0].cpuPerCommit(), quarters[1].cpuPerCommit(), quarters[2].cpuPerCommit(), quarters[3].cpuPerCommit())
	connections := levelOf(func(s sample) float64 { return s.connections })(quarters[3])
	t.Logf("HTTP connections in the last quarter: %.0f", connections)
	if connections > pooledConnections {
		t.Errorf("the node keeps %.0f HTTP connections, want at most %d", connections, pooledConnections)
	}
	node.wantAllRecords(load)
	if code := node.Stop(); code != 0 {
		t.Errorf("the node exited with code %d after SIGTERM", code)
	}
}
