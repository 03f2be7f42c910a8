package sql

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/fieldname"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// PostgreSQL's arrays are lists here. They have one dimension.

// appender appends the elements of a row's list. It appends nothing if it returns an error, which may be errNull.
type appender func(row int32, elements *column.Column) error

// computedList makes a reference to lists. begin evaluates the arguments.
func (c *compiler) computedList(element column.Type, begin func(f *frame, rows []int32) appender) *expr {
	t := column.ListOf(element)
	out := &vector{column: column.New(t)}
	e := c.made(t, func(f *frame, rows []int32) *vector {
		add := begin(f, rows)
		out.column.Truncate(0)
		out.rows = resize(out.rows, f.n)
		for _, i := range rows {
			out.rows[i] = -1
			if err := add(i, out.column.Child(0)); err == nil {
				out.rows[i] = int32(out.column.Rows())
				out.column.End()
			} else if err != errNull && f.err == nil {
				f.fail(i, err)
			}
		}
		return out
	})
	e.reference = true
	return e
}

// arrayOrColumn reads array[n] as a subscript if there is a column of that name.
func (c *compiler) arrayOrColumn(args []*expr) *expr {
	if name := (&syntax.Node{Kind: syntax.Name, Pos: c.pos, Text: "array"}); len(args) == 1 && c.isList(name) {
		return c.elementAt([]*expr{c.resolve(name), args[0]})
	}
	return c.array(args, text)
}

func (c *compiler) isList(name *syntax.Node) bool {
	i := fieldname.Find(c.columns, name)
	return i >= 0 && nested(c.columns[i].Type)
}

// array makes a list of values. It has elements of type t if there are no values.
func (c *compiler) array(items []*expr, t column.Type) *expr {
	var values []*expr
	if len(items) > 0 {
		values, t = c.unify("array", items...)
	}
	if slices.ContainsFunc(items, func(e *expr) bool { return e.typ.Kind != 0 }) { // otherwise their use decides their type
		items = slices.Clone(values)
	}
	if t.Kind == column.Decimal {
		if t = scaled(t.Scale); slices.ContainsFunc(values, func(e *expr) bool { return e.typ.Scale != t.Scale }) {
			t = anyNumeric // so that each keeps its scale
		}
	}
	_, element := c.storable(c.null(t))
	for n, v := range values {
		values[n], _ = c.storable(retyped(v, t))
	}
	vectors := make([]*vector, len(values))
	e := c.computedList(element, func(f *frame, rows []int32) appender {
		for n, v := range values {
			vectors[n] = v.eval(f, rows)
			_ = f.spend(int64(len(rows))*cellSize + sizeOfValues(element, vectors[n], rows)) // sets f.err
		}
		return func(i int32, elements *column.Column) error {
			for n := 0; n < len(vectors) && f.err == nil; n++ {
				appendValues(elements, vectors[n], []int32{i})
			}
			return f.err
		}
	})
	e.items = append([]*expr{}, items...)
	return e
}

func (c *compiler) nullList(element column.Type) *expr {
	_, element = c.storable(c.null(element))
	return c.computedList(element, func(*frame, []int32) appender { return func(int32, *column.Column) error { return errNull } })
}

// itemSize estimates the memory of a constant in a list.
const itemSize = 256

// textList turns a literal such as '{a,b}' into a list. It returns any other list as it is.
func (c *compiler) textList(e *expr) *expr {
	if e.typ.Kind != 0 || e.constant == nil {
		c.list(e)
		return e
	}
	if e.constant.null[0] {
		return c.nullList(text)
	}
	var items []*expr
	for _, element := range syntax.Elements(e.pos, e.constant.texts[0]) {
		if c.reserve(itemSize); element == nil {
			items = append(items, c.null(column.Type{}))
		} else {
			items = append(items, literal(c, column.Type{}, *element))
		}
	}
	return c.array(items, text)
}

// castList converts a literal or the values of array[…] to a list of a type.
func (c *compiler) castList(e *expr, name syntax.TypeName, try bool) *expr {
	name.List = false
	element := typeOf(name)
	if isNullConstant(e) {
		return c.nullList(element)
	} else if e.typ.Kind == 0 {
		e = c.textList(e)
	}
	if e.typ.Kind == column.List && e.items == nil && c.list(e).Kind == element.Kind && len(name.Args) == 0 && !isSmallint(name) {
		return e
	} else if e.items == nil || try {
		c.fail("only cast converts to a list, and only a constant or array[…]; use string_to_array for text, and convert elements after unnest")
	}
	items := make([]*expr, len(e.items))
	for n, item := range e.items {
		items[n] = c.cast(item, name, false)
	}
	return c.array(items, element)
}

// quantified is x op any (list) if decisive is 1, and x op all (list) if it is 0.
func (c *compiler) quantified(decisive int64, args []*expr) *expr {
	if args[2].typ.Kind == column.JSON {
		syntax.Fail(args[2].pos, "any and all need a list, found json; to look for a string in a JSON array, use doc ? 'string'")
	}
	operator, list := c.fixed(args[1], "the operator"), c.textList(args[2])
	_, compares := outcomes[operator]
	switch {
	case list.items == nil && !compares:
		c.fail("%s needs a list that is written as array[…]; for another list, use unnest", operator)
	case list.items == nil:
		e := c.elementsOf(list)
		both, t := c.comparable(operator, e.value, args[0])
		e.value = both[0]
		search := byCell(t, searching(cmp.Compare[int64]), searching(compareFloats), searching(numeric.Compare), searching(strings.Compare))
		return search(c, e, both[1], outcomes[operator], decisive)
	case operator == "=" && decisive == 1 && len(list.items) > 0:
		return c.in(append(args[:1:1], list.items...))
	}
	return c.share(args[0], func(x *expr) *expr {
		result := literal(c, boolean, 1-decisive)
		for _, item := range list.items {
			result = c.connect(decisive, result, c.call(operator, []*expr{x, item}))
		}
		return result
	})
}

// searching compares a value with each element. If none is decisive, a null on either side makes the result null.
func searching[T cell](compare func(T, T) int) func(*compiler, *elements, *expr, [3]int64, int64) *expr {
	return func(c *compiler, e *elements, sought *expr, outcome [3]int64, decisive int64) *expr {
		out := new(vector)
		return c.made(boolean, func(f *frame, rows []int32) *vector {
			x, lists, result := sought.eval(f, rows), e.list.eval(f, rows), fill[int64](out, f.n)
			xs := *cells[T](x)
			for _, i := range rows {
				compared := 0
				result[i] = 1 - decisive
				_, err := reduce(f, e, lists, i, func(_ int32, _ int64, _ bool, next T) (int64, error) {
					if x.null[i] {
						return 0, errNull
					}
					if compared++; outcome[compare(xs[i], next)+1] == decisive {
						result[i] = decisive
					}
					return 0, nil
				})
				if list, ok := lists.valueAt(i); ok && list.Len() == 0 {
					err = nil
				} else if err == nil && result[i] != decisive && compared < list.Len() {
					err = errNull
				}
				f.settle(out, i, err)
			}
			return out
		})
	}
}

// arrayLength is null for an empty list, as in PostgreSQL.
func (c *compiler) arrayLength(args []*expr) *expr {
	if dimension := c.coerce(args[1], bigint).constant; dimension == nil || dimension.null[0] || dimension.ints[0] != 1 {
		syntax.Fail(args[1].pos, "a list has one dimension; write array_length(list, 1)")
	}
	return c.nullif([]*expr{c.listLength(args), literal(c, integer, int64(0))})
}

// arrayToString leaves out null elements.
func (c *compiler) arrayToString(args []*expr) *expr {
	e, separator, out := c.elementsOf(c.textList(args[0])), c.coerce(args[1], text), new(vector)
	if c.trims && isPadded(&expr{typ: c.list(e.list), reference: true}) {
		e.value = c.trimmed(e.value)
	}
	e.value = c.printed(e.value)
	return c.made(text, func(f *frame, rows []int32) *vector {
		lists, between, result := e.list.eval(f, rows), separator.eval(f, rows), fill[string](out, f.n)
		for _, i := range rows {
			err := errNull
			if _, ok := lists.valueAt(i); ok && !between.null[i] {
				f.scratch = f.scratch[:0]
				_, err = reduce(f, e, lists, i, func(_ int32, _ int64, begun bool, next string) (int64, error) {
					if begun {
						f.scratch = append(f.scratch, between.texts[i]...)
					}
					if f.scratch = append(f.scratch, next...); len(f.scratch) > MaxValue {
						return 0, errTooLong
					}
					return 0, nil
				})
				if err == nil || err == errNull {
					result[i], err = join(f, view(f.scratch), "")
				}
			}
			f.settle(out, i, err)
		}
		return out
	})
}

// appendParts appends the parts of a text as elements. Those that equal null, if that is not nil, are null.
func appendParts(f *frame, elements *column.Column, parts iter.Seq[string], null *string) error {
	for part := range parts {
		if err := f.spend(cellSize + int64(len(part))); err != nil {
			return err
		}
	}
	for part := range parts {
		if null != nil && part == *null {
			elements.AppendNull()
		} else {
			elements.AppendBytes(bytesOf(part))
		}
	}
	return nil
}

// stringToArray splits into characters at a null separator, and does not split at an empty one.
func (c *compiler) stringToArray(args []*expr) *expr {
	args = append(args, c.null(text))
	return c.computedList(text, func(f *frame, rows []int32) appender {
		texts, separators, nulls := args[0].eval(f, rows), args[1].eval(f, rows), args[2].eval(f, rows)
		return func(i int32, elements *column.Column) error {
			if texts.null[i] || !f.afford(i, length(texts.texts, i)) {
				return errNull
			}
			s, separator := texts.texts[i], separators.textOrEmpty(i)
			parts := func(yield func(string) bool) { strings.SplitSeq(s, separator)(yield) }
			if s == "" {
				return nil
			} else if separator == "" && !separators.null[i] {
				parts = slices.Values([]string{s})
			}
			if nulls.null[i] {
				return appendParts(f, elements, parts, nil)
			}
			return appendParts(f, elements, parts, &nulls.texts[i])
		}
	})
}
