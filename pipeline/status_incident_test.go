package pipeline

import (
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
