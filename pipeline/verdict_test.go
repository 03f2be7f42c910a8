package pipeline

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

// TestVerdictSummarizesTheStream: a sentence says how a stream is. What waits in raw does not read like a loss, and
// when a backlog is done is told, as far as it is known.
func TestVerdictSummarizesTheStream(t *testing.T) {
	sec := func(s float64) *float64 { return &s }
	one := []PartitionStatus{{}}
	f := func(st Status, level, text string) {
		t.Helper()
		if got := st.verdict(); got != (Verdict{level, text}) {
			t.Errorf("%+v:\n%+v, want\n%s %s", st, got, level, text)
		}
	}
	lake := func(state string, behind Count, done *float64) []SinkStatus {
		return []SinkStatus{{Name: "db", State: "live"}, {Name: "lake", State: state, Behind: behind, Rate: 4500.4, Done: done}}
	}
	f(Status{State: "starting"}, work, "starting: no partition is assigned yet")
	f(Status{State: "stopped"}, warn, "stopped")
	f(Status{State: "stopped", Reason: "a bug"}, warn, "stopped: a bug")
	f(Status{State: "waiting", Reason: "no broker", For: sec(35.2)}, warn, "no broker (for 35s)")
	f(Status{State: "blocked", Reason: "retention took records", For: sec(7300), Sinks: lake("blocked", 0, nil)}, bad, "retention took records (for 2h2m); also failing: sink lake")
	f(Status{State: "running", Partitions: one, Sinks: []SinkStatus{{Name: "db", State: "blocked", LastError: "no table", For: sec(0.1), Behind: Unknown}}}, bad, "sink db blocked: no table")
	f(Status{State: "starting", Sinks: []SinkStatus{{Name: "db", State: "waiting", LastError: "refused", For: sec(70), Backoff: 2, Behind: 13331}}}, warn,
		"sink db unavailable; retrying: refused (for 1m10s); 13,331 records pending, safe in raw")
	f(Status{State: "running", Sinks: []SinkStatus{{Name: "lake", State: "waiting", LastError: "the table of topic a must follow its source", For: sec(70)}}}, warn,
		"sink lake is waiting: the table of topic a must follow its source (for 1m10s)")
	f(Status{State: "paused", Reason: "the memory budget is full", Partitions: one}, warn, "reading paused until writes to raw complete: the memory budget is full")
	f(Status{State: "running", Partitions: one, Sinks: lake("behind", 1234567, sec(40))}, work, "sink lake is behind: 1,234,567 records pending, safe in raw; ETA 40s")
	f(Status{State: "running", Partitions: one, Sinks: lake("behind", 1, nil)}, warn, "sink lake is behind: 1 record pending, safe in raw; not catching up at 4,500 records/s")
	f(Status{State: "running", Sinks: lake("live", 0, nil)}, good, "idle: no partition is assigned to this node")
	f(Status{State: "running", Partitions: one, Behind: Unknown}, work, "running; source lag not known yet")
	f(Status{State: "running", Partitions: one}, good, "caught up with the source")
	f(Status{State: "running", Partitions: one, Behind: 499, Rate: 100}, good, "keeping up with the source at 100 records/s")
	f(Status{State: "running", Partitions: one, Behind: 501, Rate: 100}, warn, "raw is 501 records behind the source; not catching up at 100 records/s")
	f(Status{State: "running", Partitions: one, Behind: 501}, warn, "raw is 501 records behind the source")
	f(Status{State: "running", Partitions: one, Behind: 501, Rate: 100, Done: sec(61)}, work, "raw is 501 records behind the source; ETA 1m1s")
}

// The worst reason is shown, and of equal ones the first.
func TestStatusShowsTheWorstReason(t *testing.T) {
	now := time.Now()
	var st Status
	f := func(state, reason string, ago time.Duration, want string) {
		t.Helper()
		st.hinder(cause{state: state, reason: reason, since: now.Add(-ago)}, now)
		if got := st.State + ": " + lasting(st.Reason, st.For); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	f("waiting", "no broker", time.Minute, "waiting: no broker (for 1m)")
	f("waiting", "no topic", time.Hour, "waiting: no broker (for 1m)")
	f("blocked", "diverged", 2*time.Second, "blocked: diverged (for 2s)")
	f("waiting", "no topic", time.Hour, "blocked: diverged (for 2s)")
	f("stopped", "a bug", 0, "stopped: a bug")
}

func TestPeriodicLogLineHasTheFigures(t *testing.T) {
	f := func(v Verdict, want string) {
		t.Helper()
		var log strings.Builder
		was, now := Status{stored: 100}, Status{stored: 1100, Behind: 3, Sinks: []SinkStatus{{Name: "db", State: "waiting", Behind: 1000}, {Name: "lake", State: "live", Behind: Unknown}}}
		slog.New(slog.NewTextHandler(&log, nil)).Log(t.Context(), v.severity(), v.Text, now.since(was.stored)...)
		if _, line, _ := strings.Cut(log.String(), " "); line != want+" stored=1000 behind=3 sink_db=\"waiting, 1000 behind\" sink_lake=\"live, ? behind\"\n" {
			t.Errorf("%s, want %s", line, want)
		}
	}
	f(Verdict{good, "fine"}, "level=INFO msg=fine")
	f(Verdict{warn, "away"}, "level=WARN msg=away")
}

func TestVerdictNamesAllFailingSinks(t *testing.T) {
	st := Status{State: "running", Sinks: []SinkStatus{
		{Name: "db", State: "blocked", LastError: "no table"},
		{Name: "lake", State: "waiting", Backoff: 1},
		{Name: "rebuilt", State: "waiting"},
	}}
	if got, want := st.verdict().Text, "sink db blocked: no table; also failing: sink lake"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	st.State, st.Reason = "blocked", "no topic"
	if got, want := st.verdict().Text, "no topic; also failing: sink db, sink lake"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStreamIsBusyDuringAnApply(t *testing.T) {
	st := Status{State: "running", Partitions: []PartitionStatus{{}}, Sinks: []SinkStatus{{Name: "db", State: "live"}}}
	before := st.verdict()
	st.Apply = "an apply is running"
	if during := st.verdict(); before.Level != good || during.Level != work {
		t.Errorf("the verdict is %+v before an apply, and %+v during it", before, during)
	}
}

func TestClusterWarnsOfAStalledApply(t *testing.T) {
	idle := Status{State: "running"}
	stalled := Status{State: "running", Apply: "an apply has stopped", ApplyStalled: true}
	merged := new(Merger).Merge(time.Now(), []NodeStatus{{Status: idle}, {Status: stalled}, {Status: idle}}, true)
	if merged.Verdict.Level != warn {
		t.Errorf("the verdict is %+v", merged.Verdict)
	}
}
