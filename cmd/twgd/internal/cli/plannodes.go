package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline"
)

// planNodes is the running nodes, as a plan sees them.
type planNodes struct {
	othersStopped bool
	local         *nodeconfig.Node
	files         []node.Files
	changed       []*pipeline.Config // the streams that have steps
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

// survey compares the files of all nodes with cfg. It returns the nodes that have not loaded theirs, and what prevents an apply.
func (n *planNodes) survey(ctx context.Context, cfg *nodeconfig.Config, streams []*pipeline.Config, version string) (stale, problems []string) {
	n.local, n.files, n.changed = &cfg.Node, nil, nil
	if err := n.call(ctx, node.FilesCommand, &n.files); err != nil && !errors.Is(err, admin.ErrNoNode) {
		return nil, []string{err.Error()}
	}
	for _, f := range n.files {
		if f.Unreachable {
			if !n.othersStopped {
				problems = append(problems, "node "+f.Node+" does not answer; start or upgrade it, or confirm with --others-stopped that it is stopped")
			}
		} else if err := f.Compare(cfg, streams, version); err != nil {
			problems = append(problems, err.Error())
		} else if f.Changed {
			stale = append(stale, f.Node)
		}
	}
	return stale, problems
}

// of returns the nodes of a stream. With an error, others may be running it.
func (n *planNodes) of(ctx context.Context, s *pipeline.Config) (_ change.Nodes, unreached error) {
	if s.Raw.Shared || s.Raw.To.IsBucket() { // otherwise the check takes raw's lock, which a plan must not
		unreached = n.reach(ctx, s, node.ActionPing)
	}
	return change.Nodes{
		Local:      n.local.ID,
		Running:    unreached != nil || slices.ContainsFunc(n.files, func(f node.Files) bool { return f.Runs(s.Name) || f.Invalid != "" }),
		Reload:     func(ctx context.Context) error { _, err := n.reload(ctx); return err },
		Reopen:     func(ctx context.Context) error { return n.reach(ctx, s, node.ActionReopen) },
		SyncCounts: (&streamNodes{n.local.DataDir, &pipeline.RawReader{Config: s}}).syncCounts,
		Blocked:    func(ctx context.Context, sinks []string) string { return n.blocked(ctx, s, sinks) },
	}, unreached
}

func (n *planNodes) reach(ctx context.Context, s *pipeline.Config, action string) error {
	raw, err := pipeline.OpenRaw(ctx, s)
	if err != nil {
		return err
	}
	return errors.Join((&streamNodes{n.local.DataDir, raw}).reachAll(ctx, action, n.othersStopped), raw.Close())
}

// reachAll fails if a node that cannot be reached may be running a stream that has steps.
func (n *planNodes) reachAll(ctx context.Context) error {
	for _, s := range n.changed {
		if err := n.reach(ctx, s, node.ActionPing); err != nil {
			return fmt.Errorf("stream %s: %w", s.Name, err)
		}
	}
	return nil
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
	all.Nodes = slices.DeleteFunc(all.Nodes, func(r node.NodeReload) bool { return r.Error != "" && n.othersStopped })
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
