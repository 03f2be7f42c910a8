package sql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Selects is Program.Source without the columns of the input. It takes a plain name for one of those, although
// a lookup may supply it. Names are compared in any case.
func (q *Query) Selects(name string) string {
	if q.outcomes {
		return ""
	}
	for _, s := range slices.Backward(q.tree.Chain()) {
		name = selectedAs(s, name)
	}
	return name
}

// selectedAs returns the column of its table that s selects under a name, or "".
func selectedAs(s *syntax.Select, name string) (starred string) {
	isTable := func(n *syntax.Node) bool { return n.Kind == syntax.Name && n.Text == cmp.Or(s.Alias, s.From.Text) }
	for _, item := range s.Items {
		switch {
		case item.Kind == syntax.Star:
			if len(item.Args) == 0 || isTable(item.Args[0]) {
				starred = cmp.Or(starred, starredAs(item.Changes, name))
			}
		case !strings.EqualFold(cmp.Or(item.Alias, item.Text), name):
		case item.Kind == syntax.Name && !isMetadata(item.Text), item.Kind == syntax.Field && isTable(item.Args[0]):
			return item.Text
		default:
			return ""
		}
	}
	return starred
}

// starredAs returns the column that a star with these changes selects under a name, or "".
func starredAs(changes []syntax.Change, name string) string {
	source := name
	for _, c := range changes {
		if c.Value == nil && c.Name != "" && strings.EqualFold(c.Name, name) {
			return c.Column.Text
		}
		if strings.EqualFold(c.Column.Text, name) || strings.EqualFold(c.Name, name) {
			source = ""
		}
	}
	return source
}
