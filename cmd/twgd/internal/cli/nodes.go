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
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/rollout"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/pipeline"
)

// planNodes is the running nodes, as a plan sees them.
type planNodes struct {
	othersStopped bool
	local         *nodeconfig.Node
	files         []node.Files
	chosen        []*pipeline.Config
	want          map[string]control.Files
	followed      bool // all streams follow their control logs, so no node has to answer
}

func (n *planNodes) call(ctx context.Context, command string, into any) error {
	c, err := admin.Dial(ctx, n.local.DataDir)
	if err != nil {
		return err
	}
	body, err := c.Call(ctx, command, nil, nil)
	if err != nil {
		return fmt.Errorf("contact the running node, which must have the same version as this command: %v", err)
	}
	return json.Unmarshal(body, into)
}

// survey reads the files of all nodes. It returns what prevents an apply.
func (n *planNodes) survey(ctx context.Context) (problems []string) {
	n.files = nil
	if err := n.call(ctx, node.FilesCommand, &n.files); err != nil && !errors.Is(err, admin.ErrNoNode) {
		return []string{err.Error()}
	}
	for i, f := range n.files {
		if f.Unreachable {
			continue
		}
		if err := f.Compare(n.chosen, n.want); err != nil {
			problems, n.files[i].Changed = append(problems, err.Error()), false
		}
	}
	return problems
}

// names returns the ids of the surveyed nodes that meet a condition.
func (n *planNodes) names(meets func(node.Files) bool) (ids []string) {
	for _, f := range n.files {
		if meets(f) {
			ids = append(ids, f.Node)
		}
	}
	return ids
}

// stale returns the nodes that have not loaded their files.
func (n *planNodes) stale() []string { return n.names(func(f node.Files) bool { return f.Changed }) }

// localFor returns the surveyed nodes of a stream.
func (n *planNodes) localFor(s *pipeline.Config) rollout.Local {
	nodes := &streamNodes{n.local.DataDir, &pipeline.RawReader{Config: s}}
	local := nodes.local(n.othersStopped)
	local.ID = n.local.ID
	local.Running = n.names(func(f node.Files) bool { return f.Runs(s.Name) || f.Invalid != "" })
	local.Reload = func(ctx context.Context) error { _, err := n.reload(ctx); return err }
	local.Blocked = func(ctx context.Context, sinks []string) string { return n.blocked(ctx, s, sinks) }
	return local
}

// blocked returns why one of some sinks is blocked, or "".
func (n *planNodes) blocked(ctx context.Context, s *pipeline.Config, sinks []string) string {
	if len(n.files) == 0 { // the nodes are on other machines
		return ""
	}
	c, err := admin.Dial(ctx, n.local.DataDir)
	if err != nil {
		return err.Error()
	}
	all, _, _ := get[node.Overview](ctx, c, "overview") // without an answer, the wait ends when it makes no progress
	for _, st := range all.Streams {
		for _, k := range st.Sinks {
			if s.Named(st.Name) && k.State == "blocked" && slices.Contains(sinks, s.SinkID(k.Name)) {
				return k.LastError
			}
		}
	}
	return ""
}

// reload makes all nodes load their files, and returns notes on the options that wait for a restart.
func (n *planNodes) reload(ctx context.Context) (notes []string, err error) {
	if len(n.files) == 0 {
		return nil, nil
	}
	var all node.ClusterReload
	if err := n.call(ctx, node.ReloadAllCommand, &all); err != nil {
		return nil, err
	}
	all.Nodes = slices.DeleteFunc(all.Nodes, func(r node.NodeReload) bool { return r.Error != "" && (n.othersStopped || n.followed) })
	for _, r := range all.Nodes {
		switch {
		case r.Result == nil:
			return nil, fmt.Errorf("reloading node %s: %s", r.Node, r.Invalid+r.Error)
		case len(r.Result.Failed) > 0:
			return nil, fmt.Errorf("reloading node %s: stream %s: %s", r.Node, r.Result.Failed[0].Stream, r.Result.Failed[0].Error)
		case len(r.Result.Waiting) > 0:
			notes = append(notes, "restart node "+r.Node+" to apply "+strings.Join(r.Result.Waiting, ", "))
		}
	}
	if len(all.Differences) > 0 {
		return nil, errors.New(all.Differences[0] + "; give all nodes the same files")
	}
	return notes, nil
}

// streamNodes reaches the nodes of a stream through the socket of the local one, which passes each action on to its cluster.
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

// silences implements rollout.Local.Silences. It ignores errors, because they only make an apply wait for the full time.
func (s *streamNodes) silences(ctx context.Context, ids []string) (silences map[string]time.Duration) {
	c, err := admin.Dial(ctx, s.dataDir)
	if err != nil {
		return nil
	}
	body, err := c.Call(ctx, node.SilencesCommand, ids, nil)
	if err != nil || json.Unmarshal(body, &silences) != nil {
		return nil
	}
	return silences
}

// announce tells the nodes what a command has stored. It ignores errors, because nodes also poll the store.
func (s *streamNodes) announce(ctx context.Context, action string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, _ = s.send(ctx, action)
}

// local returns the functions of a rollout.Local that all commands need.
func (s *streamNodes) local(othersStopped bool) rollout.Local {
	return rollout.Local{Agree: s.checkQueries, SyncCounts: s.syncCounts, Silences: s.silences, Reach: func(ctx context.Context, restart bool) error {
		action := node.ActionPing
		if restart {
			action = node.ActionReopen
		}
		raw, err := pipeline.OpenRaw(ctx, s.raw.Config)
		if err != nil {
			return err
		}
		return errors.Join((&streamNodes{s.dataDir, raw}).reachAll(ctx, action, othersStopped), raw.Close())
	}}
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
		why = "a node of release 0.4.0 or earlier has last written raw, and no cluster member is running here to contact it; run this command on a member, " +
			"or confirm with --others-stopped that no other node is running this stream"
	default:
		return nil
	}
	return change.Refuse("a node could keep writing the old type or query: %s", why)
}

// checkQueries fails if a node would put other queries into effect. A node records its plan only once it is
// assigned a partition, which may be after a rebuild has ended.
func (s *streamNodes) checkQueries(ctx context.Context) error {
	r, err := s.send(ctx, node.ActionPing)
	for _, id := range slices.Sorted(maps.Keys(r.Queries)) {
		if r.Queries[id] != node.QueriesDigest(s.raw.Config) {
			return otherQueries(id)
		}
	}
	return err
}

func otherQueries(node string) error {
	return change.Refuse("node %s applies other queries than this configuration; run `twgd reload` on every node, and repeat the command", node)
}
