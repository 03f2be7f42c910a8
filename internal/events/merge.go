package events

import (
	"cmp"
	"maps"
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

// incidental are the attributes in which the reports of one incident differ, because each node has its own partitions and objects.
var incidental = []string{"partition", "offset", "error", "reason", "detail"}

// repeats reports whether e says what an earlier event does. An event of the level INFO that names no stream
// is about its own node, as with "became leader".
func (e *Event) repeats(earlier *Event) bool {
	if e.Text != earlier.Text || e.Level != earlier.Level || e.Level == "INFO" && e.About["stream"] == "" || e.Time.Sub(earlier.Time) > between {
		return false
	}
	essence := func(about map[string]string) map[string]string {
		about = maps.Clone(about)
		maps.DeleteFunc(about, func(key, _ string) bool { return slices.Contains(incidental, key) })
		return about
	}
	return maps.Equal(essence(e.About), essence(earlier.About))
}

func (e *Event) absorb(earlier *Event) {
	e.Count += earlier.Count
	if since := cmp.Or(earlier.Since, &earlier.Time); e.Since == nil || since.Before(*e.Since) {
		e.Since = since
	}
	if earlier.Node != e.Node {
		e.Nodes = slices.Compact(slices.Sorted(slices.Values(append(e.Nodes, e.Node, earlier.Node))))
	}
}
