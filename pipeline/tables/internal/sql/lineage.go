package sql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Trace follows some columns of the input. computes is true if an expression, a filter, a join or a rule that rejects
// may read one of them. Otherwise, copies has their names in the result. Like Selects, it compares only names.
func (q *Query) Trace(columns []string) (copies []string, computes bool) {
	for _, s := range q.tree.Chain() {
		if computesWith(s, columns) {
			return nil, true
		}
		columns = copiesOf(s, columns)
	}
	for _, r := range q.rules {
		if q.affectsRows(r) && r.tree.Has(mentions(columns)) {
			return nil, true
		}
	}
	if q.outcomes {
		return nil, false
	}
	return columns, false
}

// computesWith reports whether s does more with some columns of its table than to select them.
func computesWith(s *syntax.Select, columns []string) bool {
	rest := syntax.Select{Joins: s.Joins, Where: s.Where}
	for _, item := range s.Items {
		qualified := item.Kind == syntax.Field && item.Args[0].Kind == syntax.Name && item.Args[0].Text == cmp.Or(s.Alias, s.From.Text)
		if item.Kind != syntax.Name && !qualified {
			rest.Items = append(rest.Items, item)
		}
	}
	reads := mentions(columns)
	return rest.Has(reads) || slices.ContainsFunc(s.Joins, func(j syntax.Join) bool { return slices.ContainsFunc(j.Using, reads) })
}

// copiesOf returns the names under which s selects some columns of its table.
func copiesOf(s *syntax.Select, columns []string) []string {
	names := slices.Clone(columns)
	for _, item := range s.Items {
		names = append(names, item.Alias)
		for _, c := range item.Changes {
			names = append(names, c.Name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" || !containsFold(columns, selectedAs(s, name)) })
}

// mentions returns a test for the nodes that may name one of some columns.
func mentions(columns []string) func(*syntax.Node) bool {
	return func(n *syntax.Node) bool {
		return (n.Kind == syntax.Name || n.Kind == syntax.Field) && containsFold(columns, n.Text)
	}
}

func containsFold(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}

// Assigns reports whether the query may give a name to an expression or to another column.
func (q *Query) Assigns(name string) bool {
	changes := func(c syntax.Change) bool {
		return strings.EqualFold(c.Name, name) || c.Value != nil && strings.EqualFold(c.Column.Text, name)
	}
	assigns := func(item syntax.Item) bool {
		casts := item.Kind == syntax.Cast && item.Alias == "" && item.Has(mentions([]string{name}))
		return casts || strings.EqualFold(item.Alias, name) || slices.ContainsFunc(item.Changes, changes)
	}
	return slices.ContainsFunc(q.tree.Chain(), func(s *syntax.Select) bool { return slices.ContainsFunc(s.Items, assigns) })
}

// Names reports whether the query names a column of its input, in an expression or as a change of a star.
func (q *Query) Names(column string) bool {
	changes := func(c syntax.Change) bool { return strings.EqualFold(c.Column.Text, column) }
	inStar := func(item syntax.Item) bool { return slices.ContainsFunc(item.Changes, changes) }
	for _, s := range q.tree.Chain() {
		reads := refersTo(s, column)
		joinsBy := func(j syntax.Join) bool { return slices.ContainsFunc(j.Using, reads) }
		own := syntax.Select{Items: s.Items, Joins: s.Joins, Where: s.Where}
		if own.Has(reads) || slices.ContainsFunc(s.Items, inStar) || slices.ContainsFunc(s.Joins, joinsBy) {
			return true
		}
		if selectedAs(s, column) != column {
			return false
		}
	}
	return slices.ContainsFunc(q.rules, func(r rule) bool {
		return q.affectsRows(r) && r.tree.Has(refersTo(q.tree, column))
	})
}

// refersTo is mentions without the members of structs and the qualified columns of lookups.
func refersTo(s *syntax.Select, column string) func(*syntax.Node) bool {
	return func(n *syntax.Node) bool {
		qualified := n.Kind == syntax.Field && n.Args[0].Kind == syntax.Name && n.Args[0].Text == cmp.Or(s.Alias, s.From.Text)
		return (n.Kind == syntax.Name || qualified) && strings.EqualFold(n.Text, column)
	}
}

// FiltersBy reports whether a where clause mentions a name.
func (q *Query) FiltersBy(name string) bool {
	return slices.ContainsFunc(q.tree.Chain(), func(s *syntax.Select) bool { return s.Where.Has(mentions([]string{name})) })
}

// Requires reports whether the first where clause has the condition column = 'text'.
func (q *Query) Requires(column, text string) bool {
	s := q.tree.Chain()[0]
	return slices.ContainsFunc(s.Where.Conjuncts(), func(n *syntax.Node) bool {
		return n.Kind == syntax.Call && n.Text == "=" && refersTo(s, column)(n.Args[0]) && n.Args[1].Kind == syntax.String && n.Args[1].Text == text
	})
}
