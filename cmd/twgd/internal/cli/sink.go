package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

func (prog *Program) sinkCommand() *cobra.Command {
	return group("sink", "Manage sinks", "  twgd sink accept-rejects -c twgd.yaml orders/db --topic customers", prog.acceptRejects(), prog.sinkKeepEarlierRows(), prog.sinkRebuild(), prog.sinkPause(), prog.sinkResume())
}

// acceptedRejects is the result of `sink accept-rejects`.
type acceptedRejects struct {
	Stream   string `json:"stream"`
	Sink     string `json:"sink"`
	Topic    string `json:"topic"`
	Accepted bool   `json:"accepted"`
}

func (prog *Program) acceptRejects() *cobra.Command {
	cmd := &cobra.Command{
		Use: "accept-rejects -c FILE STREAM/SINK --topic T", Short: "Allow a sink to reject all records of a topic",
		Long: "If a sink rejects all records of a topic for the same reason, the topic is blocked. This command unblocks it:\n" +
			"the records go to the reject log and the quarantine. The setting applies to all nodes until you use --undo.",
		Example: "  twgd sink accept-rejects -c twgd.yaml orders/db --topic customers",
		Args:    usage(cobra.ExactArgs(1)),
	}
	file := configFlag(cmd)
	topic := cmd.Flags().String("topic", "", "the topic")
	undo := cmd.Flags().Bool("undo", false, "block the topic again if the sink rejects all of its records")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		stream, sink, ok := strings.Cut(args[0], "/")
		if !ok || *topic == "" {
			return exit.With(exit.Usage, fmt.Errorf("STREAM/SINK and --topic are required; see `%s --help`", cmd.CommandPath()))
		}
		_, s, err := prog.openRawOfSink(cmd, *file, stream, sink)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.Close()) }()
		if _, err := partitionsOf(cmd.Context(), s, *topic, -1); err != nil {
			return err
		}
		decide, text := rejects.Accept, "sink %s may reject all records of topic %s; this takes effect within a minute\n"
		if *undo {
			decide, text = rejects.Withdraw, "sink %s may no longer reject all records of topic %s\n"
		}
		if err := decide(cmd.Context(), s.Bucket, s.Config.Name, s.Config.SinkID(sink), *topic); err != nil {
			return err
		}
		return show(cmd, acceptedRejects{stream, sink, *topic, !*undo}, func(to io.Writer) error {
			_, err := fmt.Fprintf(to, text, sink, *topic)
			return err
		})
	}
	return cmd
}

// openRawOfSink loads the configuration, and opens the raw store of a stream that has the sink.
func (prog *Program) openRawOfSink(cmd *cobra.Command, file, stream, sink string) (*nodeconfig.Config, *pipeline.RawReader, error) {
	cfg, err := prog.loadForStream(cmd, file, stream)
	if err != nil {
		return nil, nil, err
	}
	c, err := one(cfg, stream)
	if err != nil {
		return nil, nil, err
	}
	if names := c.SinkNames(); !slices.Contains(names, c.SinkID(sink)) {
		return nil, nil, exit.With(exit.Usage, fmt.Errorf("stream %s has no sink %q; it has %s", stream, sink, strings.Join(names, ", ")))
	}
	raw, err := pipeline.OpenRaw(cmd.Context(), c)
	return cfg, raw, err
}
