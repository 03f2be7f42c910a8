//go:build linux && e2e

package cluster

import (
	"testing"
	"time"
)

// Nodes of release 0.5.0 commit for themselves, while later ones share a committer.
func TestRollingUpgradeWithBothReleasesWritingOneTable(t *testing.T) {
	t.Parallel()
	tables := startLakes(t)
	r, old := startRollout(t, "0.5.0", tables.addSinks)
	for _, program := range []string{suite.Program, old, suite.Program} {
		for _, n := range r.Nodes {
			r.replace(n, program)
			r.stream.Assigned(r.Fleet, time.Minute)
			time.Sleep(10 * time.Second) // each node writes a few loads
		}
	}
	r.Judge(r.traffic, 50)
	r.stream.Verify(r.Fleet)
	tables.verify(r.stream)
}
