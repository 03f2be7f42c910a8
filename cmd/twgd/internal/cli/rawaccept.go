package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

func (prog *Program) rawAcceptGapsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "accept-gaps -c FILE", Short: "Let tables count as complete although records or rows were lost",
		Long: "A loss of records holds back the time through which its topic's tables are complete, and with it `twgd wait`.\n" +
			"This command accepts the losses that have been recorded so far. It changes no record, and audits still list them.\n" +
			"With --kind, it accepts the findings of that kind instead, unless `twgd apply` can repair them.",
		Example: "  twgd raw accept-gaps -c twgd.yaml --stream orders --topic orders",
	}
	kind := cmd.Flags().String("kind", change.Gap, "accept the findings of this `kind`, which `twgd status` and `twgd plan` name")
	sink := cmd.Flags().String("sink", "", "with --kind: this sink only")
	return prog.reading(cmd, func(cmd *cobra.Command, s *pipeline.RawReader, partitions []record.Partition) error {
		if *kind != change.Gap {
			return acceptFindings(cmd, s, *kind, *sink)
		}
		if *sink != "" {
			return exit.With(exit.Usage, errors.New("lost records are accepted for all sinks; omit --sink, or add --kind"))
		}
		if err := s.Config.NeedsRaw(); err != nil {
			return exit.With(exit.Usage, err)
		}
		accepted, err := s.AcceptGaps(cmd.Context(), partitions)
		shown := show(cmd, append([]pipeline.AcceptedGap{}, accepted...), func(to io.Writer) error {
			for _, g := range accepted {
				lacking := "raw"
				if g.Sink != "" {
					lacking = "sink " + s.Config.SinkDisplayName(g.Sink)
				}
				fmt.Fprintf(to, "accepted: %s lacks offsets %v of %s/%d\n", lacking, g.Span, termtext.Line(g.Topic), g.Partition)
			}
			if len(accepted) == 0 && err == nil {
				fmt.Fprintln(to, "no loss holds back a time")
			}
			return nil
		})
		return cmp.Or(err, shown)
	})
}

func acceptFindings(cmd *cobra.Command, s *pipeline.RawReader, kind, sink string) error {
	if cmd.Flags().Changed("partition") {
		return exit.With(exit.Usage, errors.New("--kind accepts the findings of whole topics; omit --partition"))
	}
	accepted, err := s.AcceptFindings(cmd.Context(), kind, sink, cmd.Flag("topic").Value.String())
	if errors.As(err, new(*pipeline.RequestError)) {
		return exit.With(exit.Usage, errors.New(nodeconfig.CompleteHints(err.Error(), cmd.Flag("config").Value.String())))
	} else if err != nil {
		return err
	}
	return show(cmd, append([]pipeline.Finding{}, accepted...), func(to io.Writer) error {
		for _, f := range accepted {
			fmt.Fprintln(to, "accepted:", termtext.Line(f.Text))
		}
		if len(accepted) == 0 {
			fmt.Fprintln(to, "no finding of that kind is open")
		}
		return nil
	})
}
