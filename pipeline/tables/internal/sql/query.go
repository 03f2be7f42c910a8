// Package sql checks the queries of derived tables and evaluates them on columns, with the semantics of
// PostgreSQL. What a query makes of a record depends on nothing but that record: not on the clock, and
// not on the other records of its batch.
package sql

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Query is a parsed query with its rules. It is immutable.
type Query struct {
	tree  *syntax.Select
	rules []rule // by name
	trims bool   // see WithoutPadding

	original bool // see Original
}

type rule struct {
	name string
	tree *syntax.Node
}

// Error is a mistake in a query or in one of its rules.
type Error struct {
	Rule         string // empty for the query
	Line, Column int
	Text         string
}

func (e *Error) Error() string {
	place := fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Text)
	if e.Rule != "" {
		return "rule " + e.Rule + ", " + place
	}
	return place
}

// within runs a step of parsing or checking, and returns its mistake as an *Error.
func within(rule string, step func() error) error {
	err := func() (err error) {
		defer syntax.Catch(&err)
		return step()
	}()
	if e, ok := errors.AsType[*syntax.Error](err); ok {
		return &Error{rule, e.Line, e.Column, e.Text}
	}
	return err
}

// Parse parses a query, and the rules that each of its rows must satisfy. It returns an *Error.
func Parse(query string, rules map[string]string) (*Query, error) {
	q := new(Query)
	err := within("", func() (err error) { q.tree, err = syntax.Parse(query); return err })
	if err == nil && len(rules) > maxRules {
		return nil, q.FromError(fmt.Sprintf("the table has %d rules, and the limit is %d", len(rules), maxRules))
	}
	for _, name := range sortedKeys(rules) {
		r := rule{name: name}
		err = cmp.Or(err, within(name, func() (err error) { r.tree, err = syntax.ParseExpression(rules[name]); return err }))
		q.rules = append(q.rules, r)
	}
	if err != nil {
		return nil, err
	}
	return q, nil
}

// From returns the name of the table that the query reads.
func (q *Query) From() string { return q.tree.From.Text }

// FromError returns an error at the place of that name.
func (q *Query) FromError(text string) *Error {
	return &Error{Line: q.tree.From.Pos.Line, Column: q.tree.From.Pos.Column, Text: text}
}

// Unnests reports whether the query may make several rows of one.
func (q *Query) Unnests() bool { return len(q.tree.Unnests) > 0 }

// Calls reports whether the query or one of its rules calls a function.
func (q *Query) Calls(function string) bool {
	return q.has(func(n *syntax.Node) bool { return n.Kind == syntax.Call && n.Text == function })
}

// has reports whether a node of the query or of one of its rules matches.
func (q *Query) has(matches func(*syntax.Node) bool) bool {
	var has func(*syntax.Node) bool
	has = func(n *syntax.Node) bool { return n != nil && (matches(n) || slices.ContainsFunc(n.Args, has)) }
	return has(q.tree.Where) ||
		slices.ContainsFunc(q.tree.Items, func(i syntax.Item) bool { return has(i.Node) }) ||
		slices.ContainsFunc(q.tree.Unnests, func(u syntax.Unnest) bool { return has(u.List) }) ||
		slices.ContainsFunc(q.rules, func(r rule) bool { return has(r.tree) })
}

// Limits of a table.
const (
	maxColumns = 4096 // nested ones included
	maxRules   = 256
)

// Compile checks the query against the columns of its input, whose rows have an index if indexed is set.
// Such rows have it in their last column too. Compile returns an *Error.
func (q *Query) Compile(in []column.Field, indexed bool, functions []Function) (*Program, error) {
	if indexed {
		in = in[:len(in)-1] // so that * leaves it out
	}
	c := newCompiler(scope{table: cmp.Or(q.tree.Alias, q.From()), columns: in, indexed: indexed}, functions)
	c.trims, c.original = q.trims, q.original
	p := &Program{indexed: indexed || q.Unnests()}
	err := within("", func() error {
		for _, u := range q.tree.Unnests {
			p.lists = append(p.lists, c.unnest(u))
		}
		if q.tree.Where != nil {
			p.where = c.condition(q.tree.Where)
		}
		for _, item := range q.tree.Items {
			p.addItem(c, item)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	p.keepColumns()
	c.columns, c.unnests, c.inRule = p.fields, nil, true
	for _, r := range q.rules {
		err := within(r.name, func() error {
			p.rules = append(p.rules, check{r.name, c.condition(r.tree)})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if p.indexed {
		p.fields = append(slices.Clip(p.fields), numbered(column.Field{Name: column.RowIndex, Type: integer}, &p.columns))
		p.outputs = append(p.outputs, c.metadata(column.RowIndex))
	}
	p.vectors = c.vectors + len(p.lists) + p.columns
	return p, nil
}

func (p *Program) addItem(c *compiler, item syntax.Item) {
	if item.Kind != syntax.Star {
		e := c.compile(item.Node)
		name := cmp.Or(item.Alias, e.name)
		if name == "" && item.Kind == syntax.Call && !isOperator(item.Text) {
			name = item.Text
		}
		c.pos = item.Pos
		p.addColumn(c, name, e)
		return
	}
	var all []*expr
	switch c.pos = item.Pos; {
	case len(item.Args) == 0:
		all = c.children(c.row())
		for i, u := range c.unnests {
			if all = append(all, c.children(c.element(i))...); u.Ordinal != "" {
				all = append(all, c.ofUnnest(i, &syntax.Node{Text: u.Ordinal}))
			}
		}
	case item.Args[0].Kind == syntax.Name && item.Args[0].Text == c.table:
		all = c.children(c.row())
	default:
		all = c.children(c.compile(item.Args[0]))
	}
	for _, e := range all {
		p.addColumn(c, e.name, e)
	}
}

// children returns the fields of a struct, or else e itself.
func (c *compiler) children(e *expr) (out []*expr) {
	if e.typ.Kind != column.Struct {
		return []*expr{e}
	}
	var current *vector // the first field evaluates e for all of them
	first, later := *e, *e
	first.eval = func(f *frame, rows []int32) *vector { current = e.eval(f, rows); return current }
	later.eval = func(*frame, []int32) *vector { return current }
	for i, parent := 0, &first; i < len(e.typ.Fields); i, parent = i+1, &later {
		out = append(out, c.child(parent, i))
	}
	return out
}

// special are the columns to which sinks attach a meaning. A query can pass them on, but not compute them.
var special = []string{column.Extra, column.Key, column.Operation, column.Unchanged}

func (p *Program) addColumn(c *compiler, name string, e *expr) {
	switch {
	case name == "":
		c.fail("this column needs a name; add: as NAME")
	case isMetadata(name):
		c.fail("sinks add the column %s themselves; remove it, or give it another name with as", syntax.Quote(name))
	case slices.Contains(special, name) && (!e.reference || e.name != name):
		c.fail("the name %s is reserved", name)
	case slices.ContainsFunc(p.fields, func(f column.Field) bool { return f.Name == name }):
		c.fail("two columns are named %s; rename one with as, or list the columns instead of *", syntax.Quote(name))
	}
	t := e.typ
	if !e.reference {
		e, t = c.storable(e)
	}
	p.fields, p.outputs = append(p.fields, numbered(column.Field{Name: name, Type: t}, &p.columns)), append(p.outputs, e)
	if p.columns > maxColumns {
		c.fail("the table has more than %d columns", maxColumns)
	}
}

// storable returns the type of a column for e, and makes e fail for values that it cannot hold exactly.
func (c *compiler) storable(e *expr) (*expr, column.Type) {
	if e = c.value(e); e.typ.Kind == 0 {
		e = c.convert(e, text)
	}
	t := stored(e.typ)
	if t.Kind != column.Decimal || e.typ.Precision > 0 {
		return e, t
	}
	misfit := fmt.Errorf("the value does not fit %s; round it, or convert it to another type", TypeName(t))
	return apply1(c, e.typ, e, func(_ *frame, v numeric.Value) (numeric.Value, error) {
		if _, ok := v.Decimal(t.Precision, t.Scale); !ok {
			return v, misfit
		}
		return v, nil
	}), t
}

// numbered gives a field and those below it the next ids.
func numbered(f column.Field, last *int) column.Field {
	*last++
	f.ID, f.Aliases, f.Type.Fields = *last, nil, slices.Clone(f.Type.Fields)
	for i := range f.Type.Fields {
		f.Type.Fields[i] = numbered(f.Type.Fields[i], last)
	}
	return f
}
