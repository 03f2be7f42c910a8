package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

// This file shows the tables of sinks that have one for each topic, in `twgd status` and `twgd top`.

// withTablesFlag adds the flag that tablePattern reads.
func withTablesFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().String("tables", "", "list the sinks' tables whose names contain this `text`, instead of the worst ones; '*' lists all")
	return cmd
}

func tablePattern(cmd *cobra.Command) string { return cmd.Flag("tables").Value.String() }

// overviewWith returns the view that lists the tables with a pattern, which may be empty.
func overviewWith(pattern string) string {
	if pattern == "" {
		return "overview"
	}
	return "overview?" + url.Values{node.TablesParameter: {pattern}}.Encode()
}

// tableTotals says how many tables a sink has in each state, the worst first.
func tableTotals(t *pipeline.SinkTables) string {
	var each []string
	for _, state := range []string{"paused", "blocked", "waiting", "unknown", "behind", "live"} {
		if n := t.States[state]; n > 0 {
			each = append(each, fmt.Sprintf("%d %s", n, state))
		}
	}
	text := plural.Count(t.Count, "table") + because(strings.Join(each, ", "))
	if t.Damaged > 0 {
		text += fmt.Sprintf("; %d damaged", t.Damaged)
	}
	return text
}

// tableState is the cell of a table's state in a list. A damaged table may still take rows.
func tableState(t *pipeline.SinkTable) string {
	if t.Damaged {
		return "damaged"
	}
	return t.State
}

// unlistedTables explains the tables that a list leaves out. It is empty if there are none.
func unlistedTables(t *pipeline.SinkTables, shown int, pattern string) string {
	switch {
	case shown == t.Count:
		return ""
	case pattern == "":
		return fmt.Sprintf("and %d more; --tables TEXT filters by name, and --tables '*' lists all", t.Count-shown)
	case shown == 0:
		return "no name contains " + strconv.Quote(pattern)
	}
	return plural.Phrase(t.Count-shown, "other name does", "other names do") + " not contain " + strconv.Quote(pattern)
}

// lastCommit does not say "never", because nodes only know the commits that they have made themselves.
func lastCommit(t *pipeline.SinkTable) string {
	if t.LastCommit == nil {
		return "none seen"
	}
	return duration(t.LastCommit) + " ago"
}

// tableProblem adds to a text about a table how long its problem has lasted.
func tableProblem(t *pipeline.SinkTable, text string) string {
	if t.For == nil {
		return text
	}
	return fmt.Sprintf("%s (for %s)", text, duration(t.For))
}

// mostExceptions is how many partitions of a stream, or tables of a sink, `twgd status` lists by default.
const mostExceptions = 5

// sinkTables prints the tables of a stream's sinks, and their errors below them. Unless all are wanted, it leaves out the
// sound ones. pattern is what the node has selected the tables with.
func (r *statusReport) sinkTables(s *pipeline.Status, pattern string) error {
	for _, k := range s.Sinks {
		if k.Tables == nil {
			continue
		}
		fmt.Fprintf(r, "  %s: %s\n", k.Name, tableTotals(k.Tables))
		listed := k.Tables.Listed
		shown := listed
		if !r.all {
			listed = slices.DeleteFunc(slices.Clone(listed), func(t pipeline.SinkTable) bool { return tableState(&t) == "live" })
			shown = listed[:min(len(listed), mostExceptions)]
			if len(shown) == 0 {
				continue
			}
		}
		if err := writeTableRows(r, shown); err != nil {
			return err
		}
		if text := unlistedTables(k.Tables, len(shown), pattern); text != "" {
			fmt.Fprintln(r, "   ", text)
		}
		r.tableErrors(listed)
	}
	return nil
}

func writeTableRows(to io.Writer, tables []pipeline.SinkTable) error {
	w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
	if len(tables) > 0 {
		fmt.Fprintln(w, "    table\tstate\tbehind\tdelay\tlast commit\tcomplete through")
	}
	for _, t := range tables {
		fmt.Fprintf(w, "    %s\t%s\t%s\t%s\t%s\t%s\n", termtext.Line(t.Name), tableState(&t), t.Behind, duration(t.Delay), lastCommit(&t), completeThrough(&t))
	}
	return w.Flush()
}

// tableErrors prints one error for each cause. Unless all are wanted, it leaves out the causes that are printed already.
func (r *statusReport) tableErrors(tables []pipeline.SinkTable) {
	cause := func(t pipeline.SinkTable) string {
		if r.all {
			return afterTable(t.LastError, t.Name)
		}
		return cmp.Or(t.Summary, afterTable(t.LastError, t.Name))
	}
	for _, same := range groupBy(tables, cause) {
		t := &same[0]
		if r.all || !r.has(cause(*t)) {
			fmt.Fprintln(r, "   ", termtext.Line(andMore(t.Name, len(same)-1)+": "+tableProblem(t, t.LastError)))
		}
	}
}

// afterTable returns the part of an error that follows the name of its table, or all of it if it names none.
func afterTable(text, table string) string {
	_, cause, found := strings.Cut(text, table+": ")
	if table == "" || !found {
		return text
	}
	return cause
}

// writeOnlyTables is the text of `twgd status --tables`.
func writeOnlyTables(to io.Writer, st *node.Overview, pattern string) error {
	streams := problemsFirst(st.Streams)
	writeHeadline(to, streams)
	streams = slices.DeleteFunc(streams, func(s pipeline.Status) bool {
		return !slices.ContainsFunc(s.Sinks, func(k pipeline.SinkStatus) bool { return k.Tables != nil })
	})
	if len(streams) == 0 {
		fmt.Fprintln(to, "no sink reports its tables; only running sinks with a table for each topic do, from twgd 0.6.0 on")
	}
	r := &statusReport{all: true}
	for i := range streams {
		fmt.Fprintf(r, "stream %s: %s\n", streams[i].Name, streams[i].State)
		if err := r.sinkTables(&streams[i], pattern); err != nil {
			return err
		}
	}
	_, err := r.WriteTo(to)
	return err
}

const (
	// topTables is how many tables of a sink `twgd top` shows without a pattern.
	topTables = 5
	// tableFigures is the width of a table's line in `twgd top`, without the name.
	tableFigures = 61
)

// tables lists the tables of a sink.
func (v *topView) tables(k *pipeline.SinkStatus) (out []string) {
	if k.Tables == nil {
		return nil
	}
	shown := k.Tables.Listed
	if v.pattern == "" {
		shown = shown[:min(len(shown), topTables)]
	}
	width := len("table")
	for _, t := range shown {
		width = max(width, min(utf8.RuneCountInString(termtext.Line(t.Name)), v.width-tableFigures))
	}
	row := func(colour, name, state, behind, delay, commit, complete string) {
		out = append(out, v.line(colour, fmt.Sprintf("    %-*s %-7s %10s %9s %14s %12s", width, keepEnd(name, width), state, behind, delay, commit, complete)))
	}
	out = append(out, v.line("", "  "+k.Name+": "+tableTotals(k.Tables)))
	if len(shown) > 0 {
		row("quiet", "table", "state", "behind", "delay", "last commit", "complete")
	}
	for _, t := range shown {
		colour := map[string]string{"blocked": "bad", "waiting": "warn", "paused": "warn", "unknown": "warn"}[t.State]
		row(colour, termtext.Line(t.Name), t.State, t.Behind.String(), duration(t.Delay), lastCommit(&t), completeAge(&t, time.Now()))
		if t.LastError == "" {
			continue
		}
		const indent = "      "
		for _, part := range wrapped(termtext.Line(tableProblem(&t, cmp.Or(t.Summary, t.LastError))), v.width-len(indent)) {
			out = append(out, v.line("quiet", indent+part))
		}
	}
	if text := unlistedTables(k.Tables, len(shown), v.pattern); text != "" {
		out = append(out, v.line("quiet", "    "+text))
	}
	return out
}

// keepEnd shortens a name to a width. It cuts the start, which the tables of a sink have in common.
func keepEnd(name string, width int) string {
	runes := []rune(name)
	if len(runes) <= width {
		return name
	}
	return "…" + string(runes[len(runes)-width+1:])
}
