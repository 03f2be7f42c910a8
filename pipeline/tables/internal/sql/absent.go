package sql

import (
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// A stream that infers its columns has none for a field that no record has had yet. A query reads such an
// absent field as null. If it only selects the field, its result gets the column when the stream does.

// Arrivals describes the columns that the input of a query may still gain. The zero value allows none.
type Arrivals struct {
	has    func(name *syntax.Node) bool
	format jsoncodec.Format
}

// Inferred returns the arrivals of a stream that infers its columns in this way.
func Inferred(format jsoncodec.Format) Arrivals {
	return Arrivals{func(*syntax.Node) bool { return true }, format}
}

// Awaiting returns the query for an input with these arrivals, and the arrivals of its result.
func (q *Query) Awaiting(in Arrivals) (*Query, Arrivals) {
	out := *q
	out.arrivals = in
	return &out, in.after(q.tree)
}

// after returns the arrivals of a query's result, given those of the table that it reads in the end.
func (a Arrivals) after(s *syntax.Select) Arrivals {
	if s == nil || a.has == nil {
		return a
	}
	in := a.after(s.Inner)
	a.has = func(name *syntax.Node) bool {
		return slices.ContainsFunc(s.Items, func(item syntax.Item) bool { return yields(item, name, in) })
	}
	return a
}

// yields reports whether an item may have a column of this name.
func yields(item syntax.Item, name *syntax.Node, in Arrivals) bool {
	if item.Kind != syntax.Star {
		own := nameOf(item, "")
		return own != "" && matches(name, own) || own == "" && (matches(name, item.Text) || matches(item.Node, name.Text))
	}
	passes := true
	for _, change := range item.Changes {
		if change.Name != "" && matches(name, change.Name) {
			return true
		} else if change.Value == nil && (matches(name, change.Column.Text) || matches(change.Column, name.Text)) {
			passes = false
		}
	}
	return passes && in.has(name)
}

// awaited is an absent field.
type awaited struct {
	name    *syntax.Node
	mistake Error // what the name would be otherwise
}

// misspells reports whether one changed, added, missing or swapped letter turns a name into that of a column.
func misspells(name string, columns []column.Field) bool {
	return slices.ContainsFunc(columns, func(f column.Field) bool {
		a, b := strings.ToLower(name), strings.ToLower(f.Name)
		for a != "" && b != "" && a[0] == b[0] {
			a, b = a[1:], b[1:]
		}
		for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
			a, b = a[:len(a)-1], b[:len(b)-1]
		}
		swapped := len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
		return swapped || len(a) <= 1 && len(b) <= 1 && !strings.ContainsAny(a+b, "0123456789")
	})
}

// absent returns the value of a field that has no column, or nil if the name is a mistake. A probable
// misspelling is one, because such a condition would filter out all records.
func (c *compiler) absent(n *syntax.Node, mistake string) *expr {
	if c.arrivals.has == nil || !c.arrivals.has(n) || n.Text == c.table || misspells(n.Text, c.columns) {
		return nil
	}
	if !slices.ContainsFunc(c.awaited, func(a awaited) bool { return a.name.Text == n.Text }) {
		c.awaited = append(c.awaited, awaited{n, Error{c.rule, n.Pos.Line, n.Pos.Column, mistake}})
	}
	e := c.null(column.Type{})
	e.name, e.absent = n.Text, n
	return e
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
	if name := args[first].absent; takesStrings && name.Quoted && first > 0 {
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
			sample := append(column.AppendQuoted([]byte{'{'}, []byte(name.Text)), ":0}"...)
			t := c.arrivals.format.Infer([][]byte{sample})[0].Type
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

// FirstAbsent returns the place of the first of them as an *Error, or nil.
func (p *Program) FirstAbsent() error {
	if len(p.awaited) == 0 {
		return nil
	}
	return new(p.awaited[0].mistake)
}

// checkAbsent returns an *Error if a record has an absent field in _extra, as it does once a topic takes no more columns.
// It also does if an update has left out the field's unchanged value.
func (p *Program) checkAbsent(rows Rows) error {
	for _, a := range p.awaited {
		if slices.ContainsFunc(sortedKeys(rows.Unchanged), func(name string) bool { return matches(a.name, name) }) {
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
			if i := slices.IndexFunc(p.awaited, func(a awaited) bool { return matches(a.name, view(name)) }); i >= 0 && view(value) != "null" {
				mistake := p.awaited[i].mistake
				mistake.Text += "; records have the field, but only in " + column.Extra
				return &mistake
			}
		}
	}
	return nil
}
