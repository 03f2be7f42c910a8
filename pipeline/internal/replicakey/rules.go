// Package replicakey compares the key of a sink with keep: latest with the catalog of a source that has tables.
// docs/internals/adr/0077-replica-keys.md has the reasons for its rules.
package replicakey

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/sources"
)

// replica is one table of a sink.
type replica struct {
	key    []string // empty if it is the whole key of the records
	tables []sources.Table
}

// contains reports whether all has every name of some, in any case.
func contains(all, some []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool {
		return !slices.ContainsFunc(all, func(other string) bool { return strings.EqualFold(name, other) })
	})
}

func names(t sources.Table) (all []string) {
	for _, c := range t.Columns {
		all = append(all, c.Name)
	}
	return all
}

func list(names []string) string { return strings.Join(names, ", ") }

// mayRepeat reports whether the key consists of columns of t in which two rows can be equal.
func (r replica) mayRepeat(t sources.Table) bool {
	return len(r.key) > 0 && contains(names(t), r.key) && !slices.ContainsFunc(t.Unique, func(index []string) bool { return contains(r.key, index) })
}

// hasUUID reports whether the keys of t are unlikely to occur in another table.
func (r replica) hasUUID(t sources.Table) bool {
	return slices.ContainsFunc(t.Columns, func(c sources.TableColumn) bool {
		return c.Kind == datum.UUID && (len(r.key) == 0 && c.Key || contains(r.key, []string{c.Name}))
	})
}

// unrelated returns the topic of a table that holds other things than t, or "". Shards have the same columns,
// except that one may have gained some.
func (r replica) unrelated(t sources.Table, others []sources.Table) string {
	for _, other := range others {
		if a, b := names(t), names(other); !contains(a, b) && !contains(b, a) && !r.hasUUID(t) {
			return other.Topic
		}
	}
	return ""
}

// refusal returns why the replica must not get the rows of t, or "". written has the tables that it has rows of. A
// replica continues to do what it has done before.
func (r replica) refusal(t sources.Table, written []sources.Table) string {
	if slices.ContainsFunc(written, func(w sources.Table) bool { return w.Topic == t.Topic }) {
		return ""
	}
	others, then := written, ", and run `twgd apply`"
	if len(written) == 0 {
		others, then = r.tables, ""
	}
	const intended = "; if that is intended, set allow_merges: true"
	mixed := slices.ContainsFunc(written, func(w sources.Table) bool { return r.unrelated(w, written) != "" })
	if other := r.unrelated(t, others); other != "" && !mixed {
		return fmt.Sprintf("the source tables %s and %s have different columns but get one table, where rows with equal keys would replace each other%s; "+
			"otherwise put {topic} in the table's name, without a rename_topic that makes them equal%s", t.Topic, other, intended, then)
	}
	wider := slices.IndexFunc(t.Unique, func(index []string) bool { return contains(index, r.key) })
	if wider >= 0 && r.mayRepeat(t) && !slices.ContainsFunc(written, r.mayRepeat) {
		return fmt.Sprintf("key (%s) is only a part of the unique key (%s) of source table %s, so its rows would replace each other%s; otherwise set key: [%[2]s]%[5]s",
			list(r.key), list(t.Unique[wider]), t.Topic, intended, then)
	}
	return ""
}

// doubts describes what the catalog cannot rule out.
func (r replica) doubts() (out []string) {
	var all, repeating []string
	for _, t := range r.tables {
		all = append(all, t.Topic)
		if r.mayRepeat(t) {
			repeating = append(repeating, t.Topic)
		}
	}
	if len(repeating) > 0 {
		out = append(out, fmt.Sprintf("key (%s) has no unique index in %s, so rows with equal keys would replace each other", list(r.key), list(repeating)))
	}
	if len(all) > 1 {
		out = append(out, fmt.Sprintf("the source tables %s share a table, so rows with equal keys would replace each other", list(all)))
	}
	return out
}
