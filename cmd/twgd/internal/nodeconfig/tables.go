package nodeconfig

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

const declareAdvice = " (if only some records have this field, declare it in decode.value.columns)"

// TableProblems returns the mistakes that type-checking has found in the tables of a stream, with their
// positions in the file.
func (c *Config) TableProblems(s *pipeline.Config, checks []pipeline.TableCheck) (problems config.Problems) {
	for _, check := range checks {
		if check.Unchecked != nil || check.Mistake == nil || check.Mistake.Table != check.Table { // the tables below it repeat the mistake
			continue
		}
		p := c.ProblemOf(s, check.Mistake)
		if check.Undeclared && s.Decode.Value.Schema == "" && s.Decode.Value.Registry == "" {
			p.Text += declareAdvice
		}
		if len(checks) > len(s.Tables) {
			p.Text = "topic " + check.Topic + ": " + p.Text
		}
		problems = append(problems, p)
	}
	return append(problems, c.missingRouteColumns(s, checks)...)
}

// ProblemOf returns a mistake in a table of a stream with its position in the file.
func (c *Config) ProblemOf(s *pipeline.Config, mistake *tables.TableError) config.Problem {
	i := slices.IndexFunc(c.Streams, func(other pipeline.Config) bool { return other.Name == s.Name })
	return c.loaded.Problem(s.Definitions().Locate(fmt.Sprintf("streams[%d]", i), mistake))
}

// sqlComment matches a line of a query up to its comment.
var sqlComment = regexp.MustCompile(`^(?:[^'"]|'[^']*'|"[^"]*")*?--`)

// FoldedComments warns of comments that hide the next lines of a query, because YAML has joined these to theirs.
func (c *Config) FoldedComments() (notes []string) {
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
