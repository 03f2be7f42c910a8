package sql

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/advice"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/rowset"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// joining adds the elements of a list, or the rows of a lookup, to a frame.
type joining struct {
	list    *expr  // nil for a lookup
	probe   *probe // nil for a list
	on      *expr  // may be nil
	outer   bool
	numbers bool // it assigns _twg_index
}

// join compiles a join, and brings its columns into scope.
func (c *compiler) join(n syntax.Join) *joining {
	j := &joined{Join: n}
	if n.Source.Kind == syntax.Lookup {
		return c.joinLookup(j)
	}
	out := &joining{list: c.rowsOf(j), outer: n.Outer, numbers: c.level == 0}
	c.enter(j)
	c.indexed = c.indexed || out.numbers
	if n.InItems {
		e := c.named(j)
		e.name = n.Source.Text
		c.bind(n.Source, e)
	}
	if n.On != nil {
		out.on = c.condition(n.On)
	}
	return out
}

// both is "and". a may be nil.
func (c *compiler) both(a, b *expr) *expr {
	if a == nil {
		return b
	}
	return c.connect(0, a, b)
}

// apply joins some rows of the frame, and removes the others. It returns the former row of each row, and how
// many rows it has dropped for lack of a match. Each row needs memory for a number of vectors.
func (j *joining) apply(f *frame, rows []int32, vectors int) (from []int32, dropped int) {
	if j.probe != nil {
		from = rows
		j.probe.join(f, rows)
	} else {
		from = f.unnest(j.list.eval(f, rows), rows, j.outer, vectors)
	}
	if j.numbers {
		f.number()
	}
	if j.on == nil && (j.outer || j.probe == nil) {
		return from, 0
	}
	added := f.sources[len(f.sources)-1]
	matches := satisfying(f, j.on, slices.DeleteFunc(count(nil, f.n), func(i int32) bool { return added.rows[i] < 0 }))
	kept := matches
	if j.outer {
		var unmatched []int32
		kept, unmatched = rowset.Outer(from, matches)
		for _, i := range unmatched {
			if added.rows[i] = -1; added.ordinals != nil {
				added.ordinals[i] = 0
			}
		}
	} else {
		dropped = len(f.withoutFailed(count(nil, f.n))) - len(f.withoutFailed(slices.Clone(matches)))
	}
	f.keep(kept)
	return at(from, kept), dropped
}

// keep makes the frame consist of these rows, which may repeat.
func (f *frame) keep(rows []int32) {
	for i, s := range f.sources {
		f.sources[i].rows, f.sources[i].ordinals = at(s.rows, rows), at(s.ordinals, rows)
	}
	f.n, f.origin, f.index, f.parents = len(rows), at(f.origin, rows), at(f.index, rows), at(f.parents, rows)
}

var errElements = fmt.Errorf("the record has more than %d elements", MaxElements)

// unnest replaces each of the rows by one for each element of its list, and returns the former row of each. With
// outer, a list without elements counts as one with a null element.
func (f *frame) unnest(lists *vector, rows []int32, outer bool, vectors int) (parents []int32) {
	total := f.countElements(lists, rows, outer)
	if f.spend(total*int64(vectors)*cellSize) != nil {
		rows, total = nil, 0
	}
	elements := source{column: lists.column.Child(0), rows: make([]int32, 0, total), ordinals: make([]int32, 0, total)}
	parents = make([]int32, 0, total)
	for _, i := range rows {
		if f.failed[f.origin[i]] {
			continue
		}
		before := len(parents)
		elements.rows = appendElements(elements.rows, lists, i)
		for n := int32(1); len(parents) < len(elements.rows); n++ {
			parents, elements.ordinals = append(parents, i), append(elements.ordinals, n)
		}
		if outer && len(parents) == before {
			parents, elements.rows, elements.ordinals = append(parents, i), append(elements.rows, -1), append(elements.ordinals, 0)
		}
	}
	f.parents = nil
	f.keep(parents)
	f.parents, f.sources = parents, append(f.sources, elements)
	return parents
}

// number gives each row its place among those of its record.
func (f *frame) number() {
	f.index = make([]int32, f.n)
	for i := 1; i < f.n; i++ {
		if f.origin[i] == f.origin[i-1] {
			f.index[i] = f.index[i-1] + 1
		}
	}
}

// countElements rejects the records whose lists have too many elements, and counts those of the others.
func (f *frame) countElements(lists *vector, rows []int32, outer bool) (total int64) {
	sizes := make([]int64, len(f.failed))
	for _, i := range rows {
		size := fromBool(outer)
		if list, ok := lists.valueAt(i); ok {
			size = max(size, int64(list.Len()))
		}
		if sizes[f.origin[i]] += size; sizes[f.origin[i]] > MaxElements {
			f.fail(i, errElements)
		}
	}
	for record, size := range sizes {
		if !f.failed[record] {
			total += size
		}
	}
	return total
}

// hoisted evaluates e once for each list if it is the same for all elements. Otherwise doc ->> 'id'
// beside the elements of doc would take time quadratic in the size of doc.
func (c *compiler) hoisted(n *syntax.Node, e *expr) *expr {
	if c.lastList() < 0 || e.ofElement || e.constant != nil || n.Kind == syntax.Name {
		return e
	}
	out, hoisted := new(vector), *e
	spreadValues := byCell(e.typ, spreadCells[int64], spreadCells[float64], spreadCells[numeric.Value], spreadCells[string])
	var firsts []int32
	c.vectors++
	hoisted.eval = func(f *frame, rows []int32) *vector {
		firsts = firsts[:0]
		for n, i := range rows {
			if n == 0 || f.parents[i] != f.parents[rows[n-1]] {
				firsts = append(firsts, i)
			}
		}
		if v := e.eval(f, firsts); e.reference {
			out.column, out.rows = v.column, resize(out.rows, f.n)
			spread(f, out.rows, v.rows, rows)
		} else {
			spreadValues(f, out, v, rows)
		}
		return out
	}
	return &hoisted
}

func spreadCells[T cell](f *frame, to, from *vector, rows []int32) {
	spread(f, fill[T](to, f.n), *cells[T](from), rows)
	spread(f, to.null, from.null, rows)
}

// spread gives each row the value of the first row with the same parent.
func spread[T any](f *frame, to, from []T, rows []int32) {
	first := int32(-1)
	for _, i := range rows {
		if first < 0 || f.parents[i] != f.parents[first] {
			first = i
		}
		to[i] = from[first]
	}
}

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
	s.JoinItems(slices.DeleteFunc(rowFunctions(), func(name string) bool { return slices.Contains(configured, name) }))
}

// rowsOf compiles a function that returns rows as a list, and names its columns.
func (c *compiler) rowsOf(j *joined) *expr {
	n, columns := j.Source, j.Columns
	if known := slices.Contains(rowFunctions(), n.Text); !known && advice.Functions[n.Text] != "" {
		syntax.Fail(n.Pos, "%s is not available: %s", n.Text, advice.Functions[n.Text])
	} else if !known {
		syntax.Fail(n.Pos, "%s does not return rows%s; for a function that returns a list, write unnest(%.60s(…))",
			syntax.Quote(n.Text), advice.Suggest(n.Text, rowFunctions()), n.Text)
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
