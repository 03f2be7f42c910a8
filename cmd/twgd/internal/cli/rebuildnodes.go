package cli

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// A rebuild runs in the command's process. It reaches the running nodes through the socket of the local
// one, which passes each action on to the whole cluster.

// askStream is the name of the socket command, and the first word of the question between nodes:
// "stream <action> <token> <name>".
const askStream = "stream"

const (
	actionPing   = "ping"
	actionSync   = "sync"   // store and reload the counts of misfits and rejects
	actionReopen = "reopen" // restart the stream, so that its decoders read the columns again
)

type streamAction struct {
	Stream string `json:"stream"`
	Action string `json:"action"`
}

// streamAnswer is one node's answer to an action.
type streamAnswer struct {
	Runs bool `json:"runs"` // the stream is configured on the node
	Busy bool `json:"busy"` // ask again with the same token

	Queries string `json:"queries,omitempty"` // see queriesOf
}

// streamReport sums up the answers of all nodes.
type streamReport struct {
	Cluster     bool     `json:"cluster"`
	Runs        bool     `json:"runs"` // on at least one node
	Unreachable []string `json:"unreachable"`

	Queries map[string]string `json:"queries,omitempty"` // by node that runs the stream
}

// streamNodes gives a command access to the nodes that run a stream.
type streamNodes struct {
	dataDir string
	raw     *pipeline.RawReader
}

// send returns an empty report if no local node is running.
func (s *streamNodes) send(ctx context.Context, action string) (r streamReport, err error) {
	c, err := admin.Dial(s.dataDir)
	if errors.Is(err, admin.ErrNoNode) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	body, err := c.Call(ctx, askStream, streamAction{s.raw.Config.Name, action}, nil)
	if err != nil {
		return r, fmt.Errorf("contact the running node, which must have the same version as this command: %v", err)
	}
	err = json.Unmarshal(body, &r)
	return r, err
}

// syncCounts ignores errors, because nodes also do this once a minute.
func (s *streamNodes) syncCounts(ctx context.Context) { _, _ = s.send(ctx, actionSync) }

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

// queriesOf returns a digest of a stream's tables, their functions, and the sinks that take them.
func queriesOf(s *pipeline.Config) string {
	from := map[string]string{}
	for i := range s.Sinks {
		if table := s.TableOf(&s.Sinks[i]); table != "" {
			from[s.Sinks[i].Name] = table
		}
	}
	text := fmt.Appendf(nil, "%q %q", s.Tables, from)
	if s.TableMisfits == tables.RejectMisfits { // otherwise the digest is that of nodes without this option
		text = append(text, " reject"...)
	}
	for _, f := range s.Functions { // a module's folder and a sidecar's address may differ between nodes
		text = fmt.Appendf(text, " %q %q %q %q %q %d %d", f.Name, f.Takes, f.Returns, filepath.Base(f.Wasm), f.Export, f.Fuel, f.Memory)
	}
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// checkQueries fails if a node would put other queries into effect. A node records its plan only once it is
// assigned a partition, which may be after a rebuild has ended.
func (s *streamNodes) checkQueries(ctx context.Context) error {
	r, err := s.send(ctx, actionPing)
	for _, node := range slices.Sorted(maps.Keys(r.Queries)) {
		if r.Queries[node] != queriesOf(s.raw.Config) {
			return &pipeline.RequestError{Unsafe: true, Text: "node " + node + " applies other queries than this configuration; run `twgd reload` on every node, and rebuild again"}
		}
	}
	return err
}

// relayAction is the socket command. It returns when no node is busy with the action any more.
func (n *node) relayAction(ctx context.Context, args json.RawMessage, _ func(any)) (any, error) {
	var a streamAction
	if err := json.Unmarshal(args, &a); err != nil {
		return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
	}
	question := strings.Join([]string{askStream, a.Action, rand.Text(), a.Stream}, " ")
	for {
		report, busy := streamReport{Cluster: n.part != nil, Queries: map[string]string{}}, false
		askAll(ctx, n, question, func(node string, answer streamAnswer, err error) {
			if err != nil {
				report.Unreachable = append(report.Unreachable, fmt.Sprintf("node %s: %v", node, err))
			}
			if answer.Runs {
				report.Queries[node] = answer.Queries
			}
			report.Runs, busy = report.Runs || answer.Runs, busy || answer.Busy
		})
		if !busy {
			return report, nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// answerAction carries out an action on this node.
func (n *node) answerAction(ctx context.Context, action, token, name string) ([]byte, error) {
	all := n.streams.all()
	i := slices.IndexFunc(all, func(s *pipeline.Stream) bool { return s.Name() == name })
	answer := streamAnswer{Runs: i >= 0}
	switch {
	case i < 0:
	case action == actionPing:
		n.mu.Lock()
		streams := n.current.Streams
		n.mu.Unlock()
		if j := slices.IndexFunc(streams, func(s pipeline.Config) bool { return s.Name == name }); j >= 0 {
			answer.Queries = queriesOf(&streams[j])
		}
	case action == actionSync:
		if err := all[i].SyncCounts(ctx); err != nil {
			return nil, err
		}
	case action == actionPauses:
		settled, err := all[i].SyncPauses(ctx)
		if err != nil {
			return nil, err
		}
		answer.Busy = !settled
	case action == actionReopen:
		// Draining a stream can take longer than a call between nodes may.
		done, started := n.reopened.LoadOrStore(token, false)
		if !started {
			go func() { n.reopened.Store(token, n.reopen(name)) }()
		}
		answer.Busy = !done.(bool)
	default:
		return nil, fmt.Errorf("twgd %s does not support the action %q", version, action)
	}
	return json.Marshal(answer)
}

// reopen restarts one stream. It returns false if the node is stopping, since the stream may still be
// draining then.
func (n *node) reopen(name string) bool {
	n.streams.changing.Lock()
	defer n.streams.changing.Unlock()
	if ctx := n.streams.ctx; ctx == nil || ctx.Err() != nil {
		return ctx == nil // no stream has started yet
	}
	n.streams.replace(n.current.Streams, func(other string) bool { return other != name })
	n.log.Info("stream restarted to apply a new column type or query", "stream", name, "event", true)
	return true
}
