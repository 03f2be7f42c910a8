package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/fsm/settings"
	"github.com/stream-arrow/twgd/internal/admin"
)

// commands returns the socket's commands for the cluster. At cluster.size 0 each of them fails.
func (p *clusterNode) commands() []admin.Command {
	list := []admin.Command{
		{Name: "members", Reads: true, Handle: func(context.Context, json.RawMessage, func(any)) (any, error) { return p.node.Status(), nil }},
		{Name: "leave", Handle: p.handleLeave},
		{Name: "tune", Handle: p.handleTune},
		{Name: "backup", Handle: func(ctx context.Context, _ json.RawMessage, _ func(any)) (any, error) {
			ctx, done := p.whileLed(ctx)
			defer done()
			info, err := p.node.Backup(ctx)
			return info, answered(ending(ctx, err))
		}},
	}
	if p == nil {
		for i := range list {
			list[i].Handle = noCluster
		}
	}
	return list
}

func noCluster(context.Context, json.RawMessage, func(any)) (any, error) {
	return nil, &admin.Error{Exit: admin.ExitUsage, Text: "this node has no cluster (cluster.size is 0)"}
}

// answered returns the exit code of a failed command with its error.
func answered(err error) error {
	switch {
	case errors.Is(err, cluster.ErrUnsafe):
		return &admin.Error{Exit: admin.ExitRefused, Text: err.Error()}
	case err != nil:
		return &admin.Error{Exit: admin.ExitFailed, Text: err.Error()}
	}
	return nil
}

// leaderWithin is how long a command waits for a leader. An election after a crash takes less.
const leaderWithin = 20 * time.Second

// whileLed cancels a command if there is no leader, and gives the reason as the cause. It does not
// cancel a command while a leader works on it.
func (p *clusterNode) whileLed(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	tick := time.NewTicker(leaderWithin)
	go func() {
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				if s := p.node.Status(); s.Leader == "" || s.Tolerance == nil {
					cancel(fmt.Errorf("failed: no leader for %v: %s", leaderWithin, cmp.Or(s.Mend, s.Waiting, "the reason is unknown")))
				}
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// ending returns why whileLed cancelled a command, or else err.
func ending(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); err != nil && cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}

func (p *clusterNode) handleLeave(ctx context.Context, args json.RawMessage, _ func(any)) (any, error) {
	var a LeaveArgs
	if err := json.Unmarshal(args, &a); err != nil {
		return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
	}
	ctx, done := p.whileLed(ctx)
	defer done()
	err := p.node.Leave(ctx, cluster.LeaveOptions{Node: a.Node, Drop: a.Drop, Wait: a.Wait})
	return struct{}{}, answered(ending(ctx, err))
}

func (p *clusterNode) handleTune(ctx context.Context, args json.RawMessage, _ func(any)) (any, error) {
	var a TuneArgs
	if err := json.Unmarshal(args, &a); err != nil {
		return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
	}
	if a.Key == "" {
		all := p.node.Settings()
		if len(all) > 0 && all[settings.FeatureLevel] == "" {
			all[settings.FeatureLevel] = "0"
		}
		return all, nil
	}
	if err := settings.Check(a.Key, a.Value); err != nil {
		return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
	}
	ctx, done := p.whileLed(ctx)
	defer done()
	if err := p.node.Tune(ctx, a.Key, a.Value); err != nil {
		return nil, answered(ending(ctx, err))
	}
	current := p.node.Settings() // this node's view, which may not have the change yet
	current[a.Key], current[settings.Canonical(a.Key)] = a.Value, a.Value
	return current, nil
}
