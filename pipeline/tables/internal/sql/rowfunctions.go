package sql

import (
	"errors"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// jsonRows describes a function that makes a row of each element of a JSON array, or of each member of an object.
type jsonRows struct {
	key, value bool // the columns that it has
	text       bool // the value is converted as by ->>
}

// jsonRowFunctions has the functions by their names after json_ or jsonb_.
var jsonRowFunctions = map[string]jsonRows{
	"array_elements": {value: true}, "array_elements_text": {value: true, text: true},
	"each": {key: true, value: true}, "each_text": {key: true, value: true, text: true}, "object_keys": {key: true},
}

// rowFunctions lists the functions that return rows.
func rowFunctions() []string {
	all := []string{"unnest"}
	for _, name := range sortedKeys(jsonRowFunctions) {
		all = append(all, "json_"+name, "jsonb_"+name)
	}
	return all
}

// joinItems adds a join for each function in the select list that returns rows, unless a configured one hides it.
func joinItems(s *syntax.Select, configured []string) {
	known := rowFunctions()
	var last *syntax.Node
	var visit func(*syntax.Node)
	visit = func(n *syntax.Node) {
		before := last
		for _, a := range n.Args {
			visit(a)
		}
		if n.Kind != syntax.Call || !slices.Contains(known, n.Text) || slices.Contains(configured, n.Text) {
			return
		}
		if before != nil {
			syntax.Fail(n.Pos, "only one function in the select list may return rows; to pair two arrays, write: "+
				"select a, b ->> (n - 1) from orders, json_array_elements_text(x) with ordinality as e(a, n)")
		}
		s.Joins, last = append(s.Joins, syntax.Join{Source: n, InItems: true}), n
	}
	for _, item := range s.Items {
		visit(item.Node)
		for _, change := range item.Changes {
			if change.Value != nil {
				visit(change.Value)
			}
		}
	}
}

// rowsOf compiles a function that returns rows as a list, and names its columns.
func (c *compiler) rowsOf(j *joined) *expr {
	n, columns := j.Source, j.Columns
	if !slices.Contains(rowFunctions(), n.Text) {
		syntax.Fail(n.Pos, "%s does not return rows%s; for a function that returns a list, write unnest(%.60s(…))",
			syntax.Quote(n.Text), suggest(n.Text, rowFunctions()), n.Text)
	} else if len(n.Args) != 1 {
		syntax.Fail(n.Pos, "%s takes one argument; to pair two lists, use with ordinality and a subscript", n.Text)
	}
	next := func(usual string) (name string) {
		if len(columns) == 0 {
			return usual
		}
		name, columns = columns[0], columns[1:]
		return name
	}
	list := c.compile(n.Args[0])
	if c.pos, j.element = n.Pos, j.Alias; n.Text == "unnest" {
		if j.element = next(j.Alias); list.typ.Kind == column.JSON {
			c.fail("unnest takes a list; for a JSON array, write json_array_elements or json_array_elements_text")
		}
	} else {
		prefix, name, _ := strings.Cut(n.Text, "_")
		fn, document := jsonRowFunctions[name], c.document(list, prefix == "jsonb")
		var fields []column.Field
		if j.single = fn.key != fn.value; !fn.value {
			fields = append(fields, column.Field{Name: next(j.Alias), Type: text})
		} else if fn.key {
			fields = append(fields, column.Field{Name: next("key"), Type: text})
		}
		if fn.text {
			fields = append(fields, column.Field{Name: next("value"), Type: text})
		} else if fn.value {
			fields = append(fields, column.Field{Name: next("value"), Type: document.typ})
		}
		list = fn.compile(c, document, column.ListOf(column.Type{Kind: column.Struct, Fields: fields}))
	}
	if j.typ = c.list(list); j.Ordinality {
		j.ordinal = next("ordinality")
	}
	if len(columns) > 0 {
		c.fail("%s has no column for the name %s; a position needs with ordinality", n.Text, syntax.Quote(columns[0]))
	}
	return list
}

// document converts an argument to json, or to jsonb if binary is set.
func (c *compiler) document(e *expr, binary bool) *expr {
	if nested(e.typ) {
		e = c.toJSON([]*expr{e})
	}
	if binary {
		return c.toJSONB(e)
	}
	return c.coerce(e, jsonText)
}

var errObjectRows = errors.New("the JSON value is not an object")

func (fn jsonRows) compile(c *compiler, document *expr, list column.Type) *expr {
	out := &vector{column: column.New(list)}
	e := c.made(list, func(f *frame, rows []int32) *vector {
		v := document.eval(f, rows)
		out.column.Truncate(0)
		out.rows = resize(out.rows, f.n)
		for _, i := range rows {
			out.rows[i] = -1
			if v.null[i] || !f.afford(i, length(v.texts, i)) || f.spend(listOverhead*length(v.texts, i)) != nil {
				continue
			}
			if err := fn.appendRows(f, i, out.column.Child(0), strings.Trim(v.texts[i], jsonSpaces)); err != nil {
				f.fail(i, err)
			}
			out.rows[i] = int32(out.column.Rows())
			out.column.End()
		}
		return out
	})
	e.reference = true
	return e
}

func (fn jsonRows) appendRows(f *frame, row int32, to *column.Column, document string) error {
	switch {
	case fn.key && !strings.HasPrefix(document, "{"):
		return errObjectRows
	case fn.key:
		for key, value := range jsoncodec.Members(bytesOf(document)) {
			if err := fn.appendRow(f, row, to, key, value); err != nil {
				return err
			}
		}
	case !strings.HasPrefix(document, "["):
		return errArray
	default:
		for value := range jsoncodec.Elements(bytesOf(document)) {
			if err := fn.appendRow(f, row, to, nil, value); err != nil {
				return err
			}
		}
	}
	return nil
}

func (fn jsonRows) appendRow(f *frame, row int32, to *column.Column, key, value []byte) (err error) {
	s := view(value)
	if slices.Contains(key, 0) {
		return jsonb.ErrNUL
	} else if fn.text {
		s, err = unquoted(f, row, s)
	}
	if err != nil && err != errNull {
		return err
	}
	if fn.key {
		to.Child(0).AppendBytes(key)
	}
	if values := to.Child(len(to.Type().Fields) - 1); err == errNull {
		values.AppendNull()
	} else if fn.value {
		values.AppendBytes(bytesOf(s))
	}
	to.End()
	return nil
}
