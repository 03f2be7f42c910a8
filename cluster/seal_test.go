package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/fsm/settings"
)

// sealing configures a node like a pod of a Deployment: it has no ordinal, and seals its backups.
func (l *lab) sealing(join []string) func(*Options) {
	stored := l.stored()
	return func(o *Options) {
		stored(o)
		o.Backup.Restore, o.Ordinal, o.Join = restoreSealed, -1, nil
		for _, name := range join {
			o.Join = append(o.Join, name+":7481")
		}
	}
}

// startSealing starts nodes that list only each other.
func (l *lab) startSealing(names ...string) {
	l.t.Helper()
	for _, name := range names {
		l.run(name, l.sealing(names))
	}
}

// allVote waits until these nodes are the voters of an incarnation.
func (l *lab) allVote(incarnation uint64, names ...string) {
	l.t.Helper()
	l.until(3*time.Minute, "the voters "+strings.Join(names, " "), func() bool {
		return l.all(strings.Join(names, " ")) && l.procs[names[0]].n.Status().Incarnation == incarnation
	})
}

// shutDown stops the nodes gracefully, a pause apart.
func (l *lab) shutDown(pause time.Duration, names ...string) {
	l.t.Helper()
	for _, p := range l.signal(pause, names...) {
		if p.err != nil {
			l.t.Errorf("%s: %v", p.name, p.err)
		}
	}
}

// needsOperator waits until a node asks for a manual restore, and returns its advice.
func (l *lab) needsOperator(name string) string {
	l.t.Helper()
	p := l.procs[name]
	l.until(time.Minute, "a call for the operator", func() bool { return p.n.Status().Mend != "" })
	s := p.n.Status()
	if s.State != "restoring" || s.Incarnation != 0 {
		l.t.Errorf("%s has state %q and incarnation %d", name, s.State, s.Incarnation)
	}
	return s.Mend
}

func TestNewNodesRestoreASealedCluster_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		names := names3
		l.startSealing(names...)
		l.allVote(1, names...)
		for round, pause := range []time.Duration{0, 30 * time.Millisecond, 2 * time.Second} {
			l.claims(l.procs[names[0]].filter(), contents(10*round, 10, 1), 0)
			l.shutDown(pause, names...)
			prefix := string(rune('a' + round))
			names = []string{prefix + "1", prefix + "2", prefix + "3"}
			l.startSealing(names...)
			l.until(5*time.Second, "a restore well before found_after", func() bool {
				return !slices.ContainsFunc(names, func(name string) bool { return l.procs[name].n.Starting() })
			})
			l.claims(l.procs[names[1]].filter(), contents(0, 10*round+10, 2), 10*round+10)
			l.allVote(uint64(round+2), names...)
			if s := l.procs[names[0]].n.Status(); len(s.Alarms) > 0 || s.Settings[settings.Seal] != "" {
				t.Errorf("alarms %q, settings %v", s.Alarms, s.Settings)
			}
		}
	})
}

func TestResumedClusterUsesUpItsSeal_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.startSealing(names3...)
		l.allVote(1, names3...)
		expect := l.change(l.procs["n1"], 0)
		l.shutDown(0, names3...)
		l.startSealing(names3...)
		l.allVote(1, names3...)
		expect()

		l.killAll()
		l.startSealing("a1")
		if advice := l.needsOperator("a1"); !strings.Contains(advice, "twgd restore -c FILE --lost n1,n2,n3") {
			t.Errorf("the advice is %q", advice)
		}
	})
}

func TestRollingRestartLeavesNoSeal_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.startSealing(names3...)
		l.allVote(1, names3...)
		for _, name := range names3 {
			l.procs[name].term()
			l.run(name, l.sealing(names3))
			l.allVote(1, names3...)
		}
		if s, ok, err := l.place().NewestSeal(l.ctx, 1); ok || err != nil || l.logged("its log is sealed") {
			t.Errorf("the newest seal is %+v, %v", s, err)
		}
	})
}

func TestFormerVotersNeverContinueARestoredBackup_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.startSealing(names3...)
		l.allVote(1, names3...)
		l.shutDown(0, names3...)
		l.startSealing("a1")
		l.until(10*time.Second, "a restore", func() bool { return l.procs["a1"].state() == "degraded" || l.procs["a1"].state() == "ok" })

		// The former voters have a quorum, and know nothing of the new node.
		l.startSealing(names3...)
		for range 1500 {
			for _, name := range names3 {
				if l.procs[name].n.leading() != nil {
					t.Fatalf("%s leads beside the restored cluster", name)
				}
			}
			time.Sleep(20 * time.Millisecond)
		}
		if advice := l.needsOperator("n1"); !strings.Contains(advice, "put their addresses in cluster.join") || strings.Contains(advice, "twgd restore") {
			t.Errorf("the advice is %q", advice)
		}
		for _, name := range names3 {
			l.procs[name].term()
			l.run(name, l.sealing([]string{"a1"}))
		}
		l.until(time.Minute, "all nodes in the restored cluster", func() bool {
			return !slices.ContainsFunc(names3, func(name string) bool { return l.procs[name].n.Status().Leader != "a1" })
		})
	})
}

// The node that has claimed the seal may crash before it claims the next incarnation.
func TestFormerVotersFinishAnInterruptedRestore_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.startSealing(names3...)
		l.allVote(1, names3...)
		expect := l.change(l.procs["n1"], 0)
		l.shutDown(0, names3...)
		seal, _, err := l.place().NewestSeal(l.ctx, 1)
		if err == nil {
			_, err = l.place().ClaimSeal(l.ctx, seal.SealID, "a1~lost", "restored")
		}
		if err != nil {
			t.Fatal(err)
		}
		l.startSealing(names3...)
		l.allVote(2, names3...)
		expect()
	})
}

// These voters do not read seals, so only their leader's claim can stop them.
func TestLeaderOfASealedLogNeedsTheClaim_Slow(t *testing.T) {
	for name, c := range map[string]struct {
		options func(*lab) func(*Options)
		alarm   string
	}{
		"claimed for a restore": {(*lab).stored, "other nodes are restoring it"},
		"without a store":       {func(*lab) func(*Options) { return func(*Options) {} }, "set cluster.backup.to again"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(l *lab) {
				l.startSealing(names3...)
				l.allVote(1, names3...)
				l.shutDown(0, names3...)
				seal, _, err := l.place().NewestSeal(l.ctx, 1)
				if err == nil {
					_, err = l.place().ClaimSeal(l.ctx, seal.SealID, "a1~lost", "restored")
				}
				if err != nil {
					t.Fatal(err)
				}
				for _, name := range names3 {
					l.run(name, c.options(l))
				}
				l.until(time.Minute, "an alarm", func() bool {
					return slices.ContainsFunc(names3, func(name string) bool { return l.procs[name].alarmed(c.alarm) })
				})
				if l.procs["n1"].write(5*time.Second) == nil {
					t.Error("the sealed cluster granted a lease")
				}
			})
		})
	}
}

func TestDamagedFinalBackupLeavesTheSealToTheFormerVoters_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.startSealing(names3...)
		l.allVote(1, names3...)
		expect := l.change(l.procs["n1"], 0)
		l.shutDown(0, names3...)
		seal, _, err := l.place().NewestSeal(l.ctx, 1)
		if err == nil {
			err = os.Truncate(filepath.Join(l.dir, "store", "test", seal.Backup), 100)
		}
		if err != nil {
			t.Fatal(err)
		}
		l.startSealing("a1")
		l.needsOperator("a1")
		if !l.procs["a1"].alarmed("cannot be restored", seal.Backup) {
			t.Errorf("alarms %q", l.procs["a1"].n.Status().Alarms)
		}
		l.procs["a1"].term()
		l.startSealing(names3...)
		l.allVote(1, names3...)
		expect()
	})
}

func TestSealingNeedsItsFeatureLevel(t *testing.T) {
	bubble(t, func(l *lab) {
		options := func(o *Options) {
			l.sealing(nil)(o)
			alone(o)
		}
		p := l.run("n1", options)
		l.until(5*time.Second, "a leader", p.knowsLevels)
		lower := func() {
			if err := p.n.leads().set(l.ctx, settings.FeatureLevel, "1"); err != nil { // as an earlier release has founded it
				t.Fatal(err)
			}
			l.until(5*time.Second, "an alarm", func() bool { return p.alarmed("leaves no seal", "twgd tune cluster.feature_level=2") })
		}
		sealed := func() bool {
			p.term()
			_, ok, err := l.place().NewestSeal(l.ctx, 1)
			if err != nil {
				t.Fatal(err)
			}
			return ok
		}
		lower()
		if sealed() {
			t.Error("a cluster at level 1 left a seal")
		}
		p = l.run("n1", options)
		l.until(5*time.Second, "a leader", p.knowsLevels)
		if err := p.n.Tune(l.ctx, settings.FeatureLevel, "2"); err != nil {
			t.Fatal(err)
		}
		l.until(5*time.Second, "the alarm ends", func() bool { return len(p.n.Status().Alarms) == 0 })
		if !sealed() {
			t.Error("a cluster at level 2 left no seal")
		}
	})
}
