package simulation

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The tests of this file count what many nodes do with one table, if each attempt to commit is slow.

var nodesFlag = flag.Int("nodes", 4, "the number of nodes in the tests named TestManyNodes")

// The names of the trials.
const (
	appending   = "many appenders"
	replicating = "many writers of a replica"
)

var fleetTrials = map[string]func(*fleet){appending: checkAppenders, replicating: checkReplicaWriters}

// slowCommits gives an attempt to append about one second, and one for a replica about half a second.
var slowCommits = map[string]map[format]latency{
	appending: {
		iceberg: {Read: 15 * time.Millisecond, List: 30 * time.Millisecond, Write: 50 * time.Millisecond, Catalog: 400 * time.Millisecond},
		delta:   {Read: 150 * time.Millisecond, List: 30 * time.Millisecond, Write: 500 * time.Millisecond},
	},
	replicating: {
		iceberg: {Read: 15 * time.Millisecond, List: 30 * time.Millisecond, Write: 50 * time.Millisecond, Catalog: 70 * time.Millisecond},
		delta:   {Read: 30 * time.Millisecond, List: 30 * time.Millisecond, Write: 130 * time.Millisecond},
	},
}

func runFleetTrials(t *testing.T, name string) {
	t.Parallel()
	for _, f := range []format{delta, iceberg} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			tr := trial{Name: name, Format: f, Window: *windowFlag}
			r := simulateTrial(t, scenario{Seed: *seedFlag, Nodes: *nodesFlag, Latency: slowCommits[name][f], Trial: &tr})
			t.Logf("%d nodes took %.1f CPU-seconds", *nodesFlag, r.cpu.Seconds())
		})
	}
}

// fleet is the state of a trial in which each node owns a partition of one table.
type fleet struct {
	*lake
	nodes []*machine
}

const fleetRollAge = time.Minute // the default

const fleetConfig = `version: 2
node: {id: %[1]s, data_dir: "%[2]s"}
cluster: {name: simulated, size: 3, listen: "%[1]s:7481", gossip: "%[1]s:7482", join: [twgd-0, twgd-1, twgd-2], secret: a-secret-of-the-simulation}
streams:
  - name: many
    source: {kafka: {brokers: ["broker:9092"], topics: [topic0], group: twgd}}
    raw: {to: "s3://bucket/raw"}
    decode: {value: {format: json, columns: {id: bigint}}}
    sinks:
      - name: lake
        %[3]s: {%[4]s, keep: %[5]s}
`

// runFleetTrial starts the nodes, and runs the trial's steps while each gets records. It does not return.
func (w *world) runFleetTrial(steps func(*fleet)) {
	w.turn.Lock()
	t := table{Stream: "many", Sink: "lake", Topic: "topic0", Format: w.Trial.Format, Replica: w.Trial.Name == replicating}
	f := &fleet{lake: &lake{world: w, trial: w.Trial, tables: []table{t}}, nodes: w.machines[:w.Nodes]}
	w.outside(func() {
		check(must(kadm.NewClient(w.sources.producer).CreateTopics(context.Background(), int32(w.Nodes), 1, nil, t.Topic)).Error())
	})
	keep := map[bool]string{false: "all", true: "latest"}[t.Replica]
	for _, m := range f.nodes {
		check(os.WriteFile(m.file, fmt.Appendf(nil, fleetConfig, m.name, m.dataDir(), t.Format, t.Destination(), keep), 0o644))
		w.start(m)
	}
	w.await("each node to own a partition", func() bool { return !slices.ContainsFunc(f.nodes, f.ownsNone) })
	f.awaitOwners()
	stop := f.feed(func(int, int) int { return w.Nodes })
	f.sleep(2*fleetRollAge + 15*time.Second) // the table is created, and the committer learns its senders
	steps(f)
	stop()
	f.sleep(2 * fleetRollAge)
	f.expectRows(f.tables, time.Now())
	w.end(nil)
}

// awaitOwners waits until partitions have stopped moving. Raw's owner table takes one change at a time, so many nodes
// that start together need minutes if writes are slow.
func (f *fleet) awaitOwners() {
	for moving := true; moving; {
		moving = false
		for r := range f.countDuring(15 * time.Second).requests {
			moving = moving || r.op == "create" && strings.HasPrefix(r.key, "raw/many/owners/")
		}
		if time.Since(f.began) > patience {
			f.fail(stuck, "partitions keep moving")
		}
	}
	f.figure("%d changes of owner have ended within %v", len(f.store.list("raw/many/owners/")), time.Since(f.began).Round(time.Second))
}

func (f *fleet) ownsNone(m *machine) bool {
	var status struct {
		Streams []struct{ Partitions []struct{} }
	}
	return json.Unmarshal(f.query(m, "status"), &status) != nil || len(status.Streams) == 0 || len(status.Streams[0].Partitions) == 0
}

// countWhileFresh counts the trial's window, and checks that no record waits for longer than twice the roll age.
func (f *fleet) countWhileFresh() (counts tally, commits, conflicts float64) {
	const checks = 6
	f.store.counts.take()
	for range checks {
		f.sleep(f.Window / checks)
		f.expectRows(f.tables, time.Now().Add(-2*fleetRollAge))
	}
	counts = f.store.counts.take()
	commits, conflicts = float64(counts.commits[f.tables[0].Folder()]), float64(counts.conflicts)
	requests := 0
	for _, m := range f.nodes {
		requests += counts.count(m.name, "")
	}
	f.figure("%.2f commits per roll.age, %.3f conflicts per commit, %.1f requests per node and minute", commits*fleetRollAge.Minutes()/f.Window.Minutes(),
		conflicts/commits, float64(requests)/float64(len(f.nodes))/f.Window.Minutes())
	f.checkPollsOfFindings(counts)
	return counts, commits, conflicts
}

// checkPollsOfFindings checks that the nodes share one poll of the log of findings. Each also reads it once in ten minutes.
func (f *fleet) checkPollsOfFindings(counts tally) {
	const pollEvery, fallbackEvery = 30 * time.Second, 10 * time.Minute
	polls := 0
	for _, m := range f.nodes {
		polls += counts.count(m.name, "raw/many/_standing/")
	}
	f.figure("%d nodes make %.1f requests a minute for the log of findings", len(f.nodes), float64(polls)/f.Window.Minutes())
	if most := 1 + int(f.Window/pollEvery) + len(f.nodes)*(1+int(f.Window/fallbackEvery)); polls > most {
		f.fail(wasteful, "%d requests for the log of findings in %v, which is more than %d", polls, f.Window, most)
	}
}

// senders returns the nodes that have sent a request that matches.
func (f *fleet) senders(counts tally, matches func(request) bool) (nodes []*machine) {
	for _, m := range f.nodes {
		for r := range counts.requests {
			if r.process == m.name && strings.HasPrefix(r.key, f.tables[0].Folder()) && matches(r.request) {
				nodes = append(nodes, m)
				break
			}
		}
	}
	return nodes
}

func (r request) commits() bool {
	return r.op == catalogOp+"POST" || r.op == "create" && deltaCommit.MatchString(r.key)
}

func (r request) deletesRows() bool { return r.op == "delete" && strings.HasSuffix(r.key, ".parquet") }

func TestManyNodesShareOneCommit_Slow(t *testing.T) { runFleetTrials(t, appending) }

// checkAppenders counts the commits, and then kills the committer while it commits.
func checkAppenders(f *fleet) {
	const mostCommits, mostConflicts = 1.5, 0.05
	counts, commits, conflicts := f.countWhileFresh()
	if periods := float64(f.Window / fleetRollAge); commits > mostCommits*periods || conflicts > mostConflicts*commits {
		f.fail(wasteful, "%.0f commits and %.0f conflicts in %v", commits, conflicts, f.Window)
	}
	committers := f.senders(counts, request.commits)
	if discarding := f.senders(counts, request.deletesRows); len(committers) != 1 || len(discarding) > 0 {
		f.fail(wasteful, "%v commit, and %v discard files", committers, discarding)
	}

	held := committers[0].node.holdRequests(request.commits)
	f.await("the committer to commit", held.caught.Load)
	killed := committers[0].node
	f.kill(committers[0])
	killed.release()
	f.store.counts.take()
	f.expectRecoverToName(committers[0])
	f.sleep(30 * time.Second)
	counts = f.store.counts.take()
	f.figure("after the committer was killed: %d commits and %d conflicts in 30 s", counts.commits[f.tables[0].Folder()], counts.conflicts)
	if counts.commits[f.tables[0].Folder()] == 0 {
		f.fail(stuck, "no node has committed since the committer was killed")
	}
	f.sleep(fleetRollAge) // its partition moves
}

// expectRecoverToName checks that the backlog is not presented as complete while a node is dead.
func (f *fleet) expectRecoverToName(dead *machine) {
	asked := f.nodes[slices.IndexFunc(f.nodes, func(m *machine) bool { return m != dead })]
	c := f.launch(asked, nil, "recover")
	c.wait()
	if c.code != 0 || !strings.Contains(c.output, "the backlog of node "+dead.name+" is not included") {
		f.fail(falseAlarm, "recover has exited with %d, and does not name %v", c.code, dead)
	}
}

func TestManyNodesTakeTurnsWithAReplica_Slow(t *testing.T) { runFleetTrials(t, replicating) }

func checkReplicaWriters(f *fleet) {
	const mostConflicts = 0.1
	counts, commits, conflicts := f.countWhileFresh()
	if conflicts > mostConflicts*commits {
		f.fail(wasteful, "%.0f commits and %.0f conflicts in %v", commits, conflicts, f.Window)
	}
	// A commit that has lost may discard files too.
	discarding := f.senders(counts, request.deletesRows)
	f.figure("%d nodes have discarded files", len(discarding))
	if float64(len(discarding)) > conflicts {
		f.fail(wasteful, "%v discard files, after %.0f conflicts", discarding, conflicts)
	}
}
