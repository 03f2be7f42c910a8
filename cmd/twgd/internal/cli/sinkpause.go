package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/pipeline"
)

// pauseResult is the result of `sink pause` and `sink resume`.
type pauseResult struct {
	Stream string `json:"stream"`
	Sink   string `json:"sink"`
	Paused bool   `json:"paused"`
	// Unconfirmed says why a node may not have applied the change yet. It is empty if all have.
	Unconfirmed []string `json:"unconfirmed"`
}

func (prog *Program) sinkPause() *cobra.Command {
	return prog.pauseCommand(true, &cobra.Command{
		Use: "pause -c FILE STREAM/SINK", Short: "Stop writing to a sink on all nodes",
		Long: "Stops writes to a sink, and waits until those in progress have ended. Records stay in raw, and other sinks continue.\n" +
			"The pause lasts across restarts until you run `twgd sink resume`. Exit code 6 means that it is stored, but that a node\n" +
			"has not confirmed it.",
		Example: "  twgd sink pause -c twgd.yaml orders/db",
	})
}

func (prog *Program) sinkResume() *cobra.Command {
	return prog.pauseCommand(false, &cobra.Command{
		Use: "resume -c FILE STREAM/SINK", Short: "Resume a paused sink, which then catches up",
		Example: "  twgd sink resume -c twgd.yaml orders/db",
	})
}

func (prog *Program) pauseCommand(pause bool, cmd *cobra.Command) *cobra.Command {
	cmd.Args = usage(cobra.ExactArgs(1))
	file := configFlag(cmd)
	timeout := cmd.Flags().Duration("timeout", time.Minute, "how long to wait for the nodes to confirm")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		stream, sink, ok := strings.Cut(args[0], "/")
		if !ok {
			return exit.With(exit.Usage, fmt.Errorf("expected STREAM/SINK; see `%s --help`", cmd.CommandPath()))
		}
		cfg, raw, err := prog.openRawOfSink(cmd, *file, stream, sink)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, raw.Close()) }()
		if err := raw.SetSinkPaused(cmd.Context(), raw.Config.SinkID(sink), pause); err != nil {
			return fmt.Errorf("%s sink %s: %w", cmd.Name(), sink, err)
		}
		nodes := &streamNodes{dataDir: cfg.Node.DataDir, raw: raw}
		return showPause(cmd, pauseResult{stream, sink, pause, nodes.confirmPauses(cmd.Context(), *timeout)})
	}
	return cmd
}

// confirmPauses makes the nodes apply the markers, and returns why some may not have.
func (s *streamNodes) confirmPauses(ctx context.Context, timeout time.Duration) []string {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := s.send(waiting, node.ActionPauses)
	switch {
	case err != nil && waiting.Err() != nil:
		return []string{fmt.Sprintf("a node was still writing or starting after %v", timeout)}
	case err != nil:
		return []string{err.Error()}
	case s.raw.Shared() && !r.Cluster && !r.Runs:
		return []string{"no node is running here to contact the others"}
	case !s.raw.Shared() && !r.Runs:
		if locked, err := s.raw.Locked(ctx); locked || err != nil {
			return []string{"a node with another data_dir may be running this stream"}
		}
	}
	return append([]string{}, r.Unreachable...)
}

func showPause(cmd *cobra.Command, r pauseResult) error {
	err := show(cmd, r, func(to io.Writer) error {
		_, err := fmt.Fprintf(to, "sink %s/%s is %s\n", r.Stream, r.Sink, map[bool]string{true: "paused", false: "resumed"}[r.Paused])
		return err
	})
	if err != nil || len(r.Unconfirmed) == 0 {
		return err
	}
	return exit.With(exit.Incomplete, fmt.Errorf("the change is stored, but not confirmed: %s; running nodes of this version apply it within %v, and `twgd status` shows it",
		strings.Join(r.Unconfirmed, "; "), pipeline.PausePoll))
}
