package control

import (
	"slices"
	"strings"
)

// Revision returns that of a sink, from a digest of the settings that decide its rows and one of its SQL, which may be
// empty. Neither includes the contents of lookups or secrets.
func Revision(settings, queries string) string { return settings + "." + queries }

func queriesOf(revision string) string {
	_, queries, _ := strings.Cut(revision, ".")
	return queries
}

// Revisions are those of one sink.
type Revisions struct {
	Applied  string   `json:"applied"`
	Replaced []string `json:"replaced,omitempty"` // the last mostReplaced, oldest first
	Nodes    []string `json:"nodes,omitempty"`    // the ids of those that had Applied during an apply
	Strict   bool     `json:"strict,omitempty"`   // the applied files have rollback: wait, which older ones may lack
	Removed  bool     `json:"removed,omitempty"`  // the applied files lack the sink
}

const mostReplaced = 100

// Replaces reports whether an apply has replaced a revision, or its SQL. An edit of another setting does not make an
// old query new.
func (r Revisions) Replaces(revision string) bool {
	queries := queriesOf(revision)
	return slices.ContainsFunc(r.Replaced, func(old string) bool {
		return old == revision || queries == queriesOf(old) && queries != queriesOf(r.Applied)
	})
}

// HadOtherQueries reports whether an apply has replaced the SQL of the sink.
func (r Revisions) HadOtherQueries() bool {
	return slices.ContainsFunc(r.Replaced, func(old string) bool { return queriesOf(old) != queriesOf(r.Applied) })
}

// Recognizes returns the position of the applied queries among some revisions, or else that of replaced ones, or -1.
func (r Revisions) Recognizes(revisions []string) int {
	applied := slices.IndexFunc(revisions, func(revision string) bool { return queriesOf(revision) == queriesOf(r.Applied) })
	if applied >= 0 {
		return applied
	}
	return slices.IndexFunc(revisions, r.Replaces)
}

// Apply returns the result of applying a revision, which some nodes have, to rows with the written ones.
func (r Revisions) Apply(revision string, written, nodes []string) Revisions {
	// If rows have another revision, the nodes of earlier applies may have loaded it since, so they no longer count.
	undoes := slices.ContainsFunc(written, func(old string) bool { return old != "" && old != revision })
	if r.Applied == revision && !undoes {
		nodes = slices.Concat(nodes, r.Nodes)
	}
	out := Revisions{Applied: revision, Nodes: slices.Compact(slices.Sorted(slices.Values(nodes)))}
	for _, old := range slices.Concat(r.Replaced, written, []string{r.Applied}) {
		if old != "" && old != revision && !slices.Contains(out.Replaced, old) {
			out.Replaced = append(out.Replaced, old)
		}
	}
	out.Replaced = out.Replaced[max(len(out.Replaced)-mostReplaced, 0):]
	return out
}

// Standing is what a node's revision means for a sink.
type Standing int

// The standings.
const (
	Current    Standing = iota // the applied revision, or a new edit
	RolledBack                 // a replaced one, which may be intended
	Missed                     // a replaced one, on a member of a cluster that took no part in the apply
)

// StandingOf judges the revision of a node. member says that it shares the stream with a cluster.
func (r Revisions) StandingOf(revision, node string, member bool) Standing {
	switch {
	case !r.Replaces(revision):
		return Current
	case member && !slices.Contains(r.Nodes, node):
		return Missed
	}
	return RolledBack
}
