//go:build linux && e2e

package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestScalingToZeroAndOneBesideARecoveryNode_Long(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, fleet.Options{Program: suite.Program, Nodes: 4, ResumeWith: "lowest"})
	recovery := f.Node(4)
	recovery.Mode = "recovery"
	f.Form()
	y := f.Tenancy()
	f.Node(1).Tune("recovery.share", "0.25")

	f.Node(1).Terminate() // the worst order: the node that must stop last gets the first signal
	f.Node(1).Says(10*time.Second, "waiting for other nodes")
	f.Stop(2, 3)
	if code := f.Node(1).Exit(40 * time.Second); code != 0 {
		t.Errorf("n1 exited with code %d", code)
	}
	recovery.Stop()
	recovery.Wipe()

	f.Start(1)
	f.Rest(30*time.Second, 1)
	f.Serves(y, 20*time.Second)

	f.Start(2, 3, 4)
	f.Rest(time.Minute, 1, 2, 3)
	f.Tuned(10*time.Second, "recovery.share", "0.25")
	onlyRecovers(recovery)
}

func TestRollingUpgradeTakesTheVotesOfRecoveryNodes(t *testing.T) {
	t.Parallel()
	old, err := servers.Release(t.Context(), "0.3.0")
	harness.Must(t, err)
	f := fleet.New(t, fleet.Options{Program: old, Nodes: 3})
	f.Node(2).Mode, f.Node(3).Mode = "recovery", "recovery"
	f.Form()
	y := f.Tenancy()
	f.Node(1).Tune("recovery.share", "0.25")

	for _, n := range f.Nodes {
		n.Stop()
		n.Program = suite.Program
		n.Start()
		f.Active(30*time.Second, n.Number)
		f.Serves(y, 20*time.Second)
	}
	f.Rest(time.Minute, 1)
	for _, n := range f.Nodes[1:] {
		onlyRecovers(n)
		n.Kill()
	}
	f.Serves(y, 20*time.Second)
	f.Tuned(10*time.Second, "recovery.share", "0.25")
}

func onlyRecovers(n *fleet.Node) {
	n.Until("to be neither voter nor standby", 30*time.Second, func(v fleet.View) bool {
		return slices.Equal(v.Member(n.Name).Roles, []string{"recovery"})
	})
	n.Ready(30 * time.Second)
}
