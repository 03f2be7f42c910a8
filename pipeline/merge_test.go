package pipeline

import (
	"encoding/json"
	"testing"
	"time"
)

func TestMerge(t *testing.T) {
	sec := func(s float64) *float64 { return &s }
	part := func(topic string, n int32, lag Count) PartitionStatus {
		return PartitionStatus{Topic: topic, Number: n, Lag: lag}
	}
	topics := map[string]int{"t": 3}
	ok := func(node string, behind Count, parts ...PartitionStatus) NodeStatus {
		return NodeStatus{Node: node, Status: Status{Name: "s", State: "running", Topics: topics, Partitions: parts, Behind: behind, Rate: 100, Done: sec(0),
			Sinks: []SinkStatus{{Name: "db", State: "live", Covered: 5, Behind: 1, Delay: sec(1), Rate: 50, Done: sec(0)}}, Quarantine: QuarantineStatus{Records: 3}, Drops: map[string]int64{"duplicate": 2}}}
	}
	idle := NodeStatus{Node: "c", Status: Status{Name: "s", State: "starting", Topics: topics, Done: sec(0), Sinks: []SinkStatus{{Name: "db", State: "live", Delay: sec(0), Done: sec(0)}}}}
	recovers := NodeStatus{Node: "r", Recovers: true, Status: Status{Name: "s", State: "running", Partitions: []PartitionStatus{part("t", 0, Unknown), part("t", 1, Unknown), part("t", 2, Unknown)},
		Behind: Unknown, Sinks: []SinkStatus{{Name: "db", State: "behind", Covered: 5, Behind: 1000, Delay: sec(99), Rate: 30}}}}
	away := ok("b", 7, part("t", 2, 7))
	away.State, away.Reason, away.For = "waiting", "Kafka unreachable", sec(20)
	stuck := ok("b", 0, part("t", 2, 0))
	stuck.Sinks = []SinkStatus{{Name: "db", State: "blocked", Covered: 1, Behind: 9, Delay: sec(60), LastError: "no table", For: sec(50)}}
	both := []PartitionStatus{part("t", 0, 0), part("t", 1, 0)}

	f := func(what, verdict string, alone bool, all ...NodeStatus) Status {
		t.Helper()
		st := new(Merger).Merge(time.Now(), all, alone)
		if st.Verdict.Text != verdict {
			t.Errorf("%s: %s, want %s", what, st.Verdict.Text, verdict)
		}
		return st
	}
	st := f("two nodes, an idle one and one that recovers", "keeping up with the source at 200 records/s", false, recovers, idle, ok("a", 0, both...), ok("b", 7, part("t", 2, 7)))
	if got, err := json.Marshal(st.Sinks[0]); err != nil || string(got) != `{"name":"db","state":"live","covered":10,"behind_records":2,"behind_s":1,"rate":130,"done_s":0,"last_error":"","backoff_s":0}` {
		t.Errorf("the sink is %s, %v", got, err)
	}
	if st.Partitions[2].Node != "b" || st.Quarantine.Records != 3 || st.Drops["duplicate"] != 2 || st.State != "running" || st.Behind != 7 {
		t.Errorf("%+v", st)
	}
	f("one without a reader", "t/2 is not assigned to a reachable node", false, ok("a", 0, both...), idle)
	f("two without a reader", "2 partitions are not assigned to a reachable node, including t/1", false, ok("a", 0, both[:1]...), idle)
	f("nobody else is known", "keeping up with the source at 100 records/s", true, ok("a", 0, both...), idle)
	f("one node without Kafka", "b: Kafka unreachable (for 20s)", false, ok("a", 0, both...), away)
	f("a sink that one node cannot write", "sink db blocked: b: no table (for 50s); 10 records pending, safe in raw", false, ok("a", 0, both...), stuck)
	stuckLater := ok("a", 0, both...)
	stuckLater.Sinks = []SinkStatus{{Name: "db", State: "blocked", Behind: 1, LastError: "no access", For: sec(7)}}
	f("the oldest problem of a sink", "sink db blocked: b: no table (for 50s); 10 records pending, safe in raw", false, stuckLater, stuck)
	awayLater := ok("a", 0, both...)
	awayLater.State, awayLater.Reason, awayLater.For = "waiting", "Kafka unreachable", sec(2)
	f("the oldest problem of the stream", "a and b: Kafka unreachable (for 20s)", false, awayLater, away)
	if st := f("the only node that answers", "t/2 is not assigned to a reachable node", false, ok("a", 0, both...)); st.Partitions[0].Node != "a" {
		t.Errorf("the partition is read by %q", st.Partitions[0].Node)
	}
	f("a node alone", "Kafka unreachable (for 20s)", false, away)
	f("nobody has partitions yet", "starting: no partition is assigned yet", false, idle, idle)

	ends := ok("b", 0, part("t", 2, 0))
	ends.State = "stopped"
	f("one that is about to end", "keeping up with the source at 200 records/s", false, ok("a", 0, both...), ends)
	f("the first one is about to end", "keeping up with the source at 200 records/s", false, ends, ok("a", 0, both...))
	f("only nodes that recover", "no reachable node is reading the source", false, recovers)

	m, begin := new(Merger), time.Now()
	m.Merge(begin, []NodeStatus{idle}, false)
	if st := m.Merge(begin.Add(20*time.Second), []NodeStatus{idle}, false); st.Verdict.Text != "3 partitions are not assigned to a reachable node, including t/0 (for 20s)" {
		t.Errorf("whose only reader is gone: %s", st.Verdict.Text)
	}
	m = new(Merger)
	m.Merge(begin, []NodeStatus{ok("a", 0, both...)}, false)
	if st := m.Merge(begin.Add(20*time.Second), []NodeStatus{ok("a", 0, both...)}, false); st.Verdict.Text != "t/2 is not assigned to a reachable node (for 20s)" {
		t.Errorf("after 20 s: %s", st.Verdict.Text)
	}
	if st := m.Merge(begin.Add(30*time.Second), []NodeStatus{ok("a", 0, append(both, part("t", 2, 0))...)}, false); len(st.Unread) > 0 {
		t.Errorf("read again: %+v", st.Unread)
	}
}

func TestSinkIsBehindIfAReaderLacksIt(t *testing.T) {
	with := NodeStatus{Node: "a", Status: Status{State: "running", Partitions: []PartitionStatus{{Topic: "t"}}, Sinks: []SinkStatus{{Name: "db", State: "live"}}}}
	without := NodeStatus{Node: "b", Status: Status{State: "running"}}
	if st := new(Merger).Merge(time.Now(), []NodeStatus{with, without}, false); st.Sinks[0].State != "live" {
		t.Errorf("beside an idle node: %+v", st)
	}
	without.Partitions = []PartitionStatus{{Topic: "t", Number: 1}}
	st := new(Merger).Merge(time.Now(), []NodeStatus{with, without}, false)
	if k := st.Sinks[0]; k.State != "behind" || k.Behind != Unknown || st.Verdict.Level != warn {
		t.Errorf("beside a reader: %+v", st)
	}
}

func TestAnApplyThatOneNodeSeesIsShownForTheCluster(t *testing.T) {
	unaware := NodeStatus{Node: "a", Status: Status{State: "running"}}
	aware := NodeStatus{Node: "b", Status: Status{State: "running", Apply: "an apply is starting", Applying: true}}
	for _, nodes := range [][]NodeStatus{{unaware, aware}, {aware, unaware}} {
		st := new(Merger).Merge(time.Now(), nodes, false)
		if st.Apply != aware.Apply || !st.Applying || st.ApplyStalled {
			t.Errorf("with node %s first, the status is %+v", nodes[0].Node, st)
		}
	}
}
