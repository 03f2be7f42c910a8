package pipeline_test

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline"
)

func TestNewStreamWarnsOnlyOfFaults(t *testing.T) {
	first := []pipeline.PartitionStatus{{Topic: "t"}}
	for name, c := range map[string]struct {
		pipeline.Status
		want string
	}{
		"no rate yet": {pipeline.Status{Behind: 500}, "work"},
		"handover":    {pipeline.Status{Topics: map[string]int{"t": 2}}, "work"},
		"backlog":     {pipeline.Status{Sinks: []pipeline.SinkStatus{{State: "behind", Behind: 5}}}, "work"},
		"outage":      {pipeline.Status{Sinks: []pipeline.SinkStatus{{State: "waiting"}}}, "warn"},
	} {
		for settling, want := range map[bool]string{true: c.want, false: "warn"} {
			c.State, c.Partitions, c.Settling = "running", first, settling
			if v := new(pipeline.Merger).Merge(time.Now(), []pipeline.NodeStatus{{Status: c.Status}}, false).Verdict; v.Level != want {
				t.Errorf("%s, settling %v: %+v", name, settling, v)
			}
		}
	}
}
