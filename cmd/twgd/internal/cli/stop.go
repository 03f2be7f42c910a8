package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/internal/admin"
)

func stopCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop -c FILE",
		Short: "Stop the running node gracefully and wait for it to exit",
		Long: "As on SIGTERM, the node flushes its open batches, transfers leadership and exits. In a cluster the\n" +
			"node keeps its vote, unless too few nodes would be left: see docs/guide/cluster.md. It works as a preStop hook.\n" +
			"The exit code is 1 if a stream could not store all that it had read, or the cluster's final backup failed.",
		Example: "  twgd stop -c twgd.yaml",
		Args:    usage(cobra.NoArgs),
	}
	file := configFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, node, err := dial(*file)
		if err != nil {
			return err
		}
		p := newProgress(cmd)
		p.tell("waiting for the node to stop")
		_, err = c.Call(cmd.Context(), "stop", stopArgs{Wait: true}, nil)
		p.done()
		if err != nil && !errors.As(err, new(*admin.Error)) {
			return err
		}
		if waitErr := waitUntilStopped(cmd, node.DataDir); err != nil || waitErr != nil {
			return cmp.Or(err, waitErr)
		}
		return show(cmd, map[string]any{"node": node.ID, "done": true}, func(to io.Writer) error {
			_, err := fmt.Fprintf(to, "%s has stopped\n", node.ID)
			return err
		})
	}
	return cmd
}

type stopArgs struct {
	Wait bool `json:"wait"` // respond once the node has left its cluster, with the outcome
}

// departure is the outcome of stopping the streams and leaving the cluster. err is set before done is closed.
type departure struct {
	done chan struct{}
	err  error
}

func (n *node) handleStop(ctx context.Context, args json.RawMessage, _ func(any)) (any, error) {
	var a stopArgs
	if len(args) > 0 {
		if err := json.Unmarshal(args, &a); err != nil {
			return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
		}
	}
	n.end()
	if !a.Wait {
		return struct{}{}, nil
	}
	select {
	case <-n.departure.done:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := n.departure.err; err != nil {
		return nil, &admin.Error{Exit: exitFailed, Text: "the node has stopped with an error: " + err.Error()}
	}
	return struct{}{}, nil
}

// waitUntilStopped waits until no node runs on a data directory.
func waitUntilStopped(cmd *cobra.Command, dataDir string) error {
	p := newProgress(cmd)
	defer p.done()
	look := time.NewTicker(100 * time.Millisecond)
	defer look.Stop()
	for {
		if _, err := admin.Dial(dataDir); errors.Is(err, admin.ErrNoNode) {
			return nil
		}
		p.tell("waiting for the node to stop")
		select {
		case <-cmd.Context().Done():
			return fmt.Errorf("the node is still stopping: %w", cmd.Context().Err())
		case <-look.C:
		}
	}
}
