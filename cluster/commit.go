package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/cluster/rpc"
)

// methodCommit passes bytes to Options.Commit. Every node answers it, from release 0.6.0 on.
const methodCommit = "commit"

// ErrNotCalled is wrapped by an error of CallCommit if the other node has certainly not acted on the call.
var ErrNotCalled = errors.New("the node cannot be called")

// CallCommit passes a body of at most rpc.MaxBody bytes to Options.Commit of another node, and returns its answer. The
// cluster does not look into either, and nothing enters Raft.
func (n *Node) CallCommit(ctx context.Context, node string, body []byte) ([]byte, error) {
	address := ""
	for _, m := range n.Members() {
		if m.ID == node && m.State != "left" {
			address = m.Address
		}
	}
	if n.port == nil || address == "" {
		return nil, fmt.Errorf("%w: %s is not a member", ErrNotCalled, node)
	}
	answer, err := n.port.Call(ctx, address, methodCommit, body)
	if remote, ok := errors.AsType[*rpc.RemoteError](err); ok && remote.Code == rpc.CodeUnknown {
		return nil, fmt.Errorf("%w: %w", ErrNotCalled, err)
	}
	return answer, err
}

// handleCommit never returns the code rpc.CodeUnknown, which therefore identifies an earlier release.
func (n *Node) handleCommit(ctx context.Context, _ rpc.Peer, body []byte) ([]byte, error) {
	answer, err := n.o.Commit(ctx, body)
	if err != nil {
		return nil, &rpc.RemoteError{Code: rpc.CodeFailed, Text: err.Error()}
	}
	return answer, nil
}
