//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// TestOneNodeGrowsIntoThree_Long moves a node's history to a bucket while the command is killed again and
// again, and continues with a cluster. fastavro, DuckDB and Postgres read the results.
func TestOneNodeGrowsIntoThree_Long(t *testing.T) {
	t.Parallel()
	const person = "person-4711"
	w := layTwinned(t, 6, harness.Dedup{Mode: "drop", Window: "1m"}, func(s *harness.Stream) {
		s.Sinks[0].MaxRecord = "10KiB"
		s.Raw.Flush.Age = "10ms"
	})
	oldRaw, oldLake := w.raw, w.lake
	w.begin()
	w.SendRetrying(6000, 2000, repeats)
	erased := w.Send(
		harness.Record{Partition: 1, Key: []byte(person), Value: []byte("first")},
		harness.Record{Partition: 4, Key: []byte(person), Value: []byte(strings.Repeat("rejected by the table ", 1000))})
	w.complete(w.Count())
	if code, out := w.node.Ask("migrate"); code != 5 || !strings.Contains(out, "is running") {
		t.Fatalf("migrate beside the node exits with code %d: %s", code, out)
	}
	w.stop()
	dropped := suite.Dropped(t, oldRaw, "s", false)
	if len(dropped) == 0 {
		t.Fatal("the history has no duplicates")
	}

	grown, rejected := w.stream, harness.Dir(t)
	w.raw, w.lake = suite.Bucket(t, "raw"), suite.Bucket(t, "lake")
	grown.Raw = harness.Raw{To: w.raw, Flush: harness.Flush{Age: "200ms"}, Fold: "1s"}
	grown.Quarantine = map[string]any{"to": "file://" + rejected}
	late := suite.Database(t)
	grown.Sinks = []harness.Sink{w.stream.Sinks[0], harness.ToParquet("lake", w.lake), harness.ToPostgres("late", late)}
	nodes := []*harness.Node{w.node, suite.Node(t, "b", grown), suite.Node(t, "c", grown)}
	single := suite.Node(t, "a", w.stream).Alone() // has the old locations
	old := filepath.Join(harness.Dir(t), "old.yaml")
	harness.Must(t, os.Rename(w.node.Config(), old))
	w.node.Streams = []harness.Stream{grown}
	harness.Gather(t, nodes)
	w.node.Cluster["name"], nodes[1].Cluster["name"], nodes[2].Cluster["name"] = "alone", "alone", "alone"

	migrateWithKills(t, w.node, old)
	if code := single.Run(20 * time.Second); code != 5 || !strings.Contains(single.Log(), "moved this data") {
		t.Errorf("a node with the old locations exits with code %d", code)
	}
	isProbe := func(name string) bool { return strings.HasPrefix(name, "/_probe") } // a kill can leave one behind
	if left := slices.DeleteFunc(slices.Sorted(maps.Keys(harness.Digests(t, suite.Local(t, oldRaw)))), isProbe); !slices.Equal(left, []string{"/s/_layout", "/s/_migration", "/s/lock"}) {
		t.Errorf("the old raw has %q", left)
	}
	if left := harness.Digests(t, suite.Local(t, oldLake)); len(left) != 1 {
		t.Errorf("the old lake has %v", left)
	}
	harness.SameRecords(t, "the moved raw", w.records(), w.Acked())
	moved := suite.Dropped(t, w.raw, "s", false)
	for _, list := range [][]harness.Dropped{moved, dropped} {
		slices.SortFunc(list, func(a, b harness.Dropped) int { return strings.Compare(a.ID, b.ID) })
	}
	if !reflect.DeepEqual(moved, dropped) {
		t.Errorf("the moved duplicate log has %d entries, or other ones than the original's %d", len(moved), len(dropped))
	}
	if rows := harness.Quarantine(t, rejected, "s"); len(rows) != 1 {
		t.Errorf("the moved quarantine has %v", rows)
	}
	if code, out := w.node.Ask("validate", "--connect"); code != 0 {
		t.Errorf("validate exits with code %d: %s", code, out)
	}

	for _, n := range nodes {
		n.Start()
	}
	w.node.Led(time.Minute)
	if code, out := w.node.Ask("tune", "cluster.size=3"); code != 0 {
		t.Fatalf("tune exits with code %d: %s", code, out)
	}
	w.node.Full(time.Minute, 3)
	for i := range 600 {
		w.Send(harness.Record{Partition: int32(i % 6), Key: []byte("later"), Value: fmt.Appendf(nil, "later %d", i)})
	}
	awaitAll(t, nodes, w.Count())
	if code, out := nodes[1].Ask("forget", "--key", person, "--yes"); code != 0 {
		t.Errorf("forget exits with code %d: %s", code, out)
	}
	w.audited("--values")
	for _, n := range nodes {
		if code := n.Stop(); code != 0 {
			t.Errorf("node %s exits with code %d", n.ID, code)
		}
	}

	gone := suite.IDs(w.topic, erased)
	for _, d := range dropped {
		gone = append(gone, d.ID)
	}
	want := slices.DeleteFunc(suite.IDs(w.topic, w.Acked()), func(id string) bool { return slices.Contains(gone, id) })
	for where, rows := range map[string][]harness.Held{"the table": harness.TableRows(t, w.dsn, "orders"),
		"the new table": harness.TableRows(t, late, "orders"), "the lake": suite.LakeRows(t, w.lake, "s")} {
		harness.SameIDs(t, where, harness.HeldIDs(rows), want)
		suite.SameValues(t, where, w.topic, w.Acked(), rows)
	}
	if files := suite.FilesWithKey(t, w.raw, person); len(files) > 0 || len(harness.Quarantine(t, rejected, "s")) > 0 {
		t.Errorf("erased records are left in the quarantine or in %q", files)
	}
}

// migrateWithKills gives each attempt a little longer than the one before, until one finishes.
func migrateWithKills(t *testing.T, n *harness.Node, old string) {
	t.Helper()
	refusals := 0
	for kills, wait := 0, 20*time.Millisecond; ; kills, wait = kills+1, wait+rand.N(wait/3) {
		var out strings.Builder
		cmd := n.Command("migrate", "-c", n.Config(), "--from", old)
		cmd.Stdout, cmd.Stderr = &out, &out
		child, err := servers.Spawn(cmd, syscall.SIGKILL)
		harness.Must(t, err)
		if child.Wait(wait) {
			if t.Logf("%d kills, %d of them during the move", kills, refusals); child.Code() != 0 || refusals == 0 {
				t.Fatalf("migrate exits with code %d: %s", child.Code(), &out)
			}
			return
		}
		child.Signal(syscall.SIGKILL)
		child.Wait(time.Minute)
		if code, out := n.Ask("validate", "--connect"); strings.Contains(out, "migration is unfinished") {
			if refusals++; code != 1 || refusals == 1 && (n.Run(time.Minute) != 5 || !strings.Contains(n.Log(), "twgd migrate -c")) {
				t.Fatalf("an unfinished move is not refused with the command; validate exits with code %d: %s", code, out)
			}
		}
	}
}

// awaitAll waits until every node reads, and together they have n offsets in raw and in every sink.
func awaitAll(t *testing.T, nodes []*harness.Node, n int64) {
	t.Helper()
	harness.Await(t, "three nodes to write everything", 2*time.Minute, func() (seen string, ok bool) {
		stored := int64(0)
		for _, node := range nodes {
			st, err := node.Status()
			if seen += st.String(); err != nil || len(st.Streams[0].Partitions) == 0 || !st.Streams[0].Complete(st.Streams[0].Raw()) {
				return seen, false
			}
			stored += st.Streams[0].Raw()
		}
		return seen, stored == n
	})
}
