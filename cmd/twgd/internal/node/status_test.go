package node

import (
	"encoding/json"
	"testing"

	"github.com/stream-arrow/twgd/pipeline"
)

func TestStatusJSON(t *testing.T) {
	unknown := pipeline.Unknown
	got, err := json.Marshal(Status{
		Version: "v1", Node: ProcessStatus{ID: "node-1", Mode: "both", Roles: []string{"worker", "recovery"}, Uptime: 12},
		Streams: []pipeline.Status{{
			Name: "orders", Verdict: pipeline.Verdict{Level: "good", Text: "fine"}, State: "running",
			Partitions: []pipeline.PartitionStatus{{Topic: "orders", Number: 3, Position: 1200, Committed: 1200, RawNext: 1200, End: unknown, Lag: unknown}},
			Sinks:      []pipeline.SinkStatus{{Name: "lake", State: "live", Covered: 1200, Behind: 7, LastError: "away"}},
			Quarantine: pipeline.QuarantineStatus{Shed: unknown}, Drops: map[string]int64{},
		}},
	})
	want := `{"version":"v1","node":{"id":"node-1","mode":"both","roles":["worker","recovery"],"uptime_s":12,"flow":null},` +
		`"cluster":null,` +
		`"streams":[{"name":"orders","verdict":{"level":"good","text":"fine"},"state":"running","behind_records":0,"behind_s":null,"rate":0,"done_s":null,` +
		`"partitions":[{"topic":"orders","partition":3,"position":1200,"committed":1200,"raw_next":1200,"end":null,"lag":null,"lag_s":null}],` +
		`"sinks":[{"name":"lake","state":"live","covered":1200,"behind_records":7,"behind_s":null,"rate":0,"done_s":null,"last_error":"away","backoff_s":0}],` +
		`"quarantine":{"records":0,"shed":null},"drops":{}}]}`
	if err != nil || string(got) != want {
		t.Errorf("%v, got\n%s\nwant\n%s", err, got, want)
	}
	var back Status
	if err := json.Unmarshal(got, &back); err != nil || back.Streams[0].Partitions[0].End != unknown || back.Streams[0].Sinks[0].Covered != 1200 {
		t.Errorf("%v, read back as %+v", err, back)
	}
}
