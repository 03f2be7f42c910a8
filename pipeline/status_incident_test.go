package pipeline

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/sinks"
)

func TestVerdictSaysWhichNodesHaveTheProblem(t *testing.T) {
	for failing, want := range map[string]string{"c": "c", "db": "b and d", "bcd": "3 of 4 nodes, including b", "abcd": "all 4 nodes"} {
		var all []NodeStatus
		for _, name := range []string{"d", "c", "b", "a"} {
			n := NodeStatus{Node: name, Status: Status{State: "running"}}
			if strings.Contains(failing, name) {
				n.Status = Status{State: "blocked", Reason: "create logs/" + name, Summary: "access denied"}
			}
			all = append(all, n)
		}
		st := new(Merger).Merge(time.Now(), all, true)
		if st.Verdict.Text != want+": access denied" || !strings.Contains(st.Reason, "create logs/") {
			t.Errorf("%s fail: the verdict is %q, and the reason %q", failing, st.Verdict.Text, st.Reason)
		}
	}
}

func TestVerdictWarnsWhileRecordsAreRejected(t *testing.T) {
	var recent rejectlog.Recent
	began := time.Now()
	misfit := sinks.Reject{Reason: sinks.ReasonContract, Detail: "qty is text"}
	recent.Add("db", []sinks.Reject{misfit, misfit, {Reason: sinks.ReasonDecode, Detail: "truncated"}}, began)
	check := func(after time.Duration, open Count, level, text string) {
		t.Helper()
		st := Status{State: "running", Quarantine: QuarantineStatus{Records: open}, Sinks: []SinkStatus{{Name: "db", Rejecting: (*Rejecting)(recent.Of("db", began.Add(after)))}}}
		if v := st.verdict(); v.Level != level || !strings.HasPrefix(v.Text, text) {
			t.Errorf("after %v: got %v, want %s %q", after, v, level, text)
		}
	}
	check(time.Minute, 3, warn, "sink db has rejected 3 records recently (qty is text); see `twgd quarantine causes`")
	check(time.Minute, 0, good, "idle")
	check(6*time.Minute, 3, good, "idle")
	recent.Add("db", []sinks.Reject{misfit}, began.Add(time.Hour))
	check(time.Hour, 4, warn, "sink db has rejected 1 record recently")
}

func TestVerdictCountsTheFailingTablesOfTheWholeCluster(t *testing.T) {
	node := func(name, summary string, failing ...int) NodeStatus {
		k := SinkStatus{Name: "lake", State: "live", Tables: &SinkTables{}}
		for i := range 6 {
			k.Tables.Listed = append(k.Tables.Listed, SinkTable{Name: fmt.Sprint("t", i), State: "live"})
		}
		for _, i := range failing {
			k.Tables.Listed[i].State = "waiting"
			k.State, k.Backoff, k.Summary, k.LastError = "waiting", 1, summary, fmt.Sprintf("read t%d: timeout", i)
		}
		return NodeStatus{Node: name, Status: Status{State: "running", Sinks: []SinkStatus{k}}}
	}
	f := func(want string, all ...NodeStatus) {
		t.Helper()
		got := new(Merger).Merge(time.Now(), all, true).Verdict
		if got != (Verdict{warn, "sink lake unavailable; retrying: " + want}) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	f("5 of 6 tables failing: all 3 nodes: no answer", node("a", "no answer", 0, 1), node("b", "no answer", 1, 2), node("c", "no answer", 3, 4))
	f("3 of 6 tables failing: all 3 nodes: read t0: timeout", node("a", "", 0), node("b", "", 1), node("c", "", 2))
	f("1 of 6 tables failing (t2): b: no answer", node("a", ""), node("b", "no answer", 2), node("c", ""))
}

func TestRecordsThatWaitForTheFlushAreNoWarning(t *testing.T) {
	f := func(flushAge, waited time.Duration, read Count, want Verdict) {
		t.Helper()
		var seen lags
		var st Status
		began := time.Now()
		for _, now := range []time.Time{began, began.Add(waited)} {
			st = Status{State: "running", Behind: 23, Rate: 4, flushAge: flushAge, Partitions: []PartitionStatus{{RawNext: 100, Position: 100 + read, End: 123, Lag: 23}}}
			seen.add(&st, now)
		}
		merged := new(Merger).Merge(time.Now(), []NodeStatus{{Status: st}}, true)
		if st.verdict() != want || merged.Verdict != want {
			t.Errorf("after %v of %v with %d read: got %v and %v, want %v", waited, flushAge, read, st.verdict(), merged.Verdict, want)
		}
	}
	keepsUp := Verdict{good, "keeping up with the source at 4 records/s"}
	late := Verdict{warn, "raw is 23 records behind the source; not catching up at 4 records/s"}
	f(5*time.Second, 5*time.Second, 23, keepsUp)
	f(time.Minute, time.Minute, 23, keepsUp)
	f(5*time.Second, time.Minute, 23, late)
	f(time.Minute, time.Second, 0, late)
}

func TestVerdictNamesTheFailedNodesOfUnreadPartitions(t *testing.T) {
	for absent, want := range map[string]string{"b": "node b is", "b c": "nodes b, c are", "b c d e f": "nodes b, c, d and 2 more are"} {
		st := Status{State: "running", absent: absentOwners{unreachable: strings.Fields(absent)}, Unread: []UnreadPartition{{For: new(20.0)}, {Number: 1}}}
		want += " unreachable, so 2 partitions are not read (for 20s); restart the failed nodes, or wait until other nodes take over"
		if got := st.verdict(); got != (Verdict{warn, want}) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
