package pipeline

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/sinks"
)

// MisfitStatus counts the values of one field that did not reach a column of their own in a sink.
type MisfitStatus struct {
	Topic  string `json:"topic"`
	Field  string `json:"field"`
	Values int64  `json:"values"`
	// Outcome is extra (stored in the column _extra), dropped (stored in raw only), null (read as null by a
	// query) or rejected (read by a query, and the record was rejected).
	Outcome string `json:"outcome"`
}

func misfitStatuses(all []sinks.Misfit) (out []MisfitStatus) {
	for _, m := range all {
		outcome := "extra"
		if m.Dropped {
			outcome = "dropped"
		}
		out = append(out, MisfitStatus{m.Topic, m.Field, m.Values, cmp.Or(string(m.Query), outcome)})
	}
	return out
}

// mergeMisfits combines the counts of two nodes, largest first. Each node reports the totals of the
// whole stream, possibly with a delay, so the higher count wins.
func mergeMisfits(a, b []MisfitStatus) []MisfitStatus {
	all := slices.Concat(a, b)
	slices.SortStableFunc(all, func(x, y MisfitStatus) int { return cmp.Compare(y.Values, x.Values) })
	seen := map[MisfitStatus]bool{}
	return slices.DeleteFunc(all, func(m MisfitStatus) bool {
		m.Values = 0
		repeated := seen[m]
		seen[m] = true
		return repeated
	})
}

// misfitSummary describes the misfits of the first sink that has any, or returns "".
func (st *Status) misfitSummary() string {
	for _, k := range st.Sinks {
		if len(k.Misfits) == 0 {
			continue
		}
		var total int64
		fields := map[string]bool{}
		for _, m := range k.Misfits {
			total += m.Values
			fields[m.Field] = true
		}
		values, which := "values", termtext.Quote(k.Misfits[0].Field)
		if total == 1 {
			values = "value"
		}
		if len(fields) > 1 {
			which += fmt.Sprintf(" and %d more", len(fields)-1)
		}
		return fmt.Sprintf("%s %s did not fit a column in sink %s (field %s)", grouped(total), values, k.Name, which)
	}
	return ""
}
