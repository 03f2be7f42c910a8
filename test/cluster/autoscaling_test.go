//go:build linux && e2e

package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/fleet"
)

// The nodes have random ids and default timings, as under an autoscaler, and no command is run. Killed nodes never return.
func TestTwelveNodesScaleAndHealUnderLoad_Long(t *testing.T) {
	const bound = 3 * time.Minute
	tables, stream := startLakes(t), fleet.NewStream(t, suite, 12)
	o := fleet.Options{Program: suite.Program, Nodes: 12, Seeds: 3, RandomIDs: true}
	tables.addSinks(&o, &stream.Config)
	stream.Attach(&o)
	f := fleet.New(t, o)

	// settle waits until the running nodes share the partitions, keep up, and have all the votes.
	settle := func(voters int) {
		t.Helper()
		stream.Assigned(f, bound)
		stream.CatchUp(bound)
		f.Leader(bound).Until("to have only running voters", bound, func(v fleet.View) bool {
			return len(v.Voters()) == voters && !slices.ContainsFunc(v.Voters(), func(name string) bool { return !f.Named(name).Running() })
		})
	}

	f.Start(1, 2, 3)
	stream.Produce(50)
	settle(3)

	f.Start(4, 5, 6, 7, 8, 9, 10, 11, 12)
	settle(3)

	// Two of the three voters vanish, one after the other. Without a failover, the second would end the quorum.
	for range 2 {
		leader := f.Leader(bound)
		began := time.Now()
		leader.Kill()
		settle(3)
		t.Logf("%v after the leader was killed, a standby has its vote and the stream has caught up", time.Since(began).Round(time.Second))
	}

	// The oldest nodes are stopped together, whatever their roles.
	running := fleet.Numbers(f.Running())
	f.Stop(running[:len(running)-3]...)
	settle(3)

	running = fleet.Numbers(f.Running())
	f.Stop(running[:2]...)
	settle(1)

	stream.Verify(f)
	tables.verify(stream)
}
