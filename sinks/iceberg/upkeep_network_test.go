package iceberg

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stream-arrow/twgd/internal/process/vnet"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/committer"
)

// countingNetwork counts the connections that it makes through the real network.
type countingNetwork struct {
	vnet.Undecided
	dials atomic.Int64
}

func (n *countingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	n.dials.Add(1)
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func TestUpkeepThatAPeerAsksForUsesTheStreamsNetworkBeforeTheSinkIsOpen(t *testing.T) {
	l := newLake(t, startFake(t))
	network := new(countingNetwork)
	owners := map[record.Partition]string{p0: "keeper"}
	routers := map[string]*committer.Router{}
	call := func(ctx context.Context, node string, body []byte) ([]byte, error) {
		return routers[node].Serve(ctx, body)
	}
	join := func(node string) *Sink {
		s := l.unopened("lake")
		routers[node] = &committer.Router{Call: call, MaxBody: 1 << 20}
		group := s.ShareCommits(vnet.With(t.Context(), network), committer.Options{Node: node, Router: routers[node],
			Owners: func() (map[record.Partition]string, int64) { return owners, 1 },
			Gone:   func(string) bool { return false }})
		group.Open()
		t.Cleanup(group.Close)
		return s
	}
	keeper, peer := join("keeper"), join("peer")
	if !peer.shared.Commits.Delegate(t.Context(), l.name.String()) {
		t.Fatal("the committer has refused the upkeep")
	}
	keeper.shared.Upkeep.Wait()
	if network.dials.Load() == 0 {
		t.Error("the upkeep has not used the stream's network")
	}
}
