package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/period"
	"github.com/stream-arrow/twgd/internal/tabledef"
	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

func (prog *Program) planCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "plan -c FILE [--check]", Short: "Show what it takes for existing tables to follow the configuration",
		Long: "Compares the configuration with the stored state, the destinations and the findings of audits. It changes nothing.\n\n" +
			"Exit codes: 0 the configuration can be applied, 5 it cannot. With --check, 3 if steps are pending.",
		Example: "  twgd plan\n  twgd plan -c twgd.yaml --check -o json",
		Args:    usage(cobra.NoArgs),
	}
	c := prog.newPlanning(cmd)
	check := cmd.Flags().Bool("check", false, "exit with code 3 if steps are pending")
	cmd.RunE = c.with(func(r *planReport) error {
		if err := show(cmd, r, func(to io.Writer) error { return r.write(to, " Run `"+c.applyLine()+"`.") }); err != nil {
			return err
		}
		switch {
		case r.Blocked > 0:
			return exit.With(exit.Refused, errors.New("the configuration cannot be applied"))
		case *check && r.Pending+len(r.NodeProblems) > 0:
			return exit.With(exit.Audit, errors.New("--check: steps are pending"))
		}
		return nil
	})
	return cmd
}

func (prog *Program) applyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "apply -c FILE [--yes]", Short: "Make existing tables follow the configuration, and repair them from raw",
		Long: "Shows the plan, asks, reloads the running nodes and runs the steps. Nodes may be running or stopped. It is safe to\n" +
			"interrupt the command; run it again to continue. Run it as the same user as the node.\n\n" +
			"Exit codes: 0 applied, 1 a step failed, 3 some rows were not rewritten, 4 raw is corrupt, 5 refused.",
		Example: "  twgd apply\n  twgd apply -c twgd.yaml --yes --from 2026-01-31",
		Args:    usage(cobra.NoArgs),
	}
	c := prog.newPlanning(cmd)
	yes := cmd.Flags().Bool("yes", false, "do not ask")
	cmd.RunE = c.with(func(r *planReport) error {
		err := c.apply(r, *yes)
		if err == nil && slices.ContainsFunc(r.Streams, (*change.Plan).Preliminary) {
			err = c.with(func(rest *planReport) error {
				defer r.add(rest)
				if slices.ContainsFunc(rest.Streams, (*change.Plan).Preliminary) {
					return errors.New("the sinks still cannot be planned; see `twgd plan`")
				}
				return c.apply(rest, *yes)
			})(cmd, nil)
		}
		c.progress.done()
		return errors.Join(err, show(cmd, r, r.writeOutcomes))
	})
	return cmd
}

// planning is what `plan` and `apply` have in common.
type planning struct {
	prog         *Program
	cmd          *cobra.Command
	file, stream *string
	from, to     string
	options      change.Options

	nodes    planNodes
	progress *progress
}

func (prog *Program) newPlanning(cmd *cobra.Command) *planning {
	f := cmd.Flags()
	c := &planning{prog: prog, cmd: cmd, file: configFlag(cmd), stream: f.String("stream", "", "this stream only")}
	f.StringVar(&c.from, "from", "", "rewrite only a range: "+period.FromHelp)
	f.StringVar(&c.to, "to", "", period.ToHelp)
	f.BoolVar(&c.options.NewRowsOnly, "new-rows-only", false, "apply edits to new rows, and leave existing rows as they are")
	f.BoolVar(&c.options.Partial, "partial", false, "apply edits even if some rows cannot be rewritten, and keep those rows")
	f.BoolVar(&c.options.AllowLoss, "allow-loss", false, "permit steps that discard rows which raw cannot reproduce")
	f.BoolVar(&c.nodes.othersStopped, "others-stopped", false, "confirm that all nodes this command cannot reach are stopped")
	return c
}

// applyLine returns the command that runs this plan.
func (c *planning) applyLine() string {
	line := "twgd apply -c " + *c.file
	for _, name := range []string{"stream", "from", "to", "new-rows-only", "partial", "allow-loss", "others-stopped"} {
		if f := c.cmd.Flag(name); f.Changed {
			line += strings.TrimSuffix(" --"+name+"="+f.Value.String(), "=true")
		}
	}
	return line
}

// with returns a command that makes the plan and passes it to use.
func (c *planning) with(use func(*planReport) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) (err error) {
		if c.options.Range, err = period.Parse(c.from, c.to); err != nil {
			return exit.With(exit.Usage, err)
		}
		if c.options.NewRowsOnly && c.from+c.to != "" {
			return exit.With(exit.Usage, errors.New("--new-rows-only cannot be combined with --from or --to"))
		}
		cfg, err := c.prog.loadFor(cmd, *c.file)
		if err != nil {
			return err
		}
		r := &planReport{Streams: []*change.Plan{}}
		err = c.plan(cmd.Context(), cfg, r)
		for _, p := range r.Streams {
			defer p.Close()
		}
		if err != nil {
			return damagedExit(err)
		}
		return use(r)
	}
}

func (c *planning) plan(ctx context.Context, cfg *nodeconfig.Config, r *planReport) error {
	streams, err := chosen(cfg, *c.stream)
	if err != nil {
		return err
	}
	if _, mistakes := checkTables(ctx, cfg, false); len(mistakes) > 0 {
		return mistakes
	}
	c.progress = newProgress(c.cmd)
	defer c.progress.done()
	c.options.Progress = c.progress.tell
	c.options.Log = slog.New(slog.NewTextHandler(c.cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	r.Reload, r.NodeProblems = c.nodes.survey(ctx, cfg, streams, c.prog.Version)
	for _, s := range streams {
		if _, ok := s.Source.Options.(tabledef.Source); ok {
			r.sourceTables = true
		}
		var unreached error
		c.options.Nodes, unreached = c.nodes.of(ctx, s)
		p, err := s.Plan(ctx, c.options)
		if err != nil {
			return fmt.Errorf("stream %s: %w", s.Name, err)
		}
		if r.Streams = append(r.Streams, p); len(p.Steps) == 0 {
			continue
		}
		if c.nodes.changed = append(c.nodes.changed, s); unreached != nil {
			r.NodeProblems = append(r.NodeProblems, "stream "+p.Stream+": "+unreached.Error())
		}
	}
	r.count()
	return nil
}

func (c *planning) apply(r *planReport, yes bool) error {
	ctx, out := c.cmd.Context(), c.cmd.OutOrStdout()
	if asJSON(c.cmd) {
		out = c.cmd.ErrOrStderr()
	}
	if err := r.write(termtext.NewWriter(out), ""); err != nil {
		return err
	}
	switch {
	case r.Blocked > 0 || len(r.NodeProblems) > 0:
		return exit.With(exit.Refused, errors.New("the configuration cannot be applied; nothing was changed"))
	case len(r.Reload)+len(c.nodes.changed) == 0:
		r.Applied = true
		return nil
	case !yes && !confirmed(c.cmd, "Apply?"):
		return exit.With(exit.Refused, errors.New("nothing was changed; answer yes, or add --yes"))
	}
	err := c.nodes.reachAll(ctx)
	if err == nil {
		err = change.Apply(ctx, r.Streams, func(ctx context.Context) (err error) {
			if len(r.Reload) > 0 {
				c.progress.tell("reloading the nodes")
				r.Notes, err = c.nodes.reload(ctx)
			}
			return err
		})
	}
	r.Applied = err == nil && !slices.ContainsFunc(r.Streams, (*change.Plan).Preliminary)
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*pipeline.RequestError)):
		return exit.With(exit.Refused, err)
	case errors.Is(err, change.ErrIncomplete):
		return exit.With(exit.Audit, err)
	}
	return damagedExit(fmt.Errorf("%w\nthe plan is not finished; run the same command again to continue", err))
}

// planNotes returns what the plan of a stream means for a node that runs before it is applied.
func planNotes(ctx context.Context, s *pipeline.Config) (notes []string) {
	limited, cancel := context.WithTimeout(ctx, connectPatience)
	defer cancel()
	p, err := s.Plan(limited, change.Options{})
	if err != nil {
		return append(s.Warnings(ctx), "stream "+s.DisplayName()+": the sinks were not compared with the configuration; `twgd plan` shows why")
	}
	defer p.Close()
	for _, text := range change.Warnings(p.Steps) {
		notes = append(notes, "stream "+p.Stream+": "+termtext.Line(text))
	}
	return notes
}
