package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/change/merged"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

func (prog *Program) statusCommand() *cobra.Command {
	cmd := watchable(withTablesFlag(prog.asking(&cobra.Command{
		Use: "status -c FILE", Short: "Show the status of streams, sinks and the cluster",
		Example: "  twgd status -c twgd.yaml\n  twgd status -c twgd.yaml --all\n  twgd status -c twgd.yaml --tables orders",
	}, showStatus)))
	cmd.Flags().Bool("all", false, "list every stream, partition and table, instead of only those that need attention")
	return cmd
}

// answerFor is how long the node may take to answer.
const answerFor = 10 * time.Second

// asking makes a command that shows something of the running node.
func (prog *Program) asking(cmd *cobra.Command, show func(context.Context, *cobra.Command, *admin.Client) error) *cobra.Command {
	cmd.Args = usage(cobra.NoArgs)
	file := configFlag(cmd)
	address := cmd.Flags().String("url", "", "read the HTTP port of a node on another machine, with the password in $"+admin.PasswordVariable)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("url") {
			c, err := admin.Remote(*address)
			if err != nil {
				return exit.With(exit.Usage, fmt.Errorf("--url: %w", err))
			}
			return show(cmd.Context(), cmd, c)
		}
		c, _, err := prog.dial(cmd.Context(), *file)
		if errors.Is(err, admin.ErrNoNode) {
			return fmt.Errorf("%w\nif the nodes run on other machines, add --url http://HOST:7480 instead", err)
		}
		if err != nil {
			return err
		}
		return show(cmd.Context(), cmd, c)
	}
	return cmd
}

// get asks the node for one of its views.
func get[T any](ctx context.Context, c *admin.Client, view string) (v T, body json.RawMessage, err error) {
	_, text, err := c.Get(ctx, "/"+view)
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	if err != nil {
		name, _, _ := strings.Cut(view, "?")
		return v, nil, fmt.Errorf("reading the %s: %w", name, err)
	}
	return v, text, nil
}

func showStatus(ctx context.Context, cmd *cobra.Command, c *admin.Client) error {
	ctx, cancel := context.WithTimeout(ctx, answerFor)
	defer cancel()
	all, err := cmd.Flags().GetBool("all")
	if err != nil {
		return err
	}
	pattern := tablePattern(cmd)
	view := overviewWith(pattern)
	if all && pattern == "" {
		view = overviewWith("*")
	}
	st, body, err := get[node.Overview](ctx, c, view)
	if err != nil {
		return err
	}
	return show(cmd, body, func(to io.Writer) error {
		if pattern != "" {
			return writeOnlyTables(to, &st, pattern)
		}
		happened, _, err := get[[]events.Event](ctx, c, "events")
		report := statusReport{all: all, terminal: term.IsTerminal(int(os.Stdout.Fd()))}
		return errors.Join(err, report.write(to, &st, happened))
	})
}

// eventText is an event as one line.
func eventText(e *events.Event, several bool) string {
	text := termtext.Line(e.String())
	if len(e.Nodes) > 0 {
		text = strings.Join(e.Nodes, ", ") + ": " + text
	} else if several {
		text = e.Node + ": " + text
	}
	if e.Count > 1 {
		text += fmt.Sprintf(" (%d times since %s)", e.Count, e.Since.Local().Format(time.TimeOnly))
	}
	return text
}

// writeDedup prints how many records are duplicates, and why some were not checked.
func writeDedup(to io.Writer, d *pipeline.DedupStatus) {
	if d == nil {
		return
	}
	fmt.Fprintf(to, "  duplicates: %d of %d records checked", d.Duplicates, d.Checked)
	if d.Mode == "drop" {
		fmt.Fprintf(to, ", %d dropped", d.Dropped)
	}
	fmt.Fprintf(to, "; %s, %s\n", reasons("not checked", d.Unavailable), reasons("without content", d.Unkeyed))
	if d.Reason != "" {
		fmt.Fprintf(to, "  deduplication suspended: %s\n", d.Reason)
	}
	if d.Held != nil && *d.Held < d.Window {
		fmt.Fprintf(to, "  duplicates: only the last %s are compared instead of %s, because dedup.max_entries is reached\n", seconds(*d.Held), seconds(d.Window))
	}
}

// reasons formats counts by reason.
func reasons(what string, by map[string]int64) string {
	var each []string
	for _, r := range slices.Sorted(maps.Keys(by)) {
		if by[r] > 0 {
			each = append(each, fmt.Sprintf("%s %d", r, by[r]))
		}
	}
	return fmt.Sprintf("%d %s%s", total(by), what, because(strings.Join(each, ", ")))
}

func total(byReason map[string]int64) (n int64) {
	for _, v := range byReason {
		n += v
	}
	return n
}

func seconds(s float64) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(time.Second)
}

// intakeLabel names the stage between the source and the sinks.
func intakeLabel(s *pipeline.Status) string {
	if s.Sole {
		return "read"
	}
	return "raw"
}

// writeSinkStates prints a table of the sinks.
func writeSinkStates(to io.Writer, s *pipeline.Status) error {
	w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
	fmt.Fprintln(w, "  sink\tstate\tcovered\tbehind\tdelay\trecords/s\tETA")
	for _, k := range s.Sinks {
		done := "-" // what it lacks is in its open files and transactions
		if k.State != "live" {
			done = duration(k.Done)
		}
		covered := k.Covered.String()
		if len(s.Partitions) == 0 {
			covered = "-" // it counts the partitions that are read
		}
		fmt.Fprintf(w, "  %s\t%s\t%s\t%s\t%s\t%.0f\t%s\n", k.Name, k.State, covered, k.Behind, duration(k.Delay), k.Rate, done)
	}
	return w.Flush()
}

// writeRemarks prints the warnings and findings of a stream that its verdict does not have.
func writeRemarks(to io.Writer, s *pipeline.Status) {
	for _, k := range s.Sinks {
		for _, warning := range k.Warnings {
			fmt.Fprintf(to, "  %s: %s\n", k.Name, termtext.Line(warning))
		}
		inHeadline := func(f pipeline.Finding) bool { return strings.Contains(s.Verdict.Text, f.Text) }
		for _, line := range findingLines(slices.DeleteFunc(slices.Clone(k.Findings), inHeadline)) {
			fmt.Fprintln(to, " ", line)
		}
		if k.Merged > 0 {
			fmt.Fprintf(to, "  %s: %s\n", k.Name, merged.Describe(k.Merged))
		}
		if len(k.LeftOut) > 0 {
			fmt.Fprintf(to, "  %s: the table has no column for %s\n", k.Name, termtext.Line(strings.Join(k.LeftOut, ", ")))
		}
	}
	for _, line := range s.SourceWarnings {
		fmt.Fprintln(to, "  source:", termtext.Line(line))
	}
	if !s.Applying { // these lines advise an apply
		for _, line := range s.Pending {
			fmt.Fprintln(to, "  pending:", termtext.Line(line))
		}
	}
	for _, line := range misfitLines(s) {
		fmt.Fprintln(to, " ", line)
	}
}

// auditLines describes the last audit of each sink, and that of raw if it adds something.
func auditLines(s *pipeline.Status) (lines []pipeline.Verdict) {
	add := func(name string, a *pipeline.AuditStatus) {
		level := "quiet"
		switch {
		case a.State == "failed":
			level = "bad"
		case a.FallingBehind:
			level = "warn"
		}
		lines = append(lines, pipeline.Verdict{Level: level, Text: name + ": " + termtext.Line(a.Text)})
	}
	if a := s.Audit; a != nil && (len(s.Sinks) == 0 || a.State != "verified" && !a.At.IsZero()) {
		add("stream", a)
	}
	for _, k := range s.Sinks {
		if k.Audit != nil {
			add(k.Name, k.Audit)
		}
	}
	return lines
}

// duration formats seconds, which may be unknown.
func duration(s *float64) string {
	if s == nil {
		return "?"
	}
	return seconds(*s).String()
}

func because(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + reason + ")"
}

// writeFlow prints what limits a stream. It prints that nothing does only with all.
func writeFlow(to io.Writer, s *pipeline.Status, all bool) {
	f := s.Flow
	if f == nil {
		return
	}
	stage := strings.TrimSpace(f.Bottleneck + " " + f.Sink)
	if f.Bottleneck == flow.Source && int64(s.Behind) <= s.Buffered { // nothing is known to wait in the source
		if !all && f.Reason == "" && f.Advice == "" {
			return
		}
		stage = "none"
	}
	fmt.Fprintf(to, "  bottleneck: %s; flow control: %s%s; ingest pressure: %.0f%%\n", stage, f.State, because(f.Reason), 100*f.Pressure)
	if f.Advice != "" {
		fmt.Fprintf(to, "  advice: %s\n", f.Advice)
	}
}
