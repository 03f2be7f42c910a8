package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/rollout"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/period"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

func (prog *Program) planCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "plan -c FILE [--check]", Short: "Show what it takes for existing tables to follow the configuration",
		Long: "Compares the configuration with the stored state, the destinations and the findings of audits, and tries\n" +
			"each edit on a sample of raw. It changes nothing. Example values are shown only on a terminal.\n\n" +
			"Exit codes: 0 the configuration can be applied, 5 it cannot. With --check, 3 if steps are pending or a table is damaged.",
		Example: "  twgd plan\n  twgd plan -c twgd.yaml --check -o json",
		Args:    usage(cobra.NoArgs),
	}
	c := prog.newPlanning(cmd)
	check := cmd.Flags().Bool("check", false, "exit with code 3 if steps are pending or a table is damaged")
	cmd.RunE = c.with(func(r *planReport) error {
		if err := show(cmd, r, func(to io.Writer) error { return r.write(to, c.applyLine(), c.showsValues()) }); err != nil {
			return err
		}
		switch {
		case r.Blocked > 0:
			return exit.With(exit.Refused, errors.New("the configuration cannot be applied"))
		case *check && r.Pending+len(r.NodeProblems)+len(r.Unreachable)+len(r.Unfinished) > 0:
			return exit.With(exit.Audit, errors.New("--check: steps are pending"))
		case *check && r.hasDamage():
			return exit.With(exit.Audit, errors.New("--check: a table is damaged"))
		}
		return nil
	})
	return cmd
}

func (prog *Program) applyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "apply -c FILE [--yes]", Short: "Make existing tables follow the configuration, and repair them from raw",
		Long: "Shows the plan, asks, reloads the running nodes and runs the steps. Nodes may be running or stopped, here or\n" +
			"on other machines. If the command is killed, the nodes finish the steps. Ctrl-C cancels them; run it again to continue.\n" +
			"On a node's machine, run it as the same user as the node.\n\n" +
			"Exit codes: 0 applied, 1 a step failed, 3 some rows were not rewritten or repaired, 4 raw is corrupt, 5 refused.",
		Example: "  twgd apply\n  twgd apply -c twgd.yaml --yes --from 2026-01-31",
		Args:    usage(cobra.NoArgs),
	}
	c := prog.newPlanning(cmd)
	yes := cmd.Flags().Bool("yes", false, "do not ask")
	cmd.Flags().BoolVar(&c.noWait, "no-wait", false, "store the confirmed apply, and leave its steps to the nodes")
	cmd.RunE = c.with(func(r *planReport) error {
		err := c.apply(r, *yes)
		if err == nil && !c.noWait && slices.ContainsFunc(r.Streams, (*change.Plan).Preliminary) {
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
	noWait       bool

	nodes    planNodes
	streams  []*rollout.Stream
	progress *progress
}

func (prog *Program) newPlanning(cmd *cobra.Command) *planning {
	f := cmd.Flags()
	c := &planning{prog: prog, cmd: cmd, file: configFlag(cmd), stream: f.String("stream", "", "this stream only")}
	f.StringVar(&c.from, "from", "", "rewrite only a range: "+period.FromHelp)
	f.StringVar(&c.to, "to", "", period.ToHelp)
	f.BoolVar(&c.options.NewRowsOnly, "new-rows-only", false, "apply edits to new rows, and leave existing rows as they are")
	f.BoolVar(&c.options.Partial, "partial", false, "apply edits even if some rows cannot be rewritten, and keep those rows")
	f.BoolVar(&c.options.AllowLoss, "allow-loss", false, "permit steps that remove most rows, or values that raw cannot reproduce")
	f.BoolVar(&c.nodes.othersStopped, "others-stopped", false, "confirm that all nodes of release 0.4.0 or earlier which this command cannot reach are stopped")
	return c
}

// showsValues reports whether a person reads the output. A log would keep the values that a mask is meant to hide,
// and some CI services give their jobs a terminal.
func (c *planning) showsValues() bool {
	return !asJSON(c.cmd) && term.IsTerminal(int(os.Stdout.Fd())) && os.Getenv("CI") == ""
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
		for _, s := range c.streams {
			defer s.Close()
		}
		if err != nil {
			return damagedExit(err)
		}
		return use(r)
	}
}

func (c *planning) plan(ctx context.Context, cfg *nodeconfig.Config, r *planReport) error {
	c.streams = nil
	streams, err := chosen(cfg, *c.stream)
	if err != nil {
		return err
	}
	if _, mistakes := checkTables(ctx, cfg, false); len(mistakes) > 0 {
		return mistakes
	}
	c.progress = newProgress(c.cmd)
	defer c.progress.done()
	c.options.Log = slog.New(slog.NewTextHandler(c.cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	c.nodes.local, c.nodes.chosen, c.nodes.followed = &cfg.Node, streams, true
	c.nodes.want, err = node.DescribeFiles(cfg, c.prog.Version)
	if err != nil {
		return err
	}
	r.NodeProblems = c.nodes.survey(ctx)
	r.Reload = c.nodes.stale()
	for _, s := range streams {
		if err := c.planStream(ctx, s, r); err != nil {
			return fmt.Errorf("stream %s: %w", s.Name, err)
		}
	}
	for _, id := range c.nodes.names(func(f node.Files) bool { return f.Unreachable && !c.nodes.othersStopped }) {
		if c.nodes.followed {
			r.Unreachable = append(r.Unreachable, id)
		} else {
			r.NodeProblems = append(r.NodeProblems, "node "+id+" does not answer; start or upgrade it, or confirm with --others-stopped that it is stopped")
		}
	}
	r.count()
	return nil
}

// planStream adds the plan of one stream to a report.
func (c *planning) planStream(ctx context.Context, cfg *pipeline.Config, r *planReport) error {
	s := &rollout.Stream{Config: cfg, Files: c.nodes.want[cfg.Name], Local: c.nodes.localFor(cfg), OthersStopped: c.nodes.othersStopped, Progress: c.progress.tell}
	c.streams = append(c.streams, s)
	if err := s.Open(ctx); err != nil {
		return err
	}
	if err := s.MakePlan(ctx, c.options); err != nil {
		return err
	}
	c.nodes.followed = c.nodes.followed && s.Followed()
	r.Streams = append(r.Streams, s.Plan)
	r.Reload = slices.Compact(slices.Sorted(slices.Values(append(r.Reload, s.Stale()...))))

	r.remote = r.remote || len(s.Remote()) > 0
	if s.Unfinished() {
		r.Unfinished = append(r.Unfinished, s.Plan.Stream)
	}
	if len(s.Plan.Steps) > 0 && s.Unreached != nil {
		r.NodeProblems = append(r.NodeProblems, "stream "+s.Plan.Stream+": "+s.Unreached.Error())
	}
	return nil
}

// rollout returns the apply of the streams that have something to do.
func (c *planning) rollout(r *planReport) *rollout.Apply {
	idle := func(s *rollout.Stream) bool { return len(s.Plan.Steps)+len(s.Stale()) == 0 && !s.Unfinished() }
	a := &rollout.Apply{Streams: slices.DeleteFunc(slices.Clone(c.streams), idle), Options: c.options}
	a.NoWait = c.noWait && len(a.Streams) > 0
	a.Check = func(ctx context.Context) error {
		if problems := c.nodes.survey(ctx); len(problems) > 0 {
			return change.Refuse("%s; nothing was changed", problems[0])
		}
		return nil
	}
	a.Reload = func(ctx context.Context) (err error) {
		if len(c.nodes.stale()) > 0 {
			c.progress.tell("reloading the nodes")
			r.Notes, err = c.nodes.reload(ctx)
		}
		return err
	}
	return a
}

func (c *planning) apply(r *planReport, yes bool) error {
	ctx, out := c.cmd.Context(), c.cmd.OutOrStdout()
	if asJSON(c.cmd) {
		out = c.cmd.ErrOrStderr()
	}
	if err := r.write(withHints(c.cmd, termtext.NewWriter(out)), "", c.showsValues()); err != nil {
		return err
	}
	a := c.rollout(r)
	switch {
	case r.Blocked > 0 || len(r.NodeProblems) > 0:
		return exit.With(exit.Refused, errors.New("the configuration cannot be applied; nothing was changed"))
	case len(r.Reload)+len(a.Streams) == 0:
		r.Applied = true
		if r.hasDamage() {
			return exit.With(exit.Audit, errors.New("a table is still damaged"))
		}
		return nil
	case !yes && !confirmed(c.cmd, "Apply?"):
		return exit.With(exit.Refused, errors.New("nothing was changed; answer yes, or add --yes"))
	}
	err := a.Run(ctx)
	for _, s := range a.Streams {
		r.Notes = append(r.Notes, s.Notes...)
	}
	r.Stored = err == nil && a.NoWait
	r.Applied = err == nil && !a.NoWait && !slices.ContainsFunc(r.Streams, (*change.Plan).Preliminary)
	switch {
	case r.Applied:
		return c.checkUnrepairable(ctx)
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted, so the plan is not finished; run the same command again to continue")
	case errors.As(err, new(*change.RequestError)):
		return exit.With(exit.Refused, err)
	case errors.Is(err, change.ErrIncomplete):
		return exit.With(exit.Audit, err)
	}
	return damagedExit(fmt.Errorf("%w\nthe plan is not finished; run the same command again to continue", err))
}

// checkUnrepairable fails if the plan has listed damage that no rewrite repairs, and such damage is left after its steps.
func (c *planning) checkUnrepairable(ctx context.Context) error {
	isUnrepairable := func(f change.Report) bool { return isDamage(f) && !f.Repairable }
	for _, s := range c.streams {
		if !slices.ContainsFunc(s.Plan.Findings, isUnrepairable) {
			continue
		}
		left, err := s.Plan.CurrentFindings(ctx) // a step may have masked the rows, or accepted their loss
		if err != nil {
			return fmt.Errorf("stream %s: the plan was applied, but the findings could not be read again: %w", s.Plan.Stream, err)
		}
		if i := slices.IndexFunc(left, isUnrepairable); i >= 0 {
			return exit.With(exit.Audit, fmt.Errorf("the plan was applied, but %s", left[i]))
		}
	}
	return nil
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
