package cli

import (
	"cmp"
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

	"github.com/stream-arrow/twgd/cluster"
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
	return watchable(withTablesFlag(prog.asking(&cobra.Command{
		Use: "status -c FILE", Short: "Show the status of streams, sinks and the cluster",
		Example: "  twgd status -c twgd.yaml\n  twgd status -c twgd.yaml --tables orders",
	}, showStatus)))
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
	pattern := tablePattern(cmd)
	st, body, err := get[node.Overview](ctx, c, overviewWith(pattern))
	if err != nil {
		return err
	}
	return show(cmd, body, func(to io.Writer) error {
		if pattern != "" {
			return writeOnlyTables(to, &st, pattern)
		}
		happened, _, err := get[[]events.Event](ctx, c, "events")
		return errors.Join(err, writeStatus(to, &st, happened, term.IsTerminal(int(os.Stdout.Fd()))))
	})
}

// shownEvents is how many events `twgd status` ends with.
const shownEvents = 5

func writeStatus(to io.Writer, st *node.Overview, happened []events.Event, terminal bool) error {
	streams := problemsFirst(st.Streams)
	writeHeadline(to, streams)
	fmt.Fprintf(to, "node %s, twgd %s, up %s\n", st.Node.ID, st.Version, time.Duration(st.Node.Uptime)*time.Second)
	if st.Node.Memory != nil {
		fmt.Fprintln(to, " ", st.Node.Memory)
	}
	for _, n := range st.Nodes {
		if len(n.Waiting) > 0 {
			fmt.Fprintf(to, "  %s: restart required to apply %s\n", n.ID, strings.Join(n.Waiting, ", "))
		}
		if n.Error != "" {
			fmt.Fprintf(to, "  %s is unreachable and not included below: %s\n", n.ID, n.Error)
		} else if n.Config == node.ConfigUnknown {
			fmt.Fprintf(to, "  %s: configuration not compared, because it runs twgd %s\n", n.ID, n.Version)
		}
		if n.Unapplied != "" {
			fmt.Fprintf(to, "  %s: configuration not applied: %s\n", n.ID, termtext.Line(n.Unapplied))
		}
	}
	if err := writeStreamSummary(to, streams); err != nil {
		return err
	}
	if terminal && len(streams) > mostDetailed {
		fmt.Fprintln(to, "\nfor partitions and sinks, add `| less`")
		streams = nil
	}
	if len(st.Cluster) > 0 && string(st.Cluster) != "null" {
		var c cluster.Status
		if err := json.Unmarshal(st.Cluster, &c); err != nil {
			return fmt.Errorf("reading the cluster's status: %w", err)
		}
		fmt.Fprintln(to)
		writeCluster(to, &c)
	}
	for i := range streams {
		s := &streams[i]
		fmt.Fprintf(to, "\nstream %s: %s\n  %s\n", s.Name, s.State, termtext.Line(s.Verdict.Text))
		if s.Summary != "" {
			fmt.Fprintln(to, "  details:", termtext.Line(s.Reason))
		}
		if err := writePartitions(to, s, len(st.Nodes) > 1); err != nil {
			return err
		}
		if err := writeSinkStates(to, s); err != nil {
			return err
		}
		if err := writeSinkTables(to, s, ""); err != nil {
			return err
		}
		if err := writeTableCounts(to, s.Tables); err != nil {
			return err
		}
		fmt.Fprintf(to, "  rejected rows: %s", s.Quarantine.Records)
		if s.Quarantine.Shed > 0 {
			fmt.Fprintf(to, ", %s of them omitted from the quarantine", s.Quarantine.Shed)
		}
		fmt.Fprintln(to)
		writeDedup(to, s.Dedup)
		writeFlow(to, s.Flow, s.Behind)
	}
	if len(happened) > 0 {
		fmt.Fprintln(to, "\nrecent events")
	}
	for _, e := range happened[:min(len(happened), shownEvents)] {
		fmt.Fprintf(to, "  %s  %s\n", e.Time.Local().Format(time.DateTime), eventText(&e, len(st.Nodes) > 1))
	}
	return nil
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

// mostPartitions is how many partitions are shown: of more, those that are the furthest behind.
const mostPartitions = 20

// writePartitions prints a table. The reasons of held partitions follow below, because they are too
// long for a column; the one that the verdict has is not repeated.
func writePartitions(to io.Writer, s *pipeline.Status, several bool) error {
	shown := s.Partitions
	if len(shown) > mostPartitions {
		shown = slices.SortedStableFunc(slices.Values(shown), func(a, b pipeline.PartitionStatus) int { return cmp.Compare(b.Lag, a.Lag) })[:mostPartitions]
	}
	w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
	node := func(name string) string {
		if several {
			return "\t" + name
		}
		return ""
	}
	fmt.Fprintf(w, "  partition\t%s\tcommitted\tend\tlag%s\n", intakeLabel(s), node("node"))
	for _, p := range shown {
		fmt.Fprintf(w, "  %s/%d\t%s\t%s\t%s\t%s%s\n", p.Topic, p.Number, p.RawNext, p.Committed, p.End, p.Lag, node(p.Node))
	}
	err := w.Flush()
	if n := len(s.Partitions) - len(shown); n > 0 {
		fmt.Fprintf(to, "  and %d more partitions; -o json lists all\n", n)
	}
	for _, u := range s.Unread[:min(len(s.Unread), mostPartitions)] {
		if u.Owner != "" {
			fmt.Fprintf(to, "  %s/%d is not assigned to a reachable node; its last owner is %s\n", u.Topic, u.Number, termtext.Line(u.Owner))
		}
	}
	for _, p := range shown {
		if p.Adopted {
			fmt.Fprintf(to, "  %s/%d is adopted: no source reads it\n", p.Topic, p.Number)
		}
	}
	for _, p := range s.Partitions {
		if p.Copy != nil {
			fmt.Fprintf(to, "  copying %s\n", termtext.Line(p.Topic+": "+p.Copy.String()))
		}
		if p.Held != "" && !strings.Contains(s.Verdict.Text, p.Held) {
			fmt.Fprintf(to, "  %s/%d is held: %s\n", p.Topic, p.Number, termtext.Line(p.Held))
		}
	}
	return err
}

// intakeLabel names the stage between the source and the sinks.
func intakeLabel(s *pipeline.Status) string {
	if s.Sole {
		return "read"
	}
	return "raw"
}

// writeSinkStates prints a table, and the sinks' errors below it.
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
	err := w.Flush()
	for _, k := range s.Sinks {
		if k.LastError != "" && !strings.Contains(s.Verdict.Text, k.LastError) {
			fmt.Fprintf(to, "  %s: %s\n", k.Name, termtext.Line(k.LastError))
		}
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
	for _, line := range completenessLines(s, time.Now()) {
		fmt.Fprintln(to, " ", line)
	}
	for _, line := range auditLines(s) {
		fmt.Fprintln(to, " ", line.Text)
	}
	for _, line := range s.SourceWarnings {
		fmt.Fprintln(to, "  source:", termtext.Line(line))
	}
	for _, line := range s.Pending {
		fmt.Fprintln(to, "  pending:", termtext.Line(line))
	}
	for _, line := range misfitLines(s) {
		fmt.Fprintln(to, " ", line)
	}
	return err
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

func writeFlow(to io.Writer, f *pipeline.FlowStatus, behind pipeline.Count) {
	if f == nil {
		return
	}
	stage := strings.TrimSpace(f.Bottleneck + " " + f.Sink)
	if f.Bottleneck == flow.Source && behind <= 0 { // nothing is known to wait in the source
		stage = "none"
	}
	fmt.Fprintf(to, "  bottleneck: %s; flow control: %s%s; ingest pressure: %.0f%%\n", stage, f.State, because(f.Reason), 100*f.Pressure)
	if f.Advice != "" {
		fmt.Fprintf(to, "  advice: %s\n", f.Advice)
	}
}
