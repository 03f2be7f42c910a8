//go:build linux && e2e

package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/leasing"
	"github.com/stream-arrow/twgd/test/servers"
)

// rollout is a cluster under load whose nodes change their version.
type rollout struct {
	*fleet.Fleet
	t       *testing.T
	stream  *fleet.Stream
	traffic *leasing.Traffic
	checks  int
}

// startRollout forms a cluster of a release, and returns it with that release's program.
func startRollout(t *testing.T, release string, edits ...func(*fleet.Options, *harness.Stream)) (_ *rollout, old string) {
	old, err := servers.Release(t.Context(), release)
	harness.Must(t, err)
	stream := fleet.NewStream(t, suite, 3)
	o := fleet.Options{Program: old, Nodes: 3, Backup: map[string]any{"to": suite.Bucket(t, "backups")}}
	for _, edit := range edits {
		edit(&o, &stream.Config)
	}
	stream.Attach(&o)
	f := fleet.New(t, o)
	f.Form()
	stream.Produce(50)
	r := &rollout{Fleet: f, t: t, stream: stream, traffic: f.Tenancy().Traffic(1, 10*time.Second)}
	r.check("before the upgrade")
	return r, old
}

func TestRollingUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"} {
		t.Run(release, func(t *testing.T) { upgradeAndRollBack(t, release) })
	}
}

func upgradeAndRollBack(t *testing.T, release string) {
	r, old := startRollout(t, release)
	for _, program := range []string{suite.Program, old, suite.Program} {
		r.mix(program)
		r.finish(program)
		r.levels(1, map[string]int{old: 1, suite.Program: fsm.HighestLevel()}[program])
	}
	r.Judge(r.traffic, 50)
	r.stream.Verify(r.Fleet)
}

// Release 0.1.0 has feature level 0.
func TestRollingUpgradeAcrossFeatureLevels(t *testing.T) {
	t.Parallel()
	r, old := startRollout(t, "0.1.0")
	r.mix(suite.Program)
	r.refusesLevel()
	r.finish(suite.Program)
	r.levels(0, fsm.HighestLevel())

	r.mix(old)
	r.finish(old)
	r.levels(0, 0)

	r.finish(suite.Program)
	r.levels(0, fsm.HighestLevel())
	r.Node(1).Tune("cluster.feature_level", strconv.Itoa(fsm.HighestLevel()))
	r.levels(fsm.HighestLevel(), fsm.HighestLevel())
	r.refusesOldNode(old)

	r.Judge(r.traffic, 50)
	r.stream.Verify(r.Fleet)
}

// mix moves both followers to a program and kills the leader, so that leadership passes from one
// version to the other. The former leader returns with its old version, as a follower.
func (r *rollout) mix(program string) {
	r.Helper()
	last := r.Leader(20 * time.Second)
	for _, number := range others(r.Fleet, last) {
		r.replace(r.Node(number), program)
	}
	// On a busy machine, an election may have moved the leadership meanwhile.
	for attempt := 1; r.Leader(20*time.Second) != last; attempt++ {
		if attempt > 20 {
			r.Fatalf("node %s did not win any of 20 elections", last.Name)
		}
		r.failOver()
	}
	r.failOver()
	r.check("after a failover between versions")
}

// failOver kills the leader, and restarts it once another node leads.
func (r *rollout) failOver() {
	r.Helper()
	leader := r.Leader(20 * time.Second)
	leader.Kill()
	r.Logf("%s takes over from %s", r.Leader(30*time.Second).Name, leader.Name)
	leader.Start()
	r.Active(30*time.Second, 1, 2, 3)
}

// finish moves the remaining nodes to a program, in the order of a StatefulSet.
func (r *rollout) finish(program string) {
	r.Helper()
	for _, n := range slices.Backward(r.Nodes) {
		if n.Program != program {
			r.replace(n, program)
		}
	}
}

func (r *rollout) replace(n *fleet.Node, program string) {
	r.Helper()
	n.Stop()
	n.Program = program
	n.Start()
	n.Ready(30 * time.Second)
	r.check("after restarting " + n.Name + " with " + program)
}

// check writes to every replicated table and compares the replicas. The backup makes the leader
// write a snapshot, which it must read at its next start, possibly with another version.
func (r *rollout) check(when string) {
	r.Helper()
	r.Active(30*time.Second, 1, 2, 3)
	leader := r.Rest(30*time.Second, 1, 2, 3)
	r.Logf("%s: %s leads", when, leader.Name)
	r.checks++
	value := fmt.Sprintf("0.%d1", 50+r.checks)
	r.Node(1+r.checks%3).Tune("recovery.share", value)
	r.Tuned(10*time.Second, "recovery.share", value)
	granted(r.t, r.traffic, 5)
	claims := 0
	leader.Until("to accept new claims", time.Minute, func(v fleet.View) bool {
		if v.Entries == nil {
			return false
		}
		if claims == 0 {
			claims = *v.Entries
		}
		return *v.Entries > claims
	})
	r.stream.CatchUp(time.Minute)
	backup(r.t, leader)
	r.Converged(30 * time.Second)
	for _, n := range r.Nodes {
		n.Until("to have no alarm", 10*time.Second, func(v fleet.View) bool { return len(v.Alarms) == 0 })
	}
}

// levels waits until every node reports the active feature level, and the level of all members.
func (r *rollout) levels(active, members int) {
	r.Helper()
	for _, n := range r.Nodes {
		n.Until(fmt.Sprintf("to report feature level %d and members at level %d", active, members), 20*time.Second, func(v fleet.View) bool {
			return v.Level == active && len(v.Members) == 3 && !slices.ContainsFunc(v.Members, func(m fleet.Member) bool { return m.Level != members })
		})
	}
}

// refusesLevel checks that the feature level cannot be raised while an old node is a member.
func (r *rollout) refusesLevel() {
	r.Helper()
	old := r.Nodes[slices.IndexFunc(r.Nodes, func(n *fleet.Node) bool { return n.Program != suite.Program })]
	for _, n := range r.Nodes {
		code, out := n.Ask("tune", "cluster.feature_level=1")
		if code == 0 || n == r.Leader(10*time.Second) && n != old && !strings.Contains(out, old.Name) {
			r.Fatalf("%s is not upgraded, but raising the feature level on %s exited with code %d:\n%s", old.Name, n.Name, code, out)
		}
	}
}

// refusesOldNode rolls one node back after the feature level was raised, and upgrades it again.
func (r *rollout) refusesOldNode(old string) {
	r.Helper()
	n := r.Node(3)
	n.Stop()
	n.Program = old
	n.Start()
	for _, reporter := range []*fleet.Node{n, r.Leader(20 * time.Second)} {
		reporter.Until("to say why "+n.Name+" is refused", 30*time.Second, func(v fleet.View) bool {
			return slices.ContainsFunc(v.Alarms, func(alarm string) bool {
				return strings.Contains(alarm, "feature level 0") && strings.Contains(alarm, "upgrade twgd on "+n.Name)
			})
		})
	}
	r.Leader(20*time.Second).Until("not to count on "+n.Name, 30*time.Second, func(v fleet.View) bool {
		return v.Member(n.Name).State != "active" && v.Tolerance != nil && *v.Tolerance == 0
	})
	granted(r.t, r.traffic, 5)
	r.stream.CatchUp(time.Minute)
	n.Stop()
	n.Program = suite.Program
	n.Start()
	r.check("after upgrading the refused node")
	r.levels(fsm.HighestLevel(), fsm.HighestLevel())
}
