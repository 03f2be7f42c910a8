//go:build e2e

package main

import (
	"maps"
	"testing"

	"github.com/google/pprof/profile"
)

func TestSerialSharesLeaveOutConcurrentStages(t *testing.T) {
	sample := func(cpu int64, stack ...string) *profile.Sample {
		l := new(profile.Location)
		for _, name := range stack {
			l.Line = append(l.Line, profile.Line{Function: &profile.Function{Name: module + name}})
		}
		return &profile.Sample{Value: []int64{1, cpu}, Location: []*profile.Location{l}}
	}
	const add = "pipeline/lane.(*Lane).addRows"
	got := serialShares(&profile.Profile{Sample: []*profile.Sample{
		sample(40, "pipeline/lane.(*decoder).sift", "pipeline/lane.(*Lane).Run"),
		sample(10, "sinks/internal/parquetfile.(*Layout).encode", add),
		sample(20, "sinks/internal/parquetfile.(*Writer).Add", add),
		sample(30, "unknown.work")}})
	if want := map[string]float64{"encode Parquet": 10, "add rows and write files": 20, "all other work": 30}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
