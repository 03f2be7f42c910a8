package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/fsm/settings"
)

func lowestResumes(o *Options) { o.ResumeWith = resumeLowest }
func recovers(o *Options)      { o.Mode, o.Ordinal = modeRecovery, -1 }

// scaleUp starts nodes with cluster.resume_with: lowest, and waits for these voters.
func (l *lab) scaleUp(voters string, names ...string) {
	l.t.Helper()
	for _, name := range names {
		l.run(name, lowestResumes)
	}
	l.awaitVoters(voters)
}

func (l *lab) awaitVoters(voters string) {
	l.t.Helper()
	l.until(3*time.Minute, "voters "+voters, func() bool { return l.all(voters) })
	l.writes()
}

// markState changes a setting. kept checks that all running nodes have it.
func (l *lab) markState() (kept func()) {
	l.t.Helper()
	if err := l.leader().n.Tune(l.ctx, settings.Share, "0.25"); err != nil {
		l.t.Fatal(err)
	}
	return func() {
		l.t.Helper()
		for _, p := range l.procs {
			l.until(5*time.Second, p.name+" has the earlier state", func() bool { return p.n.Settings()[settings.Share] == "0.25" })
		}
	}
}

func (l *lab) staysLeaderless() {
	l.t.Helper()
	for range 30 {
		time.Sleep(time.Second)
		if p := l.leader(); p != nil {
			l.t.Fatalf("%s leads", p.name)
		}
	}
}

func TestLowestNodeResumesAloneAfterAllStop_Slow(t *testing.T) {
	for _, c := range []struct {
		size  int
		order string
		pause time.Duration
	}{
		{3, "n1 n2 n3", 0}, {3, "n1 n2 n3", 2 * time.Second}, {3, "n2 n1 n3", 200 * time.Millisecond}, {3, "n3 n2 n1", time.Second},
		{1, "n1 n2 n3", time.Second}, {3, "n1 n2 n3 n4 n5", time.Second}, {5, "n1 n2 n3 n4 n5", 0}, {5, "n1 n5 n2 n4 n3", time.Second},
	} {
		t.Run(fmt.Sprint(c.size, " of ", c.order, " ", c.pause), func(t *testing.T) {
			bubble(t, func(l *lab) {
				l.size = c.size
				order := strings.Fields(c.order)
				names := slices.Sorted(slices.Values(order))
				voters := strings.Join(names[:c.size], " ")
				l.scaleUp(voters, names...)
				kept := l.markState()
				l.signal(c.pause, order...)
				l.scaleUp("n1", "n1")
				l.scaleUp(voters, names[1:]...)
				kept()
				if l.logged("handoff incomplete") || l.logged("no time left") {
					t.Error("a node ran out of time")
				}
			})
		})
	}
}

func TestLowestNodeKeepsItsVoteIfItStopsAlone(t *testing.T) {
	bubble(t, func(l *lab) {
		l.scaleUp("n1 n2 n3", names3...)
		for _, name := range []string{"n3", "n2", "n1"} {
			began := time.Now()
			l.procs[name].term()
			if took := time.Since(began); took > signalsWithin+3*time.Second || took >= signalsWithin != (name == "n1") {
				t.Errorf("%s stopped after %v", name, took)
			}
			l.scaleUp("n1 n2 n3", name)
			time.Sleep(2 * time.Second)
		}
		if l.logged("step=demote") {
			t.Error("a rolling restart changed the voters")
		}
		l.signal(time.Second, names3...) // another node leads by now
		l.scaleUp("n1", "n1")
	})
}

func TestShortGracePeriodLimitsTheWaitForOthers(t *testing.T) {
	bubble(t, func(l *lab) {
		p := l.run("n1", lowestResumes, func(o *Options) { o.Grace = 7 * time.Second })
		l.scaleUp("n1 n2 n3", "n2", "n3")
		p.term()
		if l.logged("handoff incomplete") || !l.logged("raise node.shutdown_grace") {
			t.Error("want a complete handoff and a warning")
		}
	})
}

func TestAnyMajorityResumesByDefault(t *testing.T) {
	bubble(t, func(l *lab) {
		l.three()
		l.signal(time.Second, "n3", "n2", "n1")
		l.run("n2")
		l.run("n3")
		l.awaitVoters("n1 n2 n3")
	})
}

func TestLostDiskOfTheLowestNodeNeedsARestoreAfterAllStop_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.scaleUp("n1 n2 n3", names3...)
		kept := l.markState()
		l.signal(time.Second, "n1", "n3", "n2") // n3 exits with three voters in its log
		l.run("n2")
		l.run("n3")
		l.staysLeaderless()
		l.wipe("n1")
		l.run("n1")
		l.staysLeaderless()
		for _, p := range l.procs {
			if mend := p.n.Status().Mend; !strings.Contains(mend, "stop n2 and run there: twgd restore -c FILE --from-disk --lost n1 ") {
				t.Errorf("%s advises %q", p.name, mend)
			}
		}
		l.procs["n2"].term()
		o := l.options("n2")
		o.Gossip = ""
		if _, err := RestoreFromDisk(l.ctx, o, []string{"n1"}); err != nil {
			t.Fatal(err)
		}
		l.scaleUp("n1 n2 n3", "n2")
		kept()
	})
}

func TestLowestNodeMakesTheFinalBackup(t *testing.T) {
	bubble(t, func(l *lab) {
		for _, name := range names3 {
			l.run(name, l.stored(), lowestResumes)
		}
		l.awaitVoters("n1 n2 n3")
		expect := l.change(l.procs["n2"], 0)
		l.signal(time.Second, names3...)
		l.wipe(names3...)
		l.runStored(names3...)
		expect()
	})
}

func TestRecoveryNodesComeAndGoWithoutARole(t *testing.T) {
	bubble(t, func(l *lab) {
		first := l.run("r1", recovers)
		l.scaleUp("n1 n2 n3", names3...)
		kept := l.markState()
		l.signal(0, names3...)
		first.term()
		for _, name := range []string{"r2", "r3"} { // as if a service's name resolved to the running pods
			l.run(name, recovers, func(o *Options) { o.Join = []string{"r2:7481", "r3:7481"} })
		}
		l.staysLeaderless()
		l.run("n1", func(o *Options) { o.Join = []string{"r2:7481", "r3:7481"} })
		time.Sleep(20 * time.Second)
		l.awaitVoters("n1")
		kept()
		if n := l.procs["r2"].n; !slices.Equal(n.Roles(), []string{"recovery"}) || n.Status().Waiting != "" || len(n.Ready()) > 0 {
			t.Errorf("roles %v, waiting for %q, not ready for %q", n.Roles(), n.Status().Waiting, n.Ready())
		}
		l.procs["r2"].kill()
		l.procs["r3"].kill()
		l.writes()
	})
}

func TestRecoveryNodesGiveUpEarlierVotes(t *testing.T) {
	bubble(t, func(l *lab) {
		l.three()
		kept := l.markState()
		l.killAll()
		l.run("n1", recovers)
		l.run("n2", recovers)
		l.until(time.Minute, "a recovery node leads", func() bool { return l.leader() != nil })
		l.scaleUp("n3", "n3")
		l.procs["n1"].kill()
		l.procs["n2"].kill()
		l.writes()
		kept()
	})
}

func TestRecoveryNodesPassTheOnlyVoteOnUntilAnotherNodeStarts(t *testing.T) {
	bubble(t, func(l *lab) {
		first := l.run("n3", recovers, func(o *Options) { o.Found = true })
		l.run("n2", recovers)
		l.awaitVoters("n3")
		kept := l.markState()
		first.term()
		l.awaitVoters("n2")
		l.scaleUp("n1", "n1")
		kept()
	})
}

func TestRecoveryNodeDoesNotKeepASecondClusterAlive(t *testing.T) {
	bubble(t, func(l *lab) {
		unlisted := func(o *Options) { o.Join = nil }
		l.run("n1", unlisted)
		l.scaleUp("n1 n2 n3", "n2", "n3")
		kept := l.markState()
		l.procs["n1"].kill()
		l.wipe("n1")
		l.net.Isolate("n2")
		l.net.Isolate("n3")
		l.run("n1", unlisted)
		p := l.run("r1", recovers)
		l.until(time.Minute, "r1 joins the second cluster", func() bool { return len(p.n.Members()) == 2 })
		l.net.Rejoin("n2")
		l.net.Rejoin("n3")
		l.awaitVoters("n1 n2 n3")
		kept()
	})
}

func TestLateAnswerDoesNotTieANewDiskToTheOldCluster(t *testing.T) {
	bubble(t, func(l *lab) {
		l.scaleUp("n1 n2 n3", names3...)
		old := l.procs["n3"].n.present()
		late, err := l.leader().n.leads().checkIn(l.ctx, old)
		if err != nil || !late.Leading {
			t.Fatalf("%+v, %v", late, err)
		}
		l.procs["n3"].kill()
		l.wipe("n3")
		l.net.Isolate("n1")
		l.net.Isolate("n2")
		n := l.run("n3").n
		time.Sleep(time.Second)
		n.takeIn(old.ID, late)
		if n.facts().ClusterID == late.ClusterID || n.hasRole() {
			t.Errorf("%s has taken the answer to %s", n.id(), old.ID)
		}
	})
}

func TestLastLogSurvivesAClusterThatEmptyNodesFound_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.scaleUp("n1 n2 n3", names3...)
		kept := l.markState()
		l.signal(0, names3...)
		l.wipe("n1", "n3")
		l.run("n1")
		l.run("n3")
		l.until(3*time.Minute, "a provisional cluster", func() bool { return l.leader() != nil })
		survivor := l.run("n2")
		time.Sleep(20 * time.Second)
		if mend := survivor.n.Status().Mend; !strings.Contains(mend, "stop n2 and run there: twgd restore") {
			t.Errorf("n2 advises %q", mend)
		}
		l.signal(0, names3...)
		o := l.options("n2")
		o.Gossip = ""
		if _, err := RestoreFromDisk(l.ctx, o, []string{"n1", "n3"}); err != nil {
			t.Fatal(err)
		}
		l.scaleUp("n1 n2 n3", names3...)
		kept()
	})
}

func TestStoppingNodeWaitsUntilTheLeaderListsIt(t *testing.T) {
	others := []MemberStatus{{ServerID: "n2~b", State: "terminating", Roles: []string{"worker", "voter"}}}
	if !waitsForOthers("n1~a", others, time.Second) {
		t.Error("the node has decided from a list that does not include it")
	}
	if waitsForOthers("n1~a", others, signalsWithin) {
		t.Error("the node waits without limit for a list that includes it")
	}
}
