//go:build linux && e2e

package cluster

import (
	"net/netip"
	"testing"

	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
)

// Hosts whose addresses are not private find those that others reach: in the range of carrier-grade
// NAT, which clouds give to pods, and public ones beside the bridge of a container runtime.
func TestNodesAdvertiseReachableAddresses(t *testing.T) {
	for what, network := range map[string]string{"shared": "100.64.0.0", "public": "203.0.113.0"} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			f := fleet.New(t, fleet.Options{Program: suite.Program, Nodes: 3, Network: netip.MustParseAddr(network), Unnamed: true})
			for _, n := range f.Nodes {
				harness.Must(t, n.Host().AddDevice("docker0", netip.MustParseAddr("172.17.0.1")))
			}
			f.Form()
		})
	}
}
