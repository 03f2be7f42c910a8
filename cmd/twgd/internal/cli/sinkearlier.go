package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/sources"
)

// keptRows is the result of `sink keep-earlier-rows`.
type keptRows struct {
	Stream string `json:"stream"`
	Sink   string `json:"sink"`
	Kept   bool   `json:"kept"`
}

func (prog *Program) sinkKeepEarlierRows() *cobra.Command {
	cmd := &cobra.Command{
		Use: "keep-earlier-rows -c FILE STREAM/SINK", Short: "Allow a sink to add to the rows of an earlier raw store",
		Long: "After raw is deleted or replaced, a source other than Kafka starts over, and a sink that has rows of the earlier\n" +
			"raw store is blocked. This command unblocks it. Records that the source delivers again are then written twice.\n" +
			"It also lets a new stream start beside the rows of a stream that is no longer configured.\n" +
			"The setting applies to all nodes until you use --undo, or replace raw again.",
		Example: "  twgd sink keep-earlier-rows -c twgd.yaml orders/db",
		Args:    usage(cobra.ExactArgs(1)),
	}
	file := configFlag(cmd)
	undo := cmd.Flags().Bool("undo", false, "report the earlier rows as a finding of the audit again")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		stream, sink, ok := strings.Cut(args[0], "/")
		if !ok {
			return exit.With(exit.Usage, fmt.Errorf("STREAM/SINK is required; see `%s --help`", cmd.CommandPath()))
		}
		_, s, err := prog.openRawOfSink(cmd, *file, stream, sink)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.Close()) }()
		_, unborn := s.Raw.Identity(cmd.Context())
		if _, numbered := s.Config.Source.Options.(sources.Described); !numbered && unborn == nil {
			return exit.With(exit.Usage, fmt.Errorf("stream %s reads Kafka, whose records keep their ids in a new raw store, so this command does not apply; see `twgd status` for why a sink is blocked", stream))
		}
		if err := s.KeepEarlierRows(cmd.Context(), s.Config.SinkID(sink), !*undo); err != nil {
			return err
		}
		text := "sink %s may add to the rows of earlier raw stores; this takes effect within a minute\n"
		if *undo {
			text = "the audit reports rows of earlier raw stores in sink %s again\n"
		}
		return show(cmd, keptRows{stream, sink, !*undo}, func(to io.Writer) error {
			_, err := fmt.Fprintf(to, text, sink)
			return err
		})
	}
	return cmd
}
