package control

import "slices"

// Revisions are those of one sink. A revision is a digest of its SQL and of the settings that decide its rows, without
// the contents of lookups and secrets.
type Revisions struct {
	Applied  string   `json:"applied"`
	Replaced []string `json:"replaced,omitempty"` // the last mostReplaced, oldest first
	Nodes    []string `json:"nodes,omitempty"`    // the ids of those that had Applied during an apply
}

const mostReplaced = 100

// Replaces reports whether an apply has replaced a revision.
func (r Revisions) Replaces(revision string) bool { return slices.Contains(r.Replaced, revision) }

// Apply returns the result of applying a revision, which some nodes have, to rows with the written ones.
func (r Revisions) Apply(revision string, written, nodes []string) Revisions {
	if r.Applied == revision {
		nodes = slices.Concat(nodes, r.Nodes)
	}
	out := Revisions{Applied: revision, Nodes: slices.Compact(slices.Sorted(slices.Values(nodes)))}
	for _, old := range slices.Concat(r.Replaced, written, []string{r.Applied}) {
		if old != "" && old != revision && !out.Replaces(old) {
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
