package sql

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/fieldname"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// A stream that infers its columns has none for a field that no record has had yet. A query reads such an
// absent field as null. If it only selects the field, its result gets the column when the stream does.

// Awaiting returns the query for an input with these arrivals, and the arrivals of its result.
func (q *Query) Awaiting(in fieldname.Arrivals) (*Query, fieldname.Arrivals) {
	out := *q
	out.arrivals = in
	if q.outcomes { // it never gains a column
		var none fieldname.Arrivals
		return &out, none
	}
	return &out, in.After(q.tree)
}

// awaited is an absent field.
type awaited struct {
	name     *syntax.Node
	mistake  Error // what the name would be otherwise
	read     bool  // otherwise it is only removed
	optional bool  // see isOptional
}

// isOptional reports whether the query says that a field may be absent: by selecting, replacing or renaming it in double quotes.
func (c *compiler) isOptional(n *syntax.Node) bool {
	o := c.optional
	return n.Quoted && o != nil && o.Kind == syntax.Name && o.Quoted && o.Text == n.Text
}

// await notes a field that has no column, or returns false if the name is a mistake. A probable misspelling is
// one, because such a condition would filter out all records.
func (c *compiler) await(n *syntax.Node, mistake string, read bool) bool {
	if !c.arrivals.Has(n) || fieldname.Misspelled(n.Text, c.columns) {
		return false
	}
	a := awaited{n, Error{c.rule, n.Pos.Line, n.Pos.Column, mistake}, read, c.isOptional(n)}
	if i := slices.IndexFunc(c.awaited, func(a awaited) bool { return a.name.Text == n.Text }); i < 0 {
		c.awaited = append(c.awaited, a)
	} else if first := &c.awaited[i]; read {
		first.read, first.optional = true, first.optional && a.optional
	}
	return true
}

var (
	arithmetic = []string{"+", "-", "*", "/", "%", "abs", "ceil", "ceiling", "floor", "mod", "round", "trunc"}
	choices    = []string{"coalesce", "greatest", "least", "nullif"}
)

// alternatives returns the places of the arguments that may become the result of a node.
func alternatives(n *syntax.Node) (places []int) {
	for i := range n.Args {
		isElse := i == len(n.Args)-1
		if n.Kind == syntax.Call && slices.Contains(choices, n.Text) || n.Kind == syntax.Case && (i%2 == 1 || isElse) ||
			n.Kind == syntax.CaseOf && i > 0 && (i%2 == 0 || isElse) {
			places = append(places, i)
		}
	}
	return places
}

// typeAbsent gives absent arguments the type that they will have, where the node's own type depends on it.
// A replay after the field has arrived then gives the same values. It returns the node's result if that is absent too.
func (c *compiler) typeAbsent(n *syntax.Node, args []*expr) *expr {
	first := slices.IndexFunc(args, func(e *expr) bool { return e.absent != nil })
	if first < 0 {
		return nil
	}
	takesStrings := n.Kind == syntax.Call && (outcomes[n.Text] != [3]int64{} || n.Text == "in" || n.Text == "||" || slices.Contains(choices, n.Text))
	if name := args[first].absent; takesStrings && name.Quoted && first > 0 && !c.isOptional(name) {
		syntax.Fail(name.Pos, "table %s %s %s; strings take single quotes", c.table, UnknownColumn, syntax.Quote(name.Text))
	}
	places, numbers := alternatives(n), false
	removes := n.Text == "-" && len(args) == 2 && (args[1].typ.Kind == column.Text || args[1].typ.Kind == column.List || n.Args[1].Kind == syntax.String)
	if n.Kind == syntax.Call && (n.Text == "element_at" || removes) && first == 0 {
		args[0] = c.null(jsonText)
	} else if n.Kind == syntax.Call && slices.Contains(arithmetic, n.Text) {
		places = []int{0, len(args) - 1}
	}
	var absent *expr
	for _, i := range places {
		switch a := args[i]; {
		case a.absent != nil:
			absent = a
		case a.typ.Kind != 0 && distance(kindOf(a.typ), column.Float64) >= 0:
			numbers = true
		case a.constant == nil || a.typ.Kind != 0 || !a.constant.null[0]:
			return nil // another type decides
		}
	}
	if absent != nil && !numbers && !slices.Contains(arithmetic, n.Text) {
		unnamed := *absent
		unnamed.name = ""
		return &unnamed
	}
	for _, i := range places {
		if name := args[i].absent; name != nil {
			t := c.arrivals.NumberType(name.Text)
			args[i] = c.null(t)
			args[i].padded = t.Kind == column.Decimal && t.Scale > 0
		}
	}
	return nil
}

// Absent returns the fields that the query reads as null, because its input has no column for them yet.
func (p *Program) Absent() (fields []string) {
	for _, a := range p.awaited {
		fields = append(fields, a.name.Text)
	}
	return fields
}

// Suspects returns those of them that are not optional.
func (p *Program) Suspects() (fields []string) {
	for _, a := range p.awaited {
		if !a.optional {
			fields = append(fields, a.name.Text)
		}
	}
	return fields
}

// FirstAbsent returns the place of the first suspect, or nil.
func (p *Program) FirstAbsent() *Error {
	if i := slices.IndexFunc(p.awaited, func(a awaited) bool { return !a.optional }); i >= 0 {
		return new(p.awaited[i].mistake)
	}
	return nil
}

// checkAbsent returns an *Error if a record has an absent field in _extra, as it does once a topic takes no more columns.
// It also does if an update has left out the field's unchanged value.
func (p *Program) checkAbsent(rows Rows) error {
	for _, a := range p.awaited {
		if a.read && slices.ContainsFunc(sortedKeys(rows.Unchanged), func(name string) bool { return fieldname.Matches(a.name, name) }) {
			a.mistake.Text += "; an update has left out its unchanged value"
			return &a.mistake
		}
	}
	in := rows.Values
	extra := in.Shape().Index(column.Extra)
	for row := 0; len(p.awaited) > 0 && extra >= 0 && row < in.Rows(); row++ {
		object := in.Column(extra).Value(row)
		if object.Null() {
			continue
		}
		for name, value := range jsoncodec.Members(object.Bytes()) {
			if i := slices.IndexFunc(p.awaited, func(a awaited) bool { return a.read && fieldname.Matches(a.name, view(name)) }); i >= 0 && view(value) != "null" {
				mistake := p.awaited[i].mistake
				mistake.Text += "; records have the field, but only in " + column.Extra
				return &mistake
			}
		}
	}
	return nil
}
