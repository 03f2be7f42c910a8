package change

import (
	"fmt"
	"math"

	"github.com/stream-arrow/twgd/internal/text/plural"
)

// Effect is the result of trying an edit on a sample of raw. Its counts are those of the sample.
type Effect struct {
	Sampled, Offsets int64 // the offsets that were tried, and those that the sample stands for
	Replica          bool  // a row is replaced by the next one with its key
	BeforeGuessed    bool  // the former query is not known, so each record counts as one row

	Before, After int64 // rows
	Lacking       int64 // of Before, those that the table does not have
	Kept          int64 // records that have rows afterwards
	Rejected      int64 // records that have rows now, and would be rejected
	NoneLeft      bool  // no record in all of raw would have a row

	Cause   string // of the first reject, without values
	Detail  string // of that reject; it may quote values
	Columns []ColumnEffect
	Former  map[string]string // as in Edit

	Warnings   []string // about the query
	Dependents []string // as in ability.Condition
	Untried    string   // why the trial has failed
}

// ColumnEffect describes the changed values of one column.
type ColumnEffect struct {
	Name            string
	Changed, Nulled int64
	Old, New        string // an example as JSON; empty if values must not be shown
	InKey           bool   // the key of a record contains its former value
}

// RowCounts is the number of rows that the rewritten records yield. For a replica, it includes those that later records replace.
type RowCounts struct {
	Before   int64 `json:"before"`
	After    int64 `json:"after"`
	Rejected int64 `json:"rejected"`
	Exact    bool  `json:"exact"` // otherwise they are estimated from a sample
}

// MostlyRejected is the rule that both a plan and its apply enforce. rejected counts only records that had rows.
func MostlyRejected(kept, rejected int64) bool { return rejected > kept }

func (e *Effect) exact() bool { return e.Sampled >= e.Offsets }

// estimate scales a count of the sample.
func (e *Effect) estimate(n int64) int64 {
	if e.exact() {
		return n
	}
	return int64(math.Round(float64(n) * float64(e.Offsets) / float64(e.Sampled)))
}

func (e *Effect) count(n int64, noun string) string {
	if e.exact() {
		return plural.Count(n, noun)
	}
	return "about " + plural.Count(e.estimate(n), noun)
}

// addTo describes the effect in a step. e may be nil.
func (e *Effect) addTo(s *Step) {
	if e == nil {
		return
	}
	s.Untried = e.Untried
	if e.Sampled == 0 || e.Untried != "" {
		return
	}
	s.Rows = &RowCounts{Before: e.estimate(e.Before - e.Lacking), After: e.estimate(e.After), Rejected: e.estimate(e.Rejected), Exact: e.exact()}
	s.Effects = append(s.Effects, e.describeRows())
	if e.Lacking > 0 {
		s.Effects = append(s.Effects, e.count(e.Lacking, "row")+" that the table lacks would come back; if old rows are deleted on purpose, first set the sink's retain")
	}
	if e.Rejected > 0 {
		s.Effects = append(s.Effects, fmt.Sprintf("%s would be rejected (%s)", e.count(e.Rejected, "record"), e.Cause))
	}
	for _, text := range e.Warnings {
		s.Warn(text)
	}
	if e.Detail != "" {
		s.Examples = append(s.Examples, e.Detail)
	}
	e.describeColumns(s, "")
	switch {
	case MostlyRejected(e.Kept, e.Rejected):
		s.Loss = appendNew(s.Loss, "most rows would be removed, because their records are rejected")
	case e.NoneLeft:
		s.Loss = appendNew(s.Loss, "no row would be left")
	}
	s.Loss = appendNew(s.Loss, e.Dependents...)
}

// describeColumns adds the changed values to a step. of follows each count.
func (e *Effect) describeColumns(s *Step, of string) {
	for _, c := range e.Columns[:min(len(e.Columns), MostListed)] {
		if c.Changed > 0 {
			s.Effects = append(s.Effects, fmt.Sprintf("column %s: %s would change", c.Name, e.count(c.Changed, "value")+of))
		}
		if c.Nulled > 0 {
			s.Effects = append(s.Effects, fmt.Sprintf("column %s: %s would become null", c.Name, e.count(c.Nulled, "value")+of))
		}
		if c.Old != "" {
			s.Examples = append(s.Examples, fmt.Sprintf("%s: %s -> %s", c.Name, c.Old, c.New))
		}
	}
}

func (e *Effect) describeRows() string {
	text := fmt.Sprintf("%s -> %d", e.count(e.Before-e.Lacking, "row"), e.estimate(e.After))
	if e.BeforeGuessed {
		text = e.count(e.After, "row") + " afterwards"
	}
	if e.Replica {
		text += ", of which the table keeps the latest for each key"
	}
	if !e.exact() {
		text += fmt.Sprintf(" (sample of %d)", e.Sampled)
	}
	return text
}

// HideValues removes the examples.
func (e *Effect) HideValues() {
	e.Detail = ""
	for i, c := range e.Columns {
		e.Columns[i] = ColumnEffect{Name: c.Name, Changed: c.Changed, Nulled: c.Nulled, InKey: c.InKey}
	}
}
