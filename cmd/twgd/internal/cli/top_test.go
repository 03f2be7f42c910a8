package cli

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/history"
)

func TestTop(t *testing.T) {
	sec := func(s float64) *float64 { return &s }
	parts := []pipeline.PartitionStatus{{Topic: "orders", Number: 0, Lag: 0}}
	for i := range int32(7) {
		parts = append(parts, pipeline.PartitionStatus{Topic: "orders", Number: i + 1, Lag: pipeline.Count(i), Node: "b"})
	}
	parts[0].Held = "the log has diverged"
	was := history.Log{}
	for i := range history.Points {
		st := pipeline.Status{Name: "orders", Rate: float64(i)}
		was.Add(time.Unix(1_800_000_000, 0).Add(time.Duration(i)*history.Step), []pipeline.Status{st})
	}
	h := was.History()
	view := &topView{st: &node.Overview{
		Status: node.Status{Version: "v1", Node: node.ProcessStatus{ID: "a", Uptime: 61}, Streams: []pipeline.Status{{
			Name: "orders", State: "running", Verdict: pipeline.Verdict{Level: "warn", Text: "sink db takes no rows\x1b[2J and is tried again: commit to public.orders: connection refused by the server at this moment; 3 records safe in raw"}, Rate: 1000, Delay: sec(0.2), Done: sec(0), Partitions: parts,
			Sinks: []pipeline.SinkStatus{{Name: "lake", State: "live", Behind: 900, Delay: sec(3), Done: sec(1), Rate: 990}, {Name: "db", State: "behind", Behind: 70_000, Delay: sec(70), Rate: 3000, Done: sec(35)}}}}},
		Nodes: []node.Summary{{ID: "a"}, {ID: "b"}, {ID: "c", Error: "silent"}}},
		was: &h, happened: []events.Event{{Time: time.Unix(0, 0), Count: 1, Level: "WARN", Text: "the sink does not take rows", About: map[string]string{"sink": "db"}, Node: "b"}}, width: 110}
	got := regexp.MustCompile(`\x1b\[[0-9]*m|Jan 01 \S+  `).ReplaceAllString(strings.Join(view.lines(), "\n"), "")
	want := `twgd v1 on a, 2/3 nodes, up 1m1s   (q to quit, arrows to scroll)

orders
  sink db takes no rows\x1b[2J and is tried again: commit to public.orders: connection refused by the server
  at this moment; 3 records safe in raw
                                records/s     behind        ETA  last hour
  raw              running           1000         0s          -  ▁▁▁▂▂▂▂▂▃▃▃▃▃▃▄▄▄▄▄▄▅▅▅▅▅▆▆▆▆▆▆▇▇▇▇▇▇███
  lake             live               990         3s          -  
  db               behind            3000      1m10s        35s  
    orders/0 is 0 records behind the source; held: the log has diverged
    orders/7 is 6 records behind the source, read by b
    orders/6 is 5 records behind the source, read by b
    orders/5 is 4 records behind the source, read by b
    orders/4 is 3 records behind the source, read by b
    and 2 more

recent events
  b: sink db: the sink does not take rows`
	if got != want {
		t.Errorf("%s\n\nwant\n%s", got, want)
	}
}

func TestTopShowsTheNewestRateAtAnyWidth(t *testing.T) {
	streams := []pipeline.Status{{Name: "orders", Rate: 100}}
	var log history.Log
	log.Add(time.Unix(1_800_000_000, 0), streams)
	was := log.History()
	for _, width := range []int{66, 80, 100, 200} {
		view := &topView{st: &node.Overview{Status: node.Status{Streams: streams}}, was: &was, width: width}
		if got := strings.Join(view.lines(), "\n"); !strings.HasSuffix(got, "█") {
			t.Errorf("at %d columns:\n%s", width, got)
		}
	}
}
