package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

const borrowing = "recovery nodes and a backlog"

const borrowingConfig = `version: 2
node: {id: %[1]s, data_dir: "%[2]s", mode: %[3]s}
cluster: {name: simulated, size: 1, listen: "%[1]s:7481", gossip: "%[1]s:7482", join: [twgd-0], secret: a-secret-of-the-simulation}
streams:
  - name: many
    source: {kafka: {brokers: ["broker:9092"], topics: [topic0], group: twgd}}
    raw: {to: "s3://bucket/raw"}
    decode: {value: {format: json, columns: {id: bigint}}}
    recovery: {window: 1000}
    sinks:
      - name: lake
        deadline: 20s
        queue: 1MiB
        %[5]s: {%[4]s, roll: {rows: 100, age: 5s}}
`

func TestRecoveryNodesTakeTheBacklogOfADeltaTable_Slow(t *testing.T) { simulateBorrowing(t, delta) }

func TestRecoveryNodesShareTheBacklogOfAnIcebergTable_Slow(t *testing.T) {
	simulateBorrowing(t, iceberg)
}

func simulateBorrowing(t *testing.T, f format) {
	t.Parallel()
	latency := latency{Read: 15 * time.Millisecond, List: 30 * time.Millisecond, Write: 200 * time.Millisecond}
	simulateTrial(t, scenario{Seed: *seedFlag, Nodes: 3, Latency: latency, Trial: &trial{Name: borrowing, Format: f}})
}

// runBorrowingTrial lets a backlog build up on one ingest node, and then starts two recovery nodes. One of them is
// killed while several windows are in flight. It does not return.
func (w *world) runBorrowingTrial() {
	const partitions = 6
	w.turn.Lock()
	t := table{Stream: "many", Sink: "lake", Topic: "topic0", Format: w.Trial.Format}
	f := &fleet{lake: &lake{world: w, trial: w.Trial, tables: []table{t}}, nodes: w.machines[:w.Nodes]}
	owner, helpers := f.nodes[0], f.nodes[1:]
	w.outside(func() {
		check(must(kadm.NewClient(w.sources.producer).CreateTopics(context.Background(), partitions, 1, nil, t.Topic)).Error())
	})
	for _, m := range f.nodes {
		mode := map[bool]string{true: "both", false: "recovery"}[m == owner]
		check(os.WriteFile(m.file, fmt.Appendf(nil, borrowingConfig, m.name, m.dataDir(), mode, t.Destination(), t.Format), 0o644))
	}
	w.start(owner)
	w.await("the owner to read", func() bool { return !f.ownsNone(owner) })
	stop := f.feed(func(int, int) int { return partitions })
	f.sleep(15 * time.Second)

	w.twgd(owner, "sink pause many/lake")
	for range 120 {
		f.send(func(int) int { return 500 })
		f.sleep(time.Second / 2)
	}
	f.sleep(40 * time.Second)
	w.twgd(owner, "sink resume many/lake")
	if !w.within(30*time.Second, func() bool { return f.figuresOf(owner).Windows > 0 }) {
		f.fail(stuck, "the autoscaler sees no backlog")
	}

	resumed := time.Now()
	f.store.counts.take()
	for _, m := range helpers {
		w.start(m)
	}
	f.sleep(30 * time.Second)
	if writers := f.senders(f.store.counts.take(), request.publishesRows); !slices.Equal(writers, f.nodes) {
		f.fail(wasteful, "only %v have written the backlog", writers)
	}
	if !w.within(30*time.Second, func() bool { return f.hasSeveralWindows(helpers[0]) }) {
		f.fail(wasteful, "recovery never has several windows in flight")
	}
	f.kill(helpers[0])
	w.await("the backlog to end", func() bool {
		now := f.figuresOf(owner)
		return now.Windows == 0 && now.Behind < 30*partitions
	})
	f.figure("the backlog has ended after %v", time.Since(resumed).Round(time.Second))
	stop()
	f.sleep(30 * time.Second)
	f.expectRows(f.tables, time.Now())
	w.end(nil)
}

// sinkFigures is a part of a sink's status.
type sinkFigures struct {
	Windows int `json:"backlog_windows"`
	Behind  int `json:"behind_records"`
}

func (f *fleet) figuresOf(m *machine) sinkFigures {
	var status struct {
		Streams []struct{ Sinks []sinkFigures }
	}
	check(json.Unmarshal(f.query(m, "status"), &status))
	return status.Streams[0].Sinks[0]
}

// hasSeveralWindows reports whether the node that `twgd recover` shows has more than one window in flight.
func (f *fleet) hasSeveralWindows(m *machine) bool {
	var backlogs []struct{ Working string }
	check(json.Unmarshal(f.query(m, "recover"), &backlogs))
	return len(backlogs) > 0 && strings.HasSuffix(backlogs[0].Working, " more")
}
