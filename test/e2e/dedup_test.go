//go:build e2e

package e2e

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// repeats is what the producers of these cases do: one record of twenty a second time, to another
// partition, within a second.
var repeats = harness.Retries{Every: 20, Within: time.Second}

// twinned is a bed whose node is a cluster of one, with a table, a lake, and dedup.
type twinned struct {
	*bed
	dsn, lake string
}

func layTwinned(t *testing.T, partitions int32, d harness.Dedup, shape func(*harness.Stream)) *twinned {
	t.Helper()
	w := &twinned{dsn: suite.Database(t), lake: "file://" + harness.Dir(t)}
	w.bed = lay(t, partitions, func(s *harness.Stream) {
		s.Sinks = []harness.Sink{harness.ToPostgres("db", w.dsn), harness.ToParquet("lake", w.lake)}
		s.Deduplicate(d)
		if shape != nil {
			shape(s)
		}
	})
	w.node.Alone()
	return w
}

// begin starts the node, and waits until it reads and claims are answered.
func (w *twinned) begin() {
	w.Helper()
	w.node.Start()
	w.ready()
	w.node.Led(patience)
}

// unscreened is how many records passed unchecked. There are none unless the node loses its Kafka session.
func (w *twinned) unscreened() int64 {
	w.Helper()
	n := w.node.Unscreened()
	if n > 0 {
		w.Logf("%d records passed unchecked", n)
	}
	return n
}

// truth is what was sent, by whole values.
func (w *twinned) truth() *harness.Contents {
	w.Helper()
	return suite.Contents(w.topic, w.Acked(), nil)
}

// hold compares the sinks with what was produced. Each sink must have every content, every record
// that it lacks must be in the duplicate log, and it may have at most as many duplicates as records
// passed unchecked. It returns the ids in the table.
func (w *twinned) hold(c *harness.Contents, unscreened int64) []string {
	w.Helper()
	harness.SameRecords(w, "raw", w.records(), w.Acked())
	named := suite.Dropped(w, w.raw, "s", false)
	rows := harness.TableRows(w, w.dsn, "orders")
	for where, rows := range map[string][]harness.Held{"the table": rows, "the lake": suite.LakeRows(w, w.lake, "s")} {
		suite.SameValues(w, where, w.topic, w.Acked(), rows)
		extra := c.Present(w, where, rows)
		c.LeftOut(w, where, rows, named, false)
		if extra > unscreened || extra != c.Duplicates-int64(len(named)) {
			w.Errorf("%s has %d duplicates of %d, %d are named as dropped, and %d records passed unscreened", where, extra, c.Duplicates, len(named), unscreened)
		}
	}
	return harness.HeldIDs(rows)
}

// audited runs an audit, which must find nothing, and returns how many records are left out as
// duplicates, by sink.
func (w *twinned) audited(args ...string) map[string]int64 {
	w.Helper()
	code, r := w.node.Audit(args...)
	if code != 0 {
		w.Errorf("audit %q exits with code %d: %v", args, code, r.Findings)
	}
	return r.LeftOut("duplicate")
}

// drops waits until the status says that so many records were dropped.
func (w *twinned) drops(n int64) {
	w.Helper()
	w.node.WaitUntil(fmt.Sprintf("%d dropped records", n), patience, func(s harness.StreamStatus) bool {
		return s.Drops["duplicate"] == n
	})
}

// TestDedupMeasureCounts_Long: what is sent twice is counted, and nothing is dropped.
func TestDedupMeasureCounts_Long(t *testing.T) {
	t.Parallel()
	w := layTwinned(t, 4, harness.Dedup{Mode: "measure", Window: "1m"}, nil)
	w.begin()
	w.SendRetrying(10_000, 4000, repeats)
	w.complete(w.Count())
	c := w.truth()
	unscreened := w.unscreened()
	counted, checked := int64(w.metric("twg_dedup_duplicates_total")), int64(w.metric("twg_dedup_checked_total"))
	t.Logf("%d records, %d of them second copies, %d counted", c.Records(), c.Duplicates, counted)
	if off := math.Abs(float64(counted - c.Duplicates)); off > float64(c.Duplicates)/100+float64(unscreened) || counted > c.Duplicates {
		t.Errorf("%d duplicates were counted, and %d are there", counted, c.Duplicates)
	}
	if checked+unscreened != c.Records() {
		t.Errorf("of %d records %d were checked, and %d were not", c.Records(), checked, unscreened)
	}
	if c.Duplicates*20 < c.Records()*9/10 {
		t.Errorf("%d of %d records were sent twice: too few to say anything", c.Duplicates, c.Records())
	}
	w.stop()
	ids := suite.IDs(w.topic, w.Acked())
	harness.SameRecords(t, "raw", w.records(), w.Acked())
	harness.SameIDs(t, "the table", harness.TableIDs(t, w.dsn, "orders"), ids)
	harness.SameIDs(t, "the lake", suite.LakeIDs(t, w.lake, "s"), ids)
	if named := suite.Dropped(t, w.raw, "s", false); len(named) > 0 {
		t.Errorf("measuring names %d records as dropped", len(named))
	}
}

// TestDedupMeasureWithoutACluster_Long: without a cluster, all records pass and are counted as
// unchecked.
func TestDedupMeasureWithoutACluster_Long(t *testing.T) {
	t.Parallel()
	w := layTwinned(t, 2, harness.Dedup{Mode: "measure"}, nil)
	w.node.Cluster = nil
	w.node.Start()
	w.SendRetrying(200, 2000, repeats)
	w.complete(w.Count())
	if n := int64(w.node.Metric("twg_dedup_unchecked_total", `reason="size_0"`)); n != w.Count() || w.metric("twg_dedup_checked_total") != 0 {
		t.Errorf("%d of %d records count as passed because nobody remembers", n, w.Count())
	}
	w.stop()
	harness.SameIDs(t, "the table", harness.TableIDs(t, w.dsn, "orders"), suite.IDs(w.topic, w.Acked()))
}

// TestDedupDropLeavesEachContentOnce_Long: raw has all, the sinks have each content once, and a sink
// that comes later leaves out the same ones.
func TestDedupDropLeavesEachContentOnce_Long(t *testing.T) {
	t.Parallel()
	w := layTwinned(t, 4, harness.Dedup{Mode: "drop", Window: "1m"}, nil)
	w.begin()
	w.SendRetrying(10_000, 4000, repeats)
	w.complete(w.Count())
	c := w.truth()
	unscreened, counted := w.unscreened(), int64(w.metric("twg_dedup_duplicates_total"))
	w.drops(counted)
	if n := int64(w.node.Metric("twg_drops_total", `reason="duplicate"`)); n != counted {
		t.Errorf("twg_drops_total says %d, and %d duplicates were found", n, counted)
	}
	w.stop()
	first := w.hold(c, unscreened)
	if named := c.Records() - int64(len(first)); named != counted {
		t.Errorf("%d records are left out, and %d duplicates were counted", named, counted)
	}
	for _, args := range [][]string{nil, {"--rows"}} {
		if got := w.audited(args...); got["db"] != counted || got["lake"] != counted {
			t.Errorf("audit %q says that %v are left out, want %d each", args, got, counted)
		}
	}

	late, dsn := "file://"+harness.Dir(t), suite.Database(t)
	s := &w.node.Streams[0]
	s.Sinks = append(s.Sinks, harness.ToPostgres("late", dsn), harness.ToParquet("latelake", late))
	w.begin()
	w.complete(w.Count())
	w.drops(counted)
	w.stop()
	harness.SameIDs(t, "the table that came later", harness.TableIDs(t, dsn, "orders"), first)
	harness.SameIDs(t, "the lake that came later", suite.LakeIDs(t, late, "s"), first)
	if got := w.audited("--rows"); got["late"] != counted || got["latelake"] != counted {
		t.Errorf("audit says that %v are left out, want %d each", got, counted)
	}
}

// TestDedupRecoveryDropsTheSame_Long: what a sink did not take while it was away, and what did not fit into
// its lane's queue, is read from raw without the records that the others were offered without.
func TestDedupRecoveryDropsTheSame_Long(t *testing.T) {
	t.Parallel()
	faults, err := servers.NewTCPFaults(suite.Postgres.Addr())
	harness.Must(t, err)
	defer faults.Close()
	w := layTwinned(t, 3, harness.Dedup{Mode: "drop", Window: "5m"}, nil)
	through, err := servers.Via(w.dsn, faults.Addr())
	harness.Must(t, err)
	db := &w.node.Streams[0].Sinks[0]
	db.Postgres.DSN, db.Deadline, db.Queue = through, "3s", "1MiB"
	w.begin()
	w.SendRetrying(600, 1000, repeats)
	w.complete(w.Count())
	harness.Must(t, faults.Set(servers.TCPRefuse))
	o := w.observe("db")
	w.SendRetrying(6000, 2000, harness.Retries{Every: 10, Within: time.Second,
		Record: func(n int) harness.Record { // large ones, so that the queue overflows
			r := harness.Unique(10_000+n, 3)
			r.Value = append(r.Value[:len(r.Value)-2], strings.Repeat("y", 600)+`"}`...)
			return r
		}})
	w.stored(w.Count())
	w.node.WaitUntil("the lake to have all", patience, func(s harness.StreamStatus) bool {
		return s.Sink("lake").Covers(w.Count())
	})
	harness.Must(t, faults.Set(servers.TCPPass))
	w.complete(w.Count())
	o.stop()
	if o.gap == 0 {
		t.Error("the sink was never behind")
	}
	unscreened := w.unscreened()
	w.stop()
	c := w.truth()
	ids := w.hold(c, unscreened)
	harness.SameIDs(t, "the lake, beside the table", suite.LakeIDs(t, w.lake, "s"), ids)
	w.audited("--rows")
}
