package sql

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Only returns a query that computes some columns as q does, for every row of its input, and the columns of the input
// that it reads. ok is false if one of the columns needs a join or a header, or if the text does not show its expression.
func (q *Query) Only(columns []string, lookups []*Lookup) (only *Query, inputs []string, ok bool) {
	if q.outcomes {
		return nil, nil, false
	}
	only = &Query{trims: q.trims, original: q.original, arrivals: q.arrivals}
	next := &only.tree
	for s := q.tree; s != nil && len(columns) > 0; s = s.Inner {
		scope := &formulaScope{Select: s, lookups: lookups}
		reduced := &syntax.Select{Pos: s.Pos, From: s.From, Alias: s.Alias}
		inputs = nil
		for _, name := range columns {
			expressions := scope.expressionsOf(name)
			if len(expressions) != 1 || expressions[0].Has(scope.isJoined) || expressions[0].Has(readsHeader) {
				return nil, nil, false
			}
			reduced.Items = append(reduced.Items, syntax.Item{Node: expressions[0], Alias: name})
			inputs = scope.appendInputs(inputs, expressions[0])
		}
		*next = reduced
		next = &reduced.Inner
		columns = inputs
	}
	return only, inputs, true
}

func readsHeader(n *syntax.Node) bool { return n.Kind == syntax.Call && n.Text == "header" }

// appendInputs adds the columns that an expression names, as it spells them. Metadata comes from the record instead.
func (s *formulaScope) appendInputs(inputs []string, expression *syntax.Node) []string {
	expression.Has(func(n *syntax.Node) bool {
		if s.columnOf(n) != "" && !s.isTable(n) && metadataColumns[n.Text] == nil && !slices.Contains(inputs, n.Text) {
			inputs = append(inputs, n.Text)
		}
		return false
	})
	return inputs
}

// Hidden returns the names that a star of the query excludes, replaces or renames. It also removes them from _extra.
func (q *Query) Hidden() (names []string) {
	for _, s := range q.tree.Chain() {
		for _, item := range s.Items {
			for _, c := range item.Changes {
				names = append(names, c.Column.Text)
			}
		}
	}
	return names
}
