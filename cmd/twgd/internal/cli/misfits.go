package cli

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// shownMisfits is how many fields per sink status and top list.
const shownMisfits = 5

var misfitOutcomes = map[string]string{"extra": "stored in _extra", "dropped": "stored in raw only",
	"null": "read as null by a query", "rejected": "read by a query, which rejected the records"}

// misfitLines lists the fields whose values did not fit a column, followed by the remedies.
func misfitLines(s *pipeline.Status) (lines []string) {
	for _, k := range s.Sinks {
		for _, m := range k.Misfits[:min(len(k.Misfits), shownMisfits)] {
			field := termtext.Quote(m.Field)
			if m.Topic != "" {
				field += " of topic " + m.Topic
			}
			outcome := misfitOutcomes[m.Outcome]
			if s.Sole && m.Outcome == "dropped" {
				outcome = "not stored"
			}
			lines = append(lines, fmt.Sprintf("%s: misfits in field %s: %d, %s", k.Name, field, m.Values, outcome))
		}
		if n := len(k.Misfits) - shownMisfits; n > 0 {
			lines = append(lines, fmt.Sprintf("%s: and %d more; `twgd status -o json` lists them", k.Name, n))
		}
	}
	if len(lines) == 0 || s.Sole { // the remedies need raw
		return lines
	}
	for _, k := range s.Sinks {
		when := "after altering the table"
		if slices.ContainsFunc(s.Tables, func(t tables.Status) bool { return slices.Contains(t.Sinks, k.Name) }) {
			when = "if an edited query has changed the type"
		}
		if slices.ContainsFunc(k.Misfits, func(m pipeline.MisfitStatus) bool { return m.Outcome == "extra" || m.Outcome == "dropped" }) {
			lines = append(lines, when+": twgd sink rebuild -c FILE "+s.Name+"/"+k.Name)
		}
	}
	for _, k := range s.Sinks {
		if len(s.Topics) > 1 && len(k.Misfits) > 0 { // a declaration would add the column to the tables of all topics
			m := k.Misfits[0]
			return append(lines, "to change a column's type in one topic, take its TYPE from `twgd audit --values`: "+remedy.RetypeCommand(s.Name, m.Topic, m.Field, "TYPE"))
		}
	}
	return append(lines, "to change a column's type, declare it in decode.value.columns, and run: twgd apply --stream "+s.Name)
}
