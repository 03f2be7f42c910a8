package pipeline

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
)

func TestUninformedNodeDoesNotHideDamage(t *testing.T) {
	now := time.Now()
	node := func(name string, known ...Finding) NodeStatus {
		through := Completeness{Through: now}
		tables := joinTables([]SinkTable{{Name: "a", State: "live", Completeness: through}, {Name: "b", State: "live", Completeness: through}})
		k := SinkStatus{Name: "db", State: "live", Tables: tables, Completeness: through, Findings: known}
		k.withdrawDamaged()
		return NodeStatus{Node: name, Status: Status{Name: "s", State: "running", Sinks: []SinkStatus{k}}}
	}
	damage := Finding{Class: change.Damage, Sink: "db", Table: "b", Topic: "b", Text: "table b is damaged", Remedy: "repair it"}
	st := new(Merger).Merge(now, []NodeStatus{node("uninformed"), node("informed", damage)}, false)
	k := st.Sinks[0]
	if st.Verdict.Level != bad || !strings.HasPrefix(st.Verdict.Text, "table b is damaged; repair it; ") || !k.Through.IsZero() {
		t.Errorf("the verdict is %+v, and the sink is complete through %v", st.Verdict, k.Through)
	}
	if b, a := k.Tables.Listed[0], k.Tables.Listed[1]; b.Name != "b" || !b.Damaged || !b.Through.IsZero() || a.Damaged || !a.Through.Equal(now) {
		t.Errorf("the tables are %+v", k.Tables.Listed)
	}
}

func TestRestartedStreamReportsItsFindingsBeforeItIsOpen(t *testing.T) {
	cfg := &Config{Name: "s", Sinks: []SinkConfig{{Name: "db"}}}
	opt := Options{Log: slog.New(slog.DiscardHandler)}
	earlier, restarted := New(cfg, opt), New(cfg, opt)
	earlier.inherited = map[string][]Finding{"db": {{Class: change.Damage, Sink: "db", Text: "sink db is damaged", Remedy: "repair it"}}}
	restarted.Inherit(earlier)
	if v := restarted.Status().Verdict; v.Level != bad || !strings.HasPrefix(v.Text, "sink db is damaged; repair it; ") {
		t.Errorf("the verdict is %+v", v)
	}
}
