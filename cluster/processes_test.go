package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestNodesLearnWhichProcessesRun_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		var seen atomic.Value
		seen.Store("")
		for i := range 6 {
			l.run(fmt.Sprint("n", i+1))
		}
		l.run("n7", func(o *Options) {
			o.Observe = func(list []ProcessStatus) {
				var b strings.Builder
				for _, p := range list {
					fmt.Fprintf(&b, "%s~%s %s;", p.Node, p.Instance, p.State)
				}
				seen.Store(b.String())
			}
		})
		sees := func(text string) func() bool {
			return func() bool { return strings.Contains(seen.Load().(string), text) }
		}
		l.until(time.Minute, "all run", func() bool {
			return strings.Count(seen.Load().(string), "running") == 7 && l.procs["n7"].state() == "ok"
		})

		l.procs["n6"].kill()
		l.until(6*time.Second, "a killed worker is silent", sees("n6~6 silent"))

		p := l.procs["n5"]
		p.stop()
		l.until(5*time.Second, "the release", p.n.stopped)
		time.Sleep(10 * time.Second)
		if !sees("n5~5 running")() {
			t.Errorf("a node whose streams still run: %s", seen.Load())
		}
		close(p.drained)
		p.gone(time.Second)
		l.until(1100*time.Millisecond, "the exit", sees("n5~5 exited"))

		p = l.leader()
		p.kill()
		l.until(10*time.Second, "a killed leader is silent", sees(p.name+"~ silent"))
		l.run(p.name)
		l.until(5*time.Second, "the return", sees(p.name+"~8 running"))
	})
}

// Without its digest, a node that drains would count as one of another release.
func TestANodeKeepsItsDigestWhileItsStreamsDrain(t *testing.T) {
	bubble(t, func(l *lab) {
		var digestOfN4 atomic.Value
		digestOfN4.Store("")
		observe := func(o *Options) {
			o.Observe = func(list []ProcessStatus) {
				for _, p := range list {
					if p.Node == "n4" && p.State == ProcessRunning {
						digestOfN4.Store(p.Digest)
					}
				}
			}
		}
		l.run("n1", observe)
		l.run("n2")
		l.run("n3")
		draining := l.run("n4", func(o *Options) { o.Digest = func() string { return "files" } })
		l.until(time.Minute, "the digest arrives", func() bool { return digestOfN4.Load() == "files" })

		draining.stop()
		l.until(time.Minute, "the release", draining.n.stopped)
		time.Sleep(10 * time.Second)
		if got := digestOfN4.Load(); got != "files" {
			t.Errorf("while its streams drain, n4 has the digest %q", got)
		}
		close(draining.drained)
	})
}

func TestANodeThatDrainsReportsNoFaultOfAHealthyCluster(t *testing.T) {
	bubble(t, func(l *lab) {
		l.sevenNodes()
		for _, name := range []string{"n7", "n5", "n2"} { // a node without a role, a standby and a voter
			draining := l.procs[name]
			draining.stop()
			l.until(time.Minute, "the release", draining.n.stopped)
			if state := draining.n.Status().State; state != "stopping" {
				t.Errorf("just after its release, %s reports the state %q", name, state)
			}
			time.Sleep(10 * time.Second)
			s := draining.n.Status()
			if s.State != "stopping" || s.Mend != "" || !strings.Contains(s.Waiting, "ask another node") {
				t.Errorf("%s reports the state %q, the remedy %q and the wait %q", name, s.State, s.Mend, s.Waiting)
			}
			if slices.ContainsFunc(s.Members, func(m MemberStatus) bool { return m.State == "failed" }) {
				t.Errorf("%s reports a failed member: %+v", name, s.Members)
			}
			close(draining.drained)
			draining.gone(time.Second)
		}
	})
}

func TestANodeIsShownAsTerminatingUntilItsStreamsHaveDrained(t *testing.T) {
	bubble(t, func(l *lab) {
		l.sevenNodes()
		observer := l.procs["n1"]
		for _, node := range []struct{ name, afterwards string }{{"n7", ""}, {"n6", ""}, {"n2", "left"}} { // the nodes without a role, and a voter
			draining := l.procs[node.name]
			draining.stop()
			l.until(time.Minute, "the release", draining.n.stopped)
			time.Sleep(10 * time.Second)
			if state := observer.shownAs(node.name); state != "terminating" {
				t.Errorf("while its streams drain, %s is %q", node.name, state)
			}
			if slices.ContainsFunc(observer.n.Ask(l.ctx, "any"), func(r Reply) bool { return r.Node == node.name }) {
				t.Errorf("%s is still asked, so commands would wait for it", node.name)
			}
			close(draining.drained)
			draining.gone(time.Second)
			l.until(2*time.Second, "the exit is shown", func() bool { return observer.shownAs(node.name) == node.afterwards })
		}
	})
}

// sevenNodes runs a cluster in which n6 and n7 have no role.
func (l *lab) sevenNodes() {
	l.threeAndStandbys()
	l.run("n6")
	l.run("n7")
	l.until(time.Minute, "n7 knows all members", func() bool { return len(l.procs["n7"].n.Members()) == 7 })
	time.Sleep(3 * time.Second)
}

// shownAs returns the states of all entries of a node in the status.
func (p *proc) shownAs(name string) (states string) {
	for _, m := range p.n.Status().Members {
		if m.ID == name {
			states += m.State
		}
	}
	return states
}

func TestAKilledWorkerIsShownAsFailedUntilItIsRemoved(t *testing.T) {
	bubble(t, func(l *lab) {
		l.sevenNodes()
		observer := l.procs["n2"]
		l.procs["n6"].kill()
		l.procs["n7"].kill()
		l.until(6*time.Second, "both are failed", func() bool { return observer.shownAs("n6") == "failed" && observer.shownAs("n7") == "failed" })
		if replies := observer.n.Ask(l.ctx, "any"); len(replies) != 5 {
			t.Errorf("%d nodes are asked", len(replies))
		}
		if err := observer.n.Leave(l.ctx, LeaveOptions{Node: "n7"}); err != nil {
			t.Fatal(err)
		}
		l.until(5*time.Second, "n7 is removed", func() bool { return observer.shownAs("n7") == "" })
		time.Sleep(10 * time.Second)
		if state := observer.shownAs("n6"); state != "failed" {
			t.Errorf("before replace_after, n6 is %q", state)
		}
	})
}

func TestAWorkerThatWasReplacedOrHasStoppedIsNotShownAsFailed(t *testing.T) {
	bubble(t, func(l *lab) {
		l.sevenNodes()
		observer := l.procs["n2"]
		l.procs["n7"].kill()
		l.wipe("n7")
		l.run("n7")
		time.Sleep(10 * time.Second)
		if states := observer.shownAs("n7"); states != "active" {
			t.Errorf("with a new disk, n7 is %q", states)
		}
		l.procs["n7"].term()
		time.Sleep(10 * time.Second)
		if states := observer.shownAs("n7"); states != "" {
			t.Errorf("after its stop, n7 is %q", states)
		}
	})
}

func TestAWorkerThatHasNeverHadARoleIsNotShownAsJoining(t *testing.T) {
	bubble(t, func(l *lab) {
		l.sevenNodes()
		if text := l.procs["n7"].n.Status().Waiting; !strings.HasPrefix(text, "not a voter: ") {
			t.Errorf("n7 says %q", text)
		}
	})
}
