package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/pipeline"
)

func (prog *Program) recoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover -c FILE [--stream S --sink K --from A --to B]",
		Short: "Show the recovery backlog, or replay offsets from raw into a sink",
		Long: "Without --sink, shows the gaps that recovery will fill. With --sink, replays the offsets [from, to) now, even if\n" +
			"they were written before: missing rows are added, existing rows are unchanged. To correct rows, use `twgd sink rebuild`.\n" +
			"Kafka, Flight and Zerobus sinks cannot tell which rows exist, and send the whole range again.",
		Example: "  twgd recover -c twgd.yaml\n  twgd recover -c twgd.yaml --stream orders --sink lake --topic orders --partition 0 --from 1000 --to 2000",
		Args:    usage(cobra.NoArgs),
	}
	file, stream := configFlag(cmd), streamFlag(cmd)
	var a pipeline.ReplayRequest
	f := cmd.Flags()
	f.StringVar(&a.Sink, "sink", "", "the sink to replay into")
	f.StringVar(&a.Topic, "topic", "", "this topic only")
	partition := f.Int32("partition", -1, "this partition only")
	f.Int64Var(&a.From, "from", 0, "the first offset")
	f.Int64Var(&a.To, "to", 0, "the offset after the last one")
	f.BoolVar(&a.Skip, "skip-quarantine", false, "keep rejects of this replay out of the quarantine; the reject log always has them")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		a.Stream = *stream
		if *partition >= 0 {
			a.Partition = partition
		}
		if a.Sink == "" {
			for _, name := range []string{"from", "to", "topic", "partition", "skip-quarantine"} {
				if f.Changed(name) {
					return exit.With(exit.Usage, fmt.Errorf("--%s needs --sink, the sink to fill; see `%s --help`", name, cmd.CommandPath()))
				}
			}
		} else if !f.Changed("from") || !f.Changed("to") {
			return exit.With(exit.Usage, errors.New("--sink needs --from, the first offset to replay, and --to, the offset after the last one"))
		} else if err := offsets(a.From, a.To); err != nil {
			return err
		}
		c, _, err := prog.dial(*file)
		if err != nil {
			return err
		}
		if a.Sink == "" {
			return showWindows(cmd, c, a.Stream)
		}
		return replayNow(cmd, c, a)
	}
	return cmd
}

func showWindows(cmd *cobra.Command, c *admin.Client, stream string) error {
	body, err := c.Call(cmd.Context(), "windows", struct{}{}, nil)
	if err != nil {
		return err
	}
	var all, rows []pipeline.BacklogStatus
	if err := json.Unmarshal(body, &all); err != nil {
		return err
	}
	rows = []pipeline.BacklogStatus{}
	for _, w := range all {
		if stream == "" || stream == w.Stream {
			rows = append(rows, w)
		}
	}
	return show(cmd, rows, func(to io.Writer) error {
		w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
		fmt.Fprintln(w, "stream\tsink\twindows\toffsets\toldest\tworking on\tlast error")
		for _, r := range rows {
			fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\t%s\n", r.Stream, r.Sink, r.Windows, r.Records,
				time.Duration(r.Oldest*float64(time.Second)).Round(time.Second), dash(r.Working), dash(r.Error))
		}
		return w.Flush()
	})
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func replayNow(cmd *cobra.Command, c *admin.Client, a pipeline.ReplayRequest) error {
	p := newProgress(cmd)
	body, err := call(cmd.Context(), c, "recover", a, func(step pipeline.ReplayProgress) {
		p.tell(fmt.Sprintf("replaying %s: %d of %s", step.Partition, step.Done, plural.Count(step.Windows, "window")))
	})
	p.done()
	if err != nil {
		return err
	}
	var r pipeline.ReplayResult
	if err := json.Unmarshal(body, &r); err != nil {
		return err
	}
	return show(cmd, r, func(to io.Writer) error {
		if r.Windows == 0 {
			_, err := fmt.Fprintln(to, "nothing to replay: no rows are missing, or raw (the source, in a stream without raw) has no records in this range")
			return err
		}
		if r.Resent {
			_, err := fmt.Fprintf(to, "sent %s from %s again, %d rejected\nwarning: this sink cannot skip existing rows, so the destination may have them twice; their record ids are the same\n",
				plural.Count(r.Rows, "row"), plural.Count(r.Partitions, "partition"), r.Rejected)
			return err
		}
		_, err := fmt.Fprintf(to, "replayed %s from %s (existing rows are unchanged): %d previously rejected and now written, %d rejected\n",
			plural.Count(r.Rows, "row"), plural.Count(r.Partitions, "partition"), r.Repaired, r.Rejected)
		return err
	})
}

// call is Client.Call with typed progress steps.
func call[T any](ctx context.Context, c *admin.Client, name string, args any, step func(T)) (json.RawMessage, error) {
	return c.Call(ctx, name, args, func(body json.RawMessage) {
		var v T
		if json.Unmarshal(body, &v) == nil {
			step(v)
		}
	})
}
