package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/admin"
)

func (prog *Program) stopCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop -c FILE",
		Short: "Stop the running node gracefully and wait for it to exit",
		Long: "As on SIGTERM, the node flushes its open batches, transfers leadership and exits. In a cluster, a\n" +
			"standby takes over its vote if there is one: see docs/production/cluster.md. It works as a preStop hook.\n" +
			"The exit code is 1 if a stream could not store all that it had read, or the cluster's final backup failed.",
		Example: "  twgd stop -c twgd.yaml",
		Args:    usage(cobra.NoArgs),
	}
	file := configFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, local, err := prog.dial(cmd.Context(), *file)
		if err != nil {
			return err
		}
		p := newProgress(cmd)
		p.tell("waiting for the node to stop")
		_, err = c.Call(cmd.Context(), "stop", node.StopArgs{Wait: true}, nil)
		p.done()
		if err != nil && !errors.As(err, new(*admin.Error)) {
			return err
		}
		if waitErr := waitUntilStopped(cmd, local.DataDir); err != nil || waitErr != nil {
			return cmp.Or(err, waitErr)
		}
		return show(cmd, map[string]any{"node": local.ID, "done": true}, func(to io.Writer) error {
			_, err := fmt.Fprintf(to, "%s has stopped\n", local.ID)
			return err
		})
	}
	return cmd
}

// waitUntilStopped waits until no node runs on a data directory.
func waitUntilStopped(cmd *cobra.Command, dataDir string) error {
	p := newProgress(cmd)
	defer p.done()
	look := time.NewTicker(100 * time.Millisecond)
	defer look.Stop()
	for {
		if _, err := admin.Dial(cmd.Context(), dataDir); errors.Is(err, admin.ErrNoNode) {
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
