package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/pipeline"
)

// healthyFleet has 12 nodes, and streams that each fill 100 tables from 300 partitions.
func healthyFleet(t *testing.T, streams int) *node.Overview {
	c, err := json.Marshal(cluster.Status{Name: "prod", State: "ok", Size: 5, Leader: "n0", Voters: new(5), Tolerance: new(2), Backup: &cluster.BackupStatus{Last: new(time.Now())}})
	if err != nil {
		t.Fatal(err)
	}
	st := &node.Overview{Status: node.Status{Cluster: c, Node: node.ProcessStatus{ID: "n0", Memory: &node.MemoryStatus{Scale: 1}}}}
	for i := range 12 {
		st.Nodes = append(st.Nodes, node.Summary{ID: fmt.Sprint("n", i), Config: node.ConfigSame})
	}
	for i := range streams {
		lake := pipeline.SinkStatus{Name: "lake", State: "live", Audit: &pipeline.AuditStatus{State: "verified", Text: "verified 5m ago"},
			Tables: &pipeline.SinkTables{Count: 100, States: map[string]int{"live": 100}}}
		lake.Through = time.Now()
		s := pipeline.Status{Name: fmt.Sprint("s", i), State: "running", Verdict: pipeline.Verdict{Level: "good", Text: "keeping up"}, Behind: 900,
			Dedup: &pipeline.DedupStatus{Mode: "drop"}, Flow: &pipeline.FlowStatus{State: "normal", Bottleneck: "source"}}
		s.Quarantine.Records = 1
		for table := range 100 {
			lake.Tables.Listed = append(lake.Tables.Listed, pipeline.SinkTable{Name: fmt.Sprint("lake.t", table), State: "live", Behind: 40})
			for number := range int32(3) {
				s.Partitions = append(s.Partitions, pipeline.PartitionStatus{Topic: fmt.Sprint("t", table), Number: number, Position: 8, End: 9, Lag: 3, Delay: new(4.0)})
			}
		}
		s.Sinks = append(s.Sinks, lake)
		st.Streams = append(st.Streams, s)
	}
	return st
}

func statusText(t *testing.T, r statusReport, st *node.Overview, happened ...events.Event) string {
	t.Helper()
	var out strings.Builder
	if err := r.write(&out, st, happened); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func wantCounts(t *testing.T, text string, want map[string]int) {
	t.Helper()
	for part, n := range want {
		if got := strings.Count(text, part); got != n {
			t.Errorf("%q occurs %d times, want %d, in\n%s", part, got, n, text)
		}
	}
}

func TestAHealthyStatusFitsOnOneScreenAndAllListsEverything(t *testing.T) {
	for _, streams := range []int{1, 2, 30} {
		st := healthyFleet(t, streams)
		text := statusText(t, statusReport{}, st, make([]events.Event, 50)...)
		if lines := strings.Count(text, "\n"); lines > 24 {
			t.Errorf("%d streams take %d lines:\n%s", streams, lines, text)
		}
		wantCounts(t, text, map[string]int{"lake.t": 0, "/2 ": 0})
		wantCounts(t, statusText(t, statusReport{all: true}, st), map[string]int{"lake.t": 100 * streams, "/2 ": 100 * streams})
	}
}

func TestStatusListsTheExceptionsAmongHealthyParts(t *testing.T) {
	st := healthyFleet(t, 3)
	st.Streams[0].Sinks[0].Warnings = []string{"fsync is off"}
	busy := &st.Streams[2]
	busy.Verdict = pipeline.Verdict{Level: "work", Text: "raw is behind"}
	busy.Partitions[7].Delay = new(90.0)
	busy.Sinks[0].Tables.Listed[3].Damaged = true
	wantCounts(t, statusText(t, statusReport{}, st), map[string]int{"stream s0: running\n  lake: fsync is off\n": 1, "stream s1": 0,
		"\n  t": 1, "\n  t2/1 ": 1, "lake.t": 1, "lake.t3  damaged": 1, "raw is behind": 1})
}

func TestStatusAdvisesAnApplyOnlyWhileNoneIsRunning(t *testing.T) {
	st := healthyFleet(t, 1)
	s := &st.Streams[0]
	s.Pending = []string{"sink lake: from was added; old rows keep their values until you run `twgd apply`"}
	wantCounts(t, statusText(t, statusReport{}, st), map[string]int{s.Pending[0]: 1})
	s.Apply = "a command is changing the stream"
	wantCounts(t, statusText(t, statusReport{}, st), map[string]int{s.Pending[0]: 1})
	s.Apply, s.ApplyStalled = "an apply has stopped", true
	wantCounts(t, statusText(t, statusReport{}, st), map[string]int{s.Pending[0]: 1})
	s.Apply, s.ApplyStalled, s.Applying = "an apply is starting", false, true
	wantCounts(t, statusText(t, statusReport{}, st), map[string]int{"twgd apply": 0})
}

func TestANodeThatStopsBlamesNeitherItsPeersNorTheLeader(t *testing.T) {
	st := healthyFleet(t, 1)
	st.Cluster = json.RawMessage(`{"name": "prod", "state": "stopping", "size": 3}`)
	st.Nodes[1].Error = "use of closed network connection"
	wantCounts(t, statusText(t, statusReport{}, st), map[string]int{"n1: not included below": 1, "cluster prod: stopping, size 3\n": 1, "restart": 0})
}

func TestStatusPrintsEachCauseOfAnOutageOnce(t *testing.T) {
	for _, summary := range []string{"", "the catalog is failing; check its health"} {
		st := healthyFleet(t, 2)
		s := &st.Streams[1]
		k := &s.Sinks[0]
		for i := range k.Tables.Listed {
			table := &k.Tables.Listed[i]
			table.State, table.Summary, table.LastError = "waiting", summary, "read table "+table.Name+": HTTP 503"
		}
		k.Tables.Listed[9].Summary, k.Tables.Listed[9].LastError = "", "read table lake.t9: corrupt"
		k.State, k.Summary, k.LastError = "waiting", summary, "all 12 nodes: read table lake.t50: HTTP 503"
		s.Verdict = pipeline.Verdict{Level: "warn", Text: "sink lake unavailable: " + summary}
		st.Nodes[3].Error, st.Nodes[4].Error = "dial n3", "dial n4"
		event := events.Event{Text: "down", About: map[string]string{"failed_table": "lake.t7", "reason": "commit to table lake.t7: HTTP 503"}}
		wantCounts(t, statusText(t, statusReport{}, st, event), map[string]int{"sink lake unavailable": 1, "HTTP 503": 1, "corrupt": 1, "n3, n4: unreachable": 1})
	}
}
