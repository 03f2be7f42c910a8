package cluster

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/cluster/rpc"
)

// Reply is what one node has answered.
type Reply struct {
	Node string
	Body []byte
	Err  error // why there is no answer
	// Down is set if there is no answer, and the leader also reports the node as failed or terminating.
	Down bool
}

const (
	askAtOnce = 32
	askFor    = 2 * time.Second
	// largestReply bounds what one answer may take in memory. Compressed it has room in a call.
	largestReply = 32 << 20
)

// Ask asks all nodes of the cluster, this one included, what Options.Answer answers. The cluster does
// not look into question and answer. The first reply is that of this node; the others are in the order of
// the members.
func (n *Node) Ask(ctx context.Context, question string) []Reply {
	status, _ := n.status()
	members := status.Members
	// Without a recent answer of a leader, the states are this node's own opinion, and it may be the one that is cut off.
	confirmed := status.Tolerance != nil
	out := make([]Reply, 1, len(members)+1)
	out[0].Node = n.o.Node
	out[0].Body, out[0].Err = n.o.Answer(ctx, question)
	slots := make(chan struct{}, askAtOnce)
	var asking sync.WaitGroup
	for _, m := range members {
		if m.ID == n.o.Node || m.State == "left" {
			continue
		}
		out = append(out, Reply{Node: m.ID})
		r := &out[len(out)-1]
		asking.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			r.Body, r.Err = n.askMember(ctx, m.Address, question)
			r.Down = r.Err != nil && !refused(r.Err) && confirmed && (m.State == "failed" || m.State == "terminating")
		})
	}
	asking.Wait()
	return out
}

// AskPeers asks the addresses that this node knows, with a sample of the workers. Unlike Ask it needs no leader, so a
// node can use it while it starts. The answers may repeat, and include this node's own. The answer of a node
// that refuses the question is nil.
func (n *Node) AskPeers(ctx context.Context, question string) (answers [][]byte) {
	if n.port == nil {
		return nil
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for address := range sampleWorkers(n.prober.targets(ctx), n.workerAddresses()) {
		asking.Go(func() {
			body, err := n.askMember(ctx, address, question)
			if err == nil || refused(err) {
				mu.Lock()
				defer mu.Unlock()
				answers = append(answers, body)
			}
		})
	}
	asking.Wait()
	return answers
}

// Rejoining reports whether this node has started with the state of a cluster, and has not heard from a leader yet.
func (n *Node) Rejoining() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.stateAtStart && !n.mu.firstWords
}

func (n *Node) askMember(ctx context.Context, address, question string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	packed, err := call[[]byte](ctx, n, address, methodAsk, question)
	if err != nil {
		return nil, err
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(z, largestReply+1))
	if len(body) > largestReply {
		return nil, fmt.Errorf("response exceeds %d bytes", largestReply)
	}
	return body, err
}

func (n *Node) handleAsk(ctx context.Context, _ rpc.Peer, question string) ([]byte, error) {
	body, err := n.o.Answer(ctx, question)
	if err != nil {
		return nil, &rpc.RemoteError{Code: codeRefused, Text: err.Error()}
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, err = z.Write(body)
	if err == nil {
		err = z.Close()
	}
	return packed.Bytes(), err
}
