package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

// dismissFlags are the flags of `quarantine dismiss`.
type dismissFlags struct {
	records   []string
	all, undo bool
}

func (prog *Program) quarantineDismiss() *cobra.Command {
	var f dismissFlags
	cmd := prog.readingWith(&cobra.Command{
		Use: "dismiss -c FILE (--record RECORD | --all) [--undo]", Short: "Accept that rejected records will not be loaded",
		Long: "Closes rejects that you have reviewed, in all sinks that have them. They no longer fail `audit --strict`, and `apply` does not retry them.\n" +
			"Raw and the quarantine keep the records until they expire; `twgd forget --record` erases them.",
		Example: "  twgd quarantine dismiss -c twgd.yaml --record orders/0@3",
	}, f.run)
	cmd.Flags().StringArrayVar(&f.records, "record", nil, recordUsage)
	cmd.Flags().BoolVar(&f.all, "all", false, "all records that are rejected now")
	cmd.Flags().BoolVar(&f.undo, "undo", false, "open dismissed rejects again")
	return cmd
}

func (f *dismissFlags) run(cmd *cobra.Command, cfg *nodeconfig.Config, r *pipeline.RawReader, partitions []record.Partition) error {
	ctx := cmd.Context()
	if f.all == (len(f.records) > 0) {
		return exit.With(exit.Usage, errors.New("give either --record or --all; `twgd quarantine causes` lists the rejected records"))
	}
	named, err := parseRecords(f.records, partitions)
	if err != nil {
		return exit.With(exit.Usage, err)
	}
	running, err := permit.Running(ctx, r.Bucket, r.Config.Name)
	if err != nil {
		return err
	}
	if running {
		return errors.New("a sink is being rewritten, which also updates its rejects; try again when `twgd apply` has finished")
	}
	logged, err := readRejects(ctx, r.Config, r.Config.SinkNames())
	if err != nil {
		return err
	}
	if err := logged.checkRejected(named); err != nil {
		return exit.With(exit.Usage, err)
	}
	changed, err := f.store(ctx, r, logged, named, partitions)
	if err != nil {
		return err
	}
	(&streamNodes{dataDir: cfg.Node.DataDir, raw: r}).syncCounts(ctx)
	return show(cmd, map[string]int64{"records": changed}, func(to io.Writer) error {
		outcome := "dismissed"
		if f.undo {
			outcome = "opened again"
		}
		_, err := fmt.Fprintf(to, "%s: %s %s\n", r.Config.DisplayName(), plural.Count(changed, "rejected record"), outcome)
		return err
	})
}

// checkRejected returns an error if no sink has ever rejected one of the records.
func (l loggedRejects) checkRejected(records recordSet) error {
	for p, others := range records {
		for _, ofSink := range l {
			others = others.Difference(ofSink[p].Logged.All())
		}
		if others.Len() > 0 {
			return fmt.Errorf("no sink has rejected %v@%d; `twgd quarantine causes` lists the rejected records", p, others.Spans()[0].From)
		}
	}
	return nil
}

// store returns the number of records whose state it has changed.
func (f *dismissFlags) store(ctx context.Context, r *pipeline.RawReader, logged loggedRejects, named recordSet, partitions []record.Partition) (int64, error) {
	repairs := rejects.Repairs{Bucket: r.Bucket, Stream: r.Config.Name}
	changed := recordSet{}
	for sink, byPartition := range logged {
		for p, state := range byPartition {
			offsets := state.Open()
			if f.undo {
				offsets = state.Dismissed
			}
			if !f.all {
				offsets = offsets.Intersection(named[p])
			}
			if offsets.Len() == 0 || !slices.Contains(partitions, p) {
				continue
			}
			if err := repairs.SetDismissed(ctx, sink, p, state.Logged, offsets, !f.undo); err != nil {
				return 0, fmt.Errorf("sink %s: %w", sink, err)
			}
			for _, span := range offsets.Spans() {
				changed.add(p, span)
			}
		}
	}
	return changed.count(), nil
}
