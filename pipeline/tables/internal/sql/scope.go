package sql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// scope is the names that an expression may use. Source 0 of a frame is the table, and source i+1 is
// the elements of unnests[i].
type scope struct {
	table   string
	columns []column.Field
	unnests []unnested
	indexed bool
	inRule  bool // the columns are those of the query's result
}

type unnested struct {
	syntax.Unnest
	element column.Type
}

// find returns the index of a field. An unquoted name also matches the only field that differs in case.
func find(fields []column.Field, n *syntax.Node) int {
	if i := slices.IndexFunc(fields, func(f column.Field) bool { return f.Name == n.Text }); i >= 0 || n.Quoted {
		return i
	}
	folds := func(f column.Field) bool { return strings.ToLower(f.Name) == n.Text }
	i := slices.IndexFunc(fields, folds)
	if i >= 0 && slices.ContainsFunc(fields[i+1:], folds) {
		syntax.Fail(n.Pos, "%s matches several columns that differ only in case; use double quotes", syntax.Quote(n.Text))
	}
	return i
}

func names(fields []column.Field) (out []string) {
	for _, f := range fields {
		out = append(out, f.Name)
	}
	return out
}

// UnknownColumn is a part of the error for a column that the table does not have.
const UnknownColumn = "has no column"

func (c *compiler) source(i int, t column.Type) *expr {
	out := new(vector)
	return &expr{typ: t, pos: c.pos, reference: true, eval: func(f *frame, _ []int32) *vector {
		out.column, out.rows = f.sources[i].column, f.sources[i].rows
		return out
	}}
}

func (c *compiler) row() *expr {
	e := c.source(0, column.Type{Kind: column.Struct, Fields: c.columns})
	e.isInput = true
	return e
}

func (c *compiler) child(parent *expr, i int) *expr {
	out, field := new(vector), parent.typ.Fields[i]
	e := &expr{typ: field.Type, pos: c.pos, name: field.Name, reference: true, ofElement: parent.ofElement, eval: func(f *frame, rows []int32) *vector {
		v := parent.eval(f, rows)
		out.column, out.rows = v.column.Child(i), v.rows
		return out
	}}
	if parent.isInput {
		return using(e)
	}
	return e
}

func (c *compiler) field(parent *expr, n *syntax.Node) *expr {
	switch parent.typ.Kind {
	case column.Struct:
	case column.JSON:
		c.fail("a JSON value has no fields; use ->> '%.60s'", n.Text)
	case column.List:
		return c.pluck(parent, n)
	case column.Map:
		c.fail("a map has no fields; use ['%.60s']", n.Text)
	default:
		c.fail("a value of type %s has no fields", TypeName(parent.typ))
	}
	i := find(parent.typ.Fields, n)
	if i < 0 {
		c.fail("%s %s %s%s", cmp.Or(parent.name, "the struct"), UnknownColumn, syntax.Quote(n.Text), suggest(n.Text, names(parent.typ.Fields)))
	}
	return c.child(parent, i)
}

// qualified resolves table.column, and returns nil for any other node.
func (c *compiler) qualified(n *syntax.Node) *expr {
	if n.Kind != syntax.Field || n.Args[0].Kind != syntax.Name {
		return nil
	}
	c.pos = n.Pos
	for i, u := range c.unnests {
		if u.Alias == n.Args[0].Text {
			if e := c.ofUnnest(i, n); e != nil && (u.element.Kind != column.Struct || find(u.element.Fields, n) < 0) {
				return e
			}
			return c.field(c.element(i), n)
		}
	}
	if n.Args[0].Text == c.table && (find(c.columns, n) >= 0 || find(c.columns, n.Args[0]) < 0) {
		return c.ofTable(n)
	}
	return nil
}

func (c *compiler) element(i int) *expr {
	e := c.source(i+1, c.unnests[i].element)
	e.name, e.ofElement = c.unnests[i].Element, i == len(c.unnests)-1
	return e
}

func (c *compiler) ofUnnest(i int, n *syntax.Node) *expr {
	switch u := c.unnests[i]; n.Text {
	case u.Element:
		return c.element(i)
	case u.Ordinal:
		e := perRow(c, bigint, func(f *frame, row int32) (int64, bool) { return int64(f.sources[i+1].ordinals[row]), true })
		e.name, e.ofElement = u.Ordinal, i == len(c.unnests)-1
		return e
	}
	return nil
}

func (c *compiler) resolve(n *syntax.Node) *expr {
	var found []*expr
	for i := range c.unnests {
		if e := c.ofUnnest(i, n); e != nil {
			return e
		}
		if t := c.unnests[i].element; t.Kind == column.Struct && find(t.Fields, n) >= 0 {
			found = append(found, c.field(c.element(i), n))
		}
	}
	if len(found) == 0 || find(c.columns, n) >= 0 {
		found = append(found, c.ofTable(n))
	}
	if len(found) > 1 {
		c.fail("%s is ambiguous; put the name of the table or of the unnest before it", syntax.Quote(n.Text))
	}
	return found[0]
}

func (c *compiler) ofTable(n *syntax.Node) *expr {
	if i := find(c.columns, n); i >= 0 {
		return c.child(c.row(), i)
	}
	if e := c.metadata(n.Text); e != nil {
		return e
	}
	advice := suggest(n.Text, names(c.columns))
	if n.Quoted && !strings.Contains(advice, "did you mean") {
		advice = "; strings take single quotes" + advice
	}
	if c.inRule {
		c.fail("a rule sees only the selected columns, and the result %s %s%s", UnknownColumn, syntax.Quote(n.Text), advice)
	}
	c.fail("table %s %s %s%s", c.table, UnknownColumn, syntax.Quote(n.Text), advice)
	return nil
}
