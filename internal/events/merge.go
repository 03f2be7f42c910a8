package events

import (
	"cmp"
	"slices"
)

// Merge sorts the events of several nodes, the newest first. Equal events of about the same time become one.
func Merge(all []Event) []Event {
	out := []Event{}
	for _, e := range slices.SortedStableFunc(slices.Values(all), func(a, b Event) int { return b.Time.Compare(a.Time) }) {
		candidates := out[max(0, len(out)-recent):]
		if i := slices.IndexFunc(candidates, func(later Event) bool { return later.repeats(&e) }); i >= 0 {
			candidates[i].absorb(&e)
		} else {
			out = append(out, e)
		}
	}
	return out
}

// incidental are the attributes in which the reports of one incident differ, because each node has its own partitions,
// tables and objects.
var incidental = []string{"partition", "offset", "rows", "error", "reason", "detail", "table", "failed_table", "failing_tables"}

// repeats reports whether e says what an earlier event does. An event of the level INFO that names no stream
// is about its own node, as with "became leader".
func (e *Event) repeats(earlier *Event) bool {
	began := cmp.Or(e.Since, &e.Time)
	if e.Text != earlier.Text || e.Level != earlier.Level || e.Level == "INFO" && e.About["stream"] == "" || began.Sub(earlier.Time) > between {
		return false
	}
	return e.isPartOf(earlier) && earlier.isPartOf(e)
}

// isPartOf reports whether another event has all attributes of e that are not incidental. It allocates nothing, because
// Merge compares many pairs if each topic has an event.
func (e *Event) isPartOf(other *Event) bool {
	for key, value := range e.About {
		if theirs, has := other.About[key]; (!has || theirs != value) && !slices.Contains(incidental, key) {
			return false
		}
	}
	return true
}

func (e *Event) absorb(earlier *Event) {
	e.Count += earlier.Count
	e.addTables(earlier)
	if since := cmp.Or(earlier.Since, &earlier.Time); e.Since == nil || since.Before(*e.Since) {
		e.Since = since
	}
	if earlier.Node != e.Node {
		e.Nodes = slices.Compact(slices.Sorted(slices.Values(append(e.Nodes, e.Node, earlier.Node))))
	}
}
