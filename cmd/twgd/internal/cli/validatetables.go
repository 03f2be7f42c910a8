package cli

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// checkedTable is a derived table in `validate`, for the columns of one topic.
type checkedTable struct {
	Stream  string        `json:"stream"`
	Table   string        `json:"table"`
	Topic   string        `json:"topic,omitempty"`
	Checked bool          `json:"checked"`
	Reason  string        `json:"reason,omitempty"` // why not
	Columns []shownColumn `json:"columns,omitempty"`
	// Suspect is the first column that the table names and that is not known yet.
	Suspect *config.Problem `json:"suspect,omitempty"`

	unusable bool // a function cannot be loaded
}

const declareAdvice = " (if only some records have this field, declare it in decode.value.columns)"

// checkTables type-checks the queries of all streams.
func checkTables(ctx context.Context, cfg *Config, connect bool) (out []checkedTable, problems config.Problems) {
	for i := range cfg.Streams {
		s := &cfg.Streams[i]
		ctx, cancel := context.WithTimeout(ctx, connectPatience)
		checks := s.CheckTables(ctx, connect)
		cancel()
		for _, c := range checks {
			t := checkedTable{Stream: s.Name, Table: c.Table, Topic: c.Topic, Checked: c.Unchecked == nil, Columns: sqlColumns(c.Shape), unusable: c.Unusable}
			switch {
			case c.Unchecked != nil:
				if t.Reason = inOneLine(c.Unchecked); c.Mistake != nil && c.Mistake.Table == c.Table {
					t.Suspect = new(cfg.problemOf(s, c.Mistake))
				}
			case c.Mistake != nil && c.Mistake.Table == c.Table: // the tables below it repeat the mistake
				p := cfg.problemOf(s, c.Mistake)
				if c.Undeclared && s.Decode.Value.Schema == "" && s.Decode.Value.Registry == "" {
					p.Text += declareAdvice
				}
				if len(checks) > len(s.Tables) {
					p.Text = "topic " + c.Topic + ": " + p.Text
				}
				problems = append(problems, p)
			}
			out = append(out, t)
		}
	}
	return out, problems
}

// problemOf returns a mistake in a table of a stream with its position in the file.
func (c *Config) problemOf(s *pipeline.Config, mistake *tables.TableError) config.Problem {
	i := slices.IndexFunc(c.Streams, func(other pipeline.Config) bool { return other.Name == s.Name })
	return c.loaded.Problem(s.Definitions().Locate(fmt.Sprintf("streams[%d]", i), mistake))
}

// sqlComment matches a line of a query up to its comment.
var sqlComment = regexp.MustCompile(`^(?:[^'"]|'[^']*'|"[^"]*")*?--`)

// foldedComments warns of comments that hide the next lines of a query, because YAML has joined these to theirs.
func (c *Config) foldedComments() (notes []string) {
	for i := range c.Streams {
		for j, t := range c.Streams[i].Tables {
			for n, line := range strings.Split(t.SQL, "\n") {
				before := sqlComment.FindString(line)
				if before == "" {
					continue
				}
				at := func(end string) config.Problem {
					return c.loaded.Problem(config.Inside{Path: fmt.Sprintf("streams[%d].tables[%d].sql", i, j), Value: t.SQL, Line: n + 1, Column: utf8.RuneCountInString(end),
						Text: "this comment also hides the next line, because YAML joins the lines; begin the query with sql: |"})
				}
				if first := at(before[:len(before)-1]); first.Line < at(strings.TrimRightFunc(line, unicode.IsSpace)).Line {
					notes = append(notes, first.String())
				}
			}
		}
	}
	return notes
}

func writeCheckedTables(to io.Writer, all []checkedTable) {
	for _, t := range all {
		name := fmt.Sprintf("%s: table %s", t.Stream, t.Table)
		if slices.ContainsFunc(all, func(other checkedTable) bool { return other.Stream == t.Stream && other.Topic != t.Topic }) {
			name += ", topic " + termtext.Quote(t.Topic)
		}
		if !t.Checked {
			fmt.Fprintf(to, "%s: not type-checked: %s\n", name, termtext.Line(t.Reason))
			if t.Suspect != nil {
				fmt.Fprintf(to, "  so far: %s\n", termtext.Line(t.Suspect.String()))
			}
			continue
		}
		var columns []string
		for _, c := range t.Columns {
			columns = append(columns, termtext.Quote(c.Name)+" "+termtext.Line(c.Type))
		}
		fmt.Fprintf(to, "%s: ok: %s\n", name, strings.Join(columns, ", "))
	}
}

// unchecked lists the streams with a table that was not type-checked.
func (v *validation) unchecked() (streams []string) {
	for _, t := range v.Tables {
		if !t.Checked {
			streams = append(streams, t.Stream)
		}
	}
	return slices.Compact(streams)
}
