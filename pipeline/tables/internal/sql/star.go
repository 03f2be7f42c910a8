package sql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// starred is one of the columns that a star stands for.
type starred struct {
	column.Field
	build func() *expr
}

func (c *compiler) starred(star *syntax.Node) (all []starred) {
	if len(star.Args) == 0 {
		all = c.children(c.row())
		for _, j := range c.joins {
			if !j.InItems {
				all = append(all, slices.DeleteFunc(c.columnsOf(j), func(s starred) bool { return j.merges(s.Name) })...)
			}
		}
		return all
	}
	if of := star.Args[0]; of.Kind == syntax.Name && of.Text == c.table {
		return c.children(c.row())
	} else if j := c.joinNamed(of); j != nil && j.Source.Text != "unnest" {
		return c.columnsOf(j)
	} else if of.Kind == syntax.Call && of.Text == "flatten" {
		return c.flattened(of)
	}
	return c.children(c.compile(star.Args[0]))
}

func (c *compiler) columnsOf(j *joined) []starred {
	all := c.children(c.element(j))
	if j.ordinal != "" {
		all = append(all, starred{column.Field{Name: j.ordinal}, func() *expr { return c.ordinal(j) }})
	}
	return all
}

// children returns the fields of a struct, or else e itself.
func (c *compiler) children(e *expr) (out []starred) {
	if e.typ.Kind != column.Struct {
		return []starred{{column.Field{Name: e.name}, func() *expr { return e }}}
	}
	var current *vector // the first field that is built evaluates e for all of them
	first, later := *e, *e
	first.eval = func(f *frame, rows []int32) *vector { current = e.eval(f, rows); return current }
	later.eval = func(*frame, []int32) *vector { return current }
	parent := &first
	for i, field := range e.typ.Fields {
		out = append(out, starred{field, func() *expr {
			child := c.child(parent, i)
			parent = &later
			return child
		}})
	}
	return out
}

// matches reports whether a name in the query may mean a field.
func matches(n *syntax.Node, field string) bool {
	return field == n.Text || !n.Quoted && strings.ToLower(field) == n.Text
}

func (p *Program) addStar(c *compiler, item syntax.Item) {
	c.pos = item.Pos
	all := c.starred(item.Node)
	changes, absent, hidden := placeChanges(all, item.Changes)
	for i, s := range all {
		switch c.pos = item.Pos; {
		case changes[i] != nil:
			p.addChanged(c, s, *changes[i])
		case s.Name == column.Extra && len(hidden) > 0:
			p.hidden = append(p.hidden, hidden...)
			p.addColumn(c, s.Name, c.withoutMembers(s.build(), hidden))
		default:
			if p.addColumn(c, s.Name, s.build()); p.isInner { // a later query may exclude the field
				p.fields[len(p.fields)-1].Aliases = s.Aliases
			}
		}
	}
	// A replaced or renamed field gets its column before it arrives, so that a replay gives the same rows.
	for _, change := range absent {
		p.addChanged(c, starred{column.Field{Name: change.Column.Text}, func() *expr { return c.compile(change.Column) }}, change)
	}
}

// placeChanges returns the change of each column, the changes that have no column, and the names that _extra
// must not have.
func placeChanges(all []starred, changes []syntax.Change) (placed []*syntax.Change, absent []syntax.Change, hidden []*syntax.Node) {
	var fields []column.Field
	for _, s := range all {
		fields = append(fields, s.Field)
	}
	placed = make([]*syntax.Change, len(all))
	for _, change := range changes {
		found := false
		for i, f := range fields {
			if !matches(change.Column, f.Name) {
				continue
			}
			placed[i], found = &change, true
			if (change.Value != nil || change.Name != "") && find(fields, change.Column) != i {
				if placed[i] = nil; change.Value == nil {
					continue
				}
				placed[i] = &syntax.Change{Column: change.Column} // another spelling of a masked field is dropped
			}
			for _, alias := range f.Aliases {
				hidden = append(hidden, &syntax.Node{Text: alias, Quoted: true})
			}
		}
		if hidden = append(hidden, change.Column); !found {
			refuseMisspelled(change.Column, names(fields))
			absent = append(absent, change)
		}
	}
	return placed, absent, hidden
}

// refuseMisspelled fails for a name without a column, unless it is quoted or probably means a field in _extra.
// A misspelled name would otherwise let the field through.
func refuseMisspelled(n *syntax.Node, columns []string) {
	var lower []string
	for _, name := range columns {
		lower = append(lower, strings.ToLower(name))
	}
	if !n.Quoted && (!slices.Contains(columns, column.Extra) || config.Near(n.Text, slices.Compact(slices.Sorted(slices.Values(lower)))) != "") {
		syntax.Fail(n.Pos, "* %s %s%s (a field that may be absent needs double quotes here)", UnknownColumn, syntax.Quote(n.Text), suggest(n.Text, columns))
	}
}

func (p *Program) addChanged(c *compiler, s starred, change syntax.Change) {
	var e *expr
	switch {
	case change.Value != nil:
		e = c.compile(change.Value)
	case change.Name != "":
		e = s.build()
	default:
		return
	}
	c.pos = change.Column.Pos
	p.addColumn(c, cmp.Or(change.Name, s.Name), e)
}

func hides(hidden []*syntax.Node, field string) bool {
	return slices.ContainsFunc(hidden, func(n *syntax.Node) bool { return matches(n, field) })
}

// withoutMembers returns the column _extra without some fields. It is null if no others remain.
func (c *compiler) withoutMembers(extra *expr, hidden []*syntax.Node) *expr {
	if extra.typ.Kind != column.JSON {
		return extra
	}
	e := c.materialized(apply1(c, extra.typ, c.value(extra), func(f *frame, object string) (string, error) {
		f.scratch = f.scratch[:0]
		for name, value := range jsoncodec.Members(bytesOf(object)) {
			if !hides(hidden, view(name)) {
				f.scratch = append(append(column.AppendQuoted(append(f.scratch, ','), name), ':'), value...)
			}
		}
		if len(f.scratch) == 0 {
			return "", errNull
		}
		f.scratch[0] = '{'
		return join(f, view(f.scratch), "}")
	}))
	e.name, e.use = extra.name, extra.use
	return e
}
