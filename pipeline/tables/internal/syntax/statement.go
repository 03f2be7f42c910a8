package syntax

import "slices"

// Select is a query.
type Select struct {
	Pos   Pos
	Items []Item
	// From is the Name of the table. It is nil in the subquery of an expression, which has only Joins.
	From  *Node
	Inner *Select // the query that From stands for, if it is a subquery or has been named by with
	Alias string
	Joins []Join
	Where *Node // may be nil

	// Only the subquery of an expression has these.
	Distinct bool
	Order    []SortKey
	Limit    int // 0 for none
}

// Item is an output column, or several.
type Item struct {
	*Node
	Alias   string
	Changes []Change // of a Star
}

// Change replaces or renames one of the columns of a Star. Without Value and Name it excludes the column.
type Change struct {
	Column *Node // a Name
	Value  *Node
	Name   string
}

// Join combines each row with the rows of a function, or with a row of a lookup.
type Join struct {
	Source     *Node // a Call or a Lookup
	Alias      string
	Columns    []string // names for the columns of a function
	Ordinality bool
	Outer      bool  // a row without a match is kept
	On         *Node // may be nil
	Using      []*Node
	InItems    bool // Source is a part of the select list
}

// SortKey is an expression of order by.
type SortKey struct {
	*Node
	Descending, NullsFirst bool
}

// Has reports whether n or a node below it matches, in subqueries too. n may be nil.
func (n *Node) Has(matches func(*Node) bool) bool {
	return n != nil && (matches(n) || n.Query.Has(matches) || slices.ContainsFunc(n.Args, func(a *Node) bool { return a.Has(matches) }))
}

// Has reports whether a node of s, or of a query that it reads, matches. s may be nil.
func (s *Select) Has(matches func(*Node) bool) bool {
	inChange := func(c Change) bool { return c.Value.Has(matches) }
	return s != nil && (s.Inner.Has(matches) || s.Where.Has(matches) ||
		slices.ContainsFunc(s.Items, func(i Item) bool { return i.Has(matches) || slices.ContainsFunc(i.Changes, inChange) }) ||
		slices.ContainsFunc(s.Joins, func(j Join) bool { return j.Source.Has(matches) || j.On.Has(matches) }) ||
		slices.ContainsFunc(s.Order, func(k SortKey) bool { return k.Has(matches) }))
}

// Chain returns the query that reads the table, those that follow it, and s.
func (s *Select) Chain() []*Select {
	if s == nil {
		return nil
	}
	return append(s.Inner.Chain(), s)
}

// Conjuncts returns the operands of a sequence of "and", or else n itself. n may be nil.
func (n *Node) Conjuncts() []*Node {
	switch {
	case n == nil:
		return nil
	case n.Kind == Call && n.Text == "and" && len(n.Args) == 2:
		return append(n.Args[0].Conjuncts(), n.Args[1].Conjuncts()...)
	}
	return []*Node{n}
}
