package cluster

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
)

func TestCheckRaise(t *testing.T) {
	nodes := []membership.Node{{ID: "n1~a", Name: "n1", Contact: true}, {ID: "n2~a", Name: "n2", Contact: true}}
	f := func(active, wanted int, supported map[string]int, want string) {
		t.Helper()
		err := checkRaise(active, wanted, nodes, supported)
		if want == "" && err != nil || want != "" && (!errors.Is(err, ErrUnsafe) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%d to %d with %v: got %v, want %q", active, wanted, supported, err, want)
		}
	}
	all := map[string]int{"n1~a": 1, "n2~a": 1}
	f(0, 1, all, "")
	f(1, 1, nil, "")
	f(1, 0, all, "cannot be lowered")
	f(1, 2, all, "not supported by n1 (level 1), n2 (level 1)")
	f(0, 1, map[string]int{"n1~a": 1, "n2~a": 0}, "not supported by n2 (level 0)")
	f(0, 1, map[string]int{"n1~a": 1}, "level of n2 is unknown")
	nodes[1].Contact = false
	f(0, 1, all, "level of n2 is unknown")
}

// simulated checks in with a leader as a worker would, and returns the answer and its size in bytes.
func simulated(l *lab, leader *Node, c checkIn) (answer, int) {
	l.t.Helper()
	a, err := leader.handleCheckIn(l.ctx, rpc.Peer{Name: c.Name}, c)
	if err != nil || !a.Leading {
		l.t.Fatalf("check-in of %s: leading %v, %v", c.Name, a.Leading, err)
	}
	body, err := json.Marshal(a)
	if err != nil {
		l.t.Fatal(err)
	}
	return a, len(body)
}

func worker(number, level int) checkIn {
	name := "w" + strconv.Itoa(number)
	return checkIn{CheckIn: membership.CheckIn{Process: members.Process{ID: name + "~a", Name: name, Ordinal: -1, Addr: name + ":7481", Nonce: 1}}, Mode: "both", Level: level}
}

// knowsLevels reports whether the node leads, and has answered its own check-in since.
func (p *proc) knowsLevels() bool {
	s := p.n.Status()
	return s.State == "ok" && s.FeatureLevel != nil && len(s.Members) > 0 && s.Members[0].Level != nil
}

func TestLeaderRefusesAnOutdatedNode(t *testing.T) {
	bubble(t, func(l *lab) {
		p := l.run("n1", alone)
		l.until(5*time.Second, "a leader", p.knowsLevels)
		if s := p.n.Status(); *s.FeatureLevel != fsm.HighestLevel() || *s.Members[0].Level != fsm.HighestLevel() {
			t.Fatalf("a new cluster has level %d, its member %d", *s.FeatureLevel, *s.Members[0].Level)
		}
		old := worker(1, 0)
		for range 3 {
			a, _ := simulated(l, p.n, old)
			if a.Role != membership.None || !strings.Contains(strings.Join(a.Alarms, ""), "upgrade twgd on w1") {
				t.Fatalf("role %v, alarms %q", a.Role, a.Alarms)
			}
			time.Sleep(time.Second)
		}
		if len(p.n.Members()) != 1 || !p.alarmed("w1 supports feature level 0") {
			t.Errorf("members %v, alarms %q", p.n.Members(), p.n.Status().Alarms)
		}
		old.Intent = members.Terminating
		if a, _ := simulated(l, p.n, old); a.Granted != (members.Mark{Intent: members.Terminating, Nonce: old.Nonce}) {
			t.Errorf("it may not stop: %+v", a.Granted)
		}
		l.until(time.Minute, "the alarm ends", func() bool { return len(p.n.Status().Alarms) == 0 })
	})
}

func TestReplicaHaltsAtAnUnsupportedLevel(t *testing.T) {
	bubble(t, func(l *lab) {
		p := l.run("n1", alone)
		l.until(5*time.Second, "a leader", p.knowsLevels)
		next := strconv.Itoa(fsm.HighestLevel() + 1)
		if err := p.n.Tune(l.ctx, settings.FeatureLevel, next); !errors.Is(err, ErrUnsafe) {
			t.Fatalf("tuning an unsupported level: %v", err)
		}
		if err := p.n.leads().set(l.ctx, settings.FeatureLevel, next); err != nil { // as a later release would
			t.Fatal(err)
		}
		for round := range 2 {
			if round > 0 { // a restart replays the log
				p = l.run("n1", alone)
			}
			l.until(5*time.Second, "an alarm", func() bool { return p.alarmed("requires a later version", "upgrade twgd") })
			if p.write(time.Second) == nil {
				t.Error("a halted replica granted a lease")
			}
			began := time.Now()
			p.term()
			if took := time.Since(began); took > answerFor+time.Second {
				t.Errorf("stopping without Raft took %v", took)
			}
		}
	})
}
