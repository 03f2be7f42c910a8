package sql

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Formulas returns a text for each column of a table. Two columns with the same text have the same value for every record.
// Column names are in lower case. It is not safe for concurrent use.
type Formulas func(column string) string

// AnyColumn stands for the whole row in a call of Formulas.
const AnyColumn = "*"

// Formulas returns those of the query's result, given those of its input. A column that is only selected or renamed keeps
// its formula. versions identifies the contents of the functions, lookups and secrets by their names.
func (q *Query) Formulas(input Formulas, lookups []*Lookup, versions map[string]string) Formulas {
	if q.outcomes { // the Selection decides its values
		return func(name string) string { return "=outcome " + name }
	}
	for _, s := range q.tree.Chain() {
		scope := &formulaScope{Select: s, input: input, lookups: lookups, versions: versions, known: map[string]string{}}
		input = scope.formula
	}
	return input
}

// Selection returns a text for the joins, filters and rejecting rules of the query. Two queries with the same text yield rows for
// the same records. It is empty if the query has none. The arguments are those of Formulas.
func (q *Query) Selection(input Formulas, lookups []*Lookup, versions map[string]string) string {
	var text strings.Builder
	for _, s := range q.tree.Chain() {
		scope := &formulaScope{Select: s, input: input, lookups: lookups, versions: versions, known: map[string]string{}}
		if s.Where != nil || len(s.Joins) > 0 {
			scope.writeSelect(&text, &syntax.Select{Joins: s.Joins, Where: s.Where})
		}
		input = scope.formula
	}
	result := &formulaScope{Select: &syntax.Select{From: q.tree.From, Alias: q.tree.Alias}, input: input, versions: versions}
	for _, r := range q.rules {
		if q.outcomes {
			fmt.Fprintf(&text, "outcome %q %v", r.name, slices.Contains(q.warning, r.name))
		}
		if q.affectsRows(r) {
			result.write(&text, r.tree)
		}
	}
	return text.String()
}

// formulaScope computes the Formulas of one select.
type formulaScope struct {
	*syntax.Select
	input    Formulas
	lookups  []*Lookup
	versions map[string]string
	known    map[string]string // without it, a chain of queries takes exponential time
}

func (s *formulaScope) formula(name string) string {
	if s.known[name] == "" {
		s.known[name] = s.describe(name)
	}
	return s.known[name]
}

func (s *formulaScope) describe(name string) string {
	digest := sha256.New()
	if name == AnyColumn {
		fmt.Fprint(digest, s.input(AnyColumn))
		s.writeSelect(digest, s.Select)
		return fmt.Sprintf("=%x", digest.Sum(nil))
	}
	expressions := s.expressionsOf(name)
	usesJoins := slices.ContainsFunc(expressions, func(n *syntax.Node) bool { return n.Has(s.isJoined) })
	if len(expressions) == 1 && s.columnOf(expressions[0]) != "" && !usesJoins {
		return s.input(s.columnOf(expressions[0]))
	}
	s.write(digest, expressions...)
	if usesJoins {
		s.writeSelect(digest, &syntax.Select{Joins: s.Joins})
	}
	return fmt.Sprintf("=%x", digest.Sum(nil))
}

// expressionsOf returns the expression of a column. If the text of the query does not show which it is, it returns all candidates.
func (s *formulaScope) expressionsOf(name string) (candidates []*syntax.Node) {
	var ofTable []*syntax.Node
	for _, item := range s.Items {
		if item.Kind != syntax.Star {
			named := item.Node
			for named.Kind == syntax.Cast {
				named = named.Args[0]
			}
			if strings.EqualFold(cmp.Or(item.Alias, named.Text), name) {
				return []*syntax.Node{item.Node}
			}
			if item.Alias == "" && named.Kind != syntax.Name && named.Kind != syntax.Field {
				candidates = append(candidates, item.Node)
			}
			continue
		}
		for _, c := range item.Changes {
			if c.Value != nil && strings.EqualFold(cmp.Or(c.Name, c.Column.Text), name) {
				return []*syntax.Node{c.Value}
			}
		}
		source := starredAs(item.Changes, name)
		member := &syntax.Node{Kind: syntax.Field, Text: source, Args: item.Args}
		switch {
		case source == "":
		case len(item.Args) == 0:
			ofTable = []*syntax.Node{{Kind: syntax.Name, Text: source}}
		case s.isTable(item.Args[0]):
			ofTable = []*syntax.Node{member}
		default:
			candidates = append(candidates, member)
		}
	}
	if ofTable != nil {
		return ofTable
	}
	return candidates
}

func (s *formulaScope) isTable(n *syntax.Node) bool {
	return n.Kind == syntax.Name && n.Text == cmp.Or(s.Alias, s.From.Text)
}

// columnOf returns the column of the input that a node may name, or "".
func (s *formulaScope) columnOf(n *syntax.Node) string {
	if n.Kind == syntax.Name || n.Kind == syntax.Field && s.isTable(n.Args[0]) {
		return strings.ToLower(n.Text)
	}
	return ""
}

// isJoined reports whether a node names a join, or a column of a joined lookup outside its key.
func (s *formulaScope) isJoined(n *syntax.Node) bool {
	return n.Kind == syntax.Name && slices.ContainsFunc(s.Joins, func(j syntax.Join) bool {
		supplies := func(l *Lookup) bool { return l.name == j.Source.Text && l.hasValueColumn(n.Text) }
		return n.Text == cmp.Or(j.Alias, j.Source.Text) || slices.Contains(j.Columns, n.Text) || slices.ContainsFunc(s.lookups, supplies)
	})
}

func (l *Lookup) hasValueColumn(name string) bool {
	for i, f := range l.rows.Shape().Fields {
		if strings.EqualFold(f.Name, name) && !slices.Contains(l.key, i) {
			return true
		}
	}
	return false
}

// write describes expressions without their positions. They may be nil.
func (s *formulaScope) write(w io.Writer, nodes ...*syntax.Node) {
	for _, n := range nodes {
		fmt.Fprint(w, "(")
		switch {
		case n == nil:
		case s.isTable(n):
			fmt.Fprintf(w, "%q", s.input(AnyColumn))
		case s.isJoined(n):
			fmt.Fprintf(w, "joined %q", n.Text)
		case s.columnOf(n) != "":
			fmt.Fprintf(w, "%q", s.input(s.columnOf(n)))
		default:
			fmt.Fprintf(w, "%d %q %q %q %v %v", n.Kind, n.Text, s.versions[n.Text], n.Type.Name, n.Type.Args, n.Type.List)
			s.write(w, n.Args...)
			s.writeSelect(w, n.Query)
		}
		fmt.Fprint(w, ")")
	}
}

// writeSelect is write for a select, which may be nil.
func (s *formulaScope) writeSelect(w io.Writer, q *syntax.Select) {
	if q == nil {
		return
	}
	for _, item := range q.Items {
		fmt.Fprintf(w, "item %q", item.Alias)
		s.write(w, item.Node)
		for _, c := range item.Changes {
			fmt.Fprintf(w, "change %q", c.Name)
			s.write(w, c.Column, c.Value)
		}
	}
	for _, j := range q.Joins {
		fmt.Fprintf(w, "join %q %q %v %v", j.Alias, j.Columns, j.Ordinality, j.Outer)
		s.write(w, j.Source, j.On)
		s.write(w, j.Using...)
	}
	for _, k := range q.Order {
		fmt.Fprint(w, "order", k.Descending, k.NullsFirst)
		s.write(w, k.Node)
	}
	fmt.Fprint(w, q.Distinct, q.Limit)
	s.write(w, q.Where)
}
