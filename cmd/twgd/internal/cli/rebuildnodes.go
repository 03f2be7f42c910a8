package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/pipeline"
)

// A rebuild runs in the command's process. It reaches the running nodes through the socket of the local
// one, which passes each action on to the whole cluster.

// streamNodes gives a command access to the nodes that run a stream.
type streamNodes struct {
	dataDir string
	raw     *pipeline.RawReader
}

// send returns an empty report if no local node is running.
func (s *streamNodes) send(ctx context.Context, action string) (r node.StreamReport, err error) {
	c, err := admin.Dial(ctx, s.dataDir)
	if errors.Is(err, admin.ErrNoNode) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	body, err := c.Call(ctx, node.StreamCommand, node.StreamAction{Stream: s.raw.Config.Name, Action: action}, nil)
	if err != nil {
		return r, fmt.Errorf("contact the running node, which must have the same version as this command: %v", err)
	}
	err = json.Unmarshal(body, &r)
	return r, err
}

// syncCounts ignores errors, because nodes also do this periodically.
func (s *streamNodes) syncCounts(ctx context.Context) { _, _ = s.send(ctx, node.ActionSync) }

// announceErasure ignores errors, because nodes also poll for requests.
func (s *streamNodes) announceErasure(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, _ = s.send(ctx, node.ActionErase)
}

// reachAll sends an action, and fails if a node that did not receive it may be running the stream.
func (s *streamNodes) reachAll(ctx context.Context, action string, othersStopped bool) error {
	r, err := s.send(ctx, action)
	why := ""
	switch {
	case err != nil:
		return err
	case !s.raw.Shared() && !r.Runs:
		if locked, err := s.raw.Locked(ctx); !locked {
			return err
		}
		why = "a node with another data_dir is running this stream; use that node's configuration, or stop it"
	case !s.raw.Shared() || othersStopped:
		return nil
	case len(r.Unreachable) > 0:
		why = strings.Join(r.Unreachable, "; ") + "; start or upgrade these nodes, or confirm with --others-stopped that they are stopped"
	case !r.Cluster:
		why = "raw is shared, and no cluster member is running here to contact other nodes; run this command on a member, " +
			"or confirm with --others-stopped that no other node is running this stream"
	default:
		return nil
	}
	return &pipeline.RequestError{Unsafe: true, Text: "a node could keep writing the old type or query: " + why}
}

// checkQueries fails if a node would put other queries into effect. A node records its plan only once it is
// assigned a partition, which may be after a rebuild has ended.
func (s *streamNodes) checkQueries(ctx context.Context) error {
	r, err := s.send(ctx, node.ActionPing)
	for _, id := range slices.Sorted(maps.Keys(r.Queries)) {
		if r.Queries[id] != node.QueriesDigest(s.raw.Config) {
			return &pipeline.RequestError{Unsafe: true, Text: "node " + id + " applies other queries than this configuration; run `twgd reload` on every node, and rebuild again"}
		}
	}
	return err
}
