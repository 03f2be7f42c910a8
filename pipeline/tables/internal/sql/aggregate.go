package sql

import (
	"errors"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/rowset"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// aggregate compiles an aggregate of a subquery. The result is an expression on the outer frame.
func (c *compiler) aggregate(s *subquery, n *syntax.Node) *expr {
	takes := 1
	if n.Text == "string_agg" || strings.HasSuffix(n.Text, "object_agg") {
		takes = 2
	}
	if c.pos = n.Pos; len(n.Args) == 0 {
		return c.counting(s, c.selection(n.Query, nil))
	} else if len(n.Args) != takes {
		c.fail("%s does not take %d arguments", n.Text, len(n.Args))
	}
	narrow := n.Text == "sum" && c.isNarrow(n.Args[0])
	value := c.typed(c.compile(n.Args[0]))
	sel := c.selection(n.Query, value)
	var second *expr
	if takes == 2 {
		second = c.compile(n.Args[1])
	}
	switch c.pos = n.Pos; n.Text {
	case "count":
		return c.counting(s, sel)
	case "sum":
		return c.summed(s, sel, narrow)
	case "avg":
		return c.unpadded(&syntax.Node{Kind: syntax.Call, Text: "/"}, []*expr{c.summed(s, sel, false), c.counting(s, sel)})
	case "min", "max":
		return c.extremum(s, sel, c.value(sel.held()), n.Text == "max")
	case "bool_and", "every", "bool_or":
		return c.extremum(s, sel, c.coerce(sel.held(), boolean), n.Text == "bool_or")
	case "array_agg":
		return c.collect(s, sel, false)
	case "string_agg":
		t := text
		if value.typ.Kind == column.Bytes {
			t = bytea
		}
		return c.concatenated(s, sel, t, "", c.coerce(sel.held(), t), c.coerce(second, t), "")
	}
	if second == nil {
		all := c.concatenated(s, sel, jsonText, "[", c.jsonOrNull(sel.held()), literal(c, text, ", "), "]")
		return c.document(all, n.Text == "jsonb_agg")
	}
	if n.Query.Distinct {
		c.fail("%s does not take distinct; jsonb_object_agg keeps the last value of each key", n.Text)
	}
	all := c.concatenated(s, sel, jsonText, "{ ", c.memberText(sel.held(), second), literal(c, text, ", "), " }")
	return c.document(all, n.Text == "jsonb_object_agg")
}

// isNarrow reports whether PostgreSQL would compute n as an integer, whose sum is a bigint and not a numeric. A
// column never counts as one, because it may be widened. The operands that it compiles are bound.
func (c *compiler) isNarrow(n *syntax.Node) bool {
	if n.Kind == syntax.Call && slices.Contains([]string{"+", "-", "*", "/", "%"}, n.Text) {
		return !slices.ContainsFunc(n.Args, func(a *syntax.Node) bool { return !c.isNarrow(a) })
	}
	e := c.term(n)
	c.bind(n, e)
	return e.typ.Kind == column.Int32 && !e.reference
}

// reduced returns an expression for a vector that a reducer fills.
func (c *compiler) reduced(t column.Type, out *vector) *expr {
	e := c.made(t, func(*frame, []int32) *vector { return out })
	e.ofElement = true
	return e
}

// reducing computes a value from each group. fn returns errNull for null, and no other error for an empty group.
func reducing[R cell](c *compiler, s *subquery, sel *selection, t column.Type, fn func(*frame, []int32) (R, error)) *expr {
	out := new(vector)
	s.reduce(sel, func(f *frame, g rowset.Groups) {
		result := fill[R](out, g.N)
		for owner, group := range g.All() {
			var err error
			result[owner], err = fn(f, group)
			if out.null[owner] = err != nil; err != nil && err != errNull {
				f.fail(group[0], err)
			}
		}
	})
	return c.reduced(t, out)
}

// reduce adds a function of the selected rows. Those that share a selection apply it once.
func (s *subquery) reduce(sel *selection, fn func(*frame, rowset.Groups)) {
	if sel.reducers = append(sel.reducers, fn); len(sel.reducers) == 1 {
		s.selections = append(s.selections, sel)
	}
}

func (c *compiler) counting(s *subquery, sel *selection) *expr {
	if sel.value == nil {
		return reducing(c, s, sel, bigint, func(_ *frame, group []int32) (int64, error) { return int64(len(group)), nil })
	}
	isNull := sel.derive(c.isNull(sel.held()))
	return reducing(c, s, sel, bigint, func(_ *frame, group []int32) (n int64, _ error) {
		for _, i := range group {
			n += 1 - isNull().ints[i]
		}
		return n, nil
	})
}

func (c *compiler) summed(s *subquery, sel *selection, narrow bool) *expr {
	switch e := c.value(sel.held()); {
	case narrow && isInt(e.typ.Kind):
		return adding(c, s, sel, bigint, e, addInts)
	case isFloat(e.typ.Kind):
		return adding(c, s, sel, double, e, addFloats)
	case isInt(e.typ.Kind) || e.typ.Kind == column.Decimal:
		e = c.coerce(e, anyNumeric)
		sum := adding(c, s, sel, scaled(e.typ.Scale), e, func(_ *frame, a, b numeric.Value) (numeric.Value, error) { return numeric.Add(a, b) })
		sum.padded = isPadded(sel.value)
		return sum
	}
	c.fail("sum and avg need numbers, found %s; convert the value, as in (i ->> 'qty')::numeric or extract(epoch from x)", TypeName(sel.value.typ))
	return nil
}

func adding[T cell](c *compiler, s *subquery, sel *selection, t column.Type, e *expr, add func(*frame, T, T) (T, error)) *expr {
	values := sel.derive(e)
	return reducing(c, s, sel, t, func(f *frame, group []int32) (sum T, err error) {
		v, all, err := values(), *cells[T](values()), errNull
		for _, i := range group {
			switch {
			case v.null[i]:
			case err == errNull:
				sum, err = all[i], nil
			case err == nil:
				sum, err = add(f, sum, all[i])
			}
		}
		return sum, err
	})
}

// extremum is the least or the greatest of the values that are not null.
func (c *compiler) extremum(s *subquery, sel *selection, e *expr, greatest bool) *expr {
	key := c.sortKey(e, syntax.SortKey{})
	values, keys, worse := sel.derive(e), sel.derive(key.value), 1
	if greatest {
		worse = -1
	}
	return c.pick(s, sel, e, values, func(group []int32) (best int32, err error) {
		best = group[0]
		for _, i := range group[1:] {
			if v := keys(); v.null[best] || !v.null[i] && key.cells(v, i, best) != worse {
				best = i
			}
		}
		return best, nil
	})
}

// pick returns the value of e, whose vector values gives, in one row of each group. It is null for an empty group.
func (c *compiler) pick(s *subquery, sel *selection, e *expr, values func() *vector, choose func(group []int32) (int32, error)) *expr {
	if !e.reference {
		picked := byCell(e.typ, picking[int64], picking[float64], picking[numeric.Value], picking[string])(c, s, sel, e.typ, values, choose)
		picked.padded = isPadded(sel.value)
		return picked
	}
	out := new(vector)
	s.reduce(sel, func(f *frame, g rowset.Groups) {
		out.column, out.rows = values().column, resize(out.rows, g.N)
		for owner, group := range g.All() {
			if out.rows[owner] = -1; len(group) == 0 {
				continue
			}
			if i, err := choose(group); err != nil {
				f.fail(group[0], err)
			} else {
				out.rows[owner] = values().rows[i]
			}
		}
	})
	picked := c.reduced(e.typ, out)
	picked.reference = true
	return picked
}

func picking[T cell](c *compiler, s *subquery, sel *selection, t column.Type, values func() *vector, choose func([]int32) (int32, error)) *expr {
	return reducing(c, s, sel, t, func(_ *frame, group []int32) (none T, _ error) {
		if len(group) == 0 {
			return none, errNull
		}
		i, err := choose(group)
		if err == nil && values().null[i] {
			err = errNull
		}
		return (*cells[T](values()))[i], err
	})
}

// among is "sought in (select …)".
func (c *compiler) among(s *subquery, sel *selection, sought *expr) *expr {
	constant := *sought
	constant.ofElement = false
	equal := sel.derive(c.compare("=", c.hoisted(&syntax.Node{}, &constant), sel.held()))
	return reducing(c, s, sel, boolean, func(_ *frame, group []int32) (_ int64, err error) {
		for _, i := range group {
			if v := equal(); v.null[i] {
				err = errNull
			} else if v.ints[i] != 0 {
				return 1, nil
			}
		}
		return 0, err
	})
}

// collect makes a list of each group's values. An empty group gives null, unless allowEmpty is set.
func (c *compiler) collect(s *subquery, sel *selection, allowEmpty bool) *expr {
	elements := c.materialized(sel.held())
	t, values := column.ListOf(elements.typ), sel.derive(elements)
	out := &vector{column: column.New(t)}
	var taken []int32
	s.reduce(sel, func(f *frame, g rowset.Groups) {
		out.column.Truncate(0)
		out.rows = resize(out.rows, g.N)
		for owner, group := range g.All() {
			v := values()
			out.rows[owner], taken = -1, appendAt(taken[:0], v.rows, group)
			if (len(group) > 0 || allowEmpty) && f.spend(v.column.SizeOf(taken)) == nil {
				out.rows[owner] = int32(out.column.Rows())
				out.column.Child(0).Take(v.column, taken)
				out.column.End()
			}
		}
	})
	e := c.reduced(t, out)
	e.reference = true
	return e
}

// concatenated joins the values that are not null. Each but the first follows the separator of its own row.
func (c *compiler) concatenated(s *subquery, sel *selection, t column.Type, opening string, value, separator *expr, closing string) *expr {
	values, separators := sel.derive(value), sel.derive(separator)
	var parts []string
	return reducing(c, s, sel, t, func(f *frame, group []int32) (string, error) {
		parts = append(parts[:0], opening)
		for _, i := range group {
			if v, between := values(), separators(); !v.null[i] && len(parts) > 1 && !between.null[i] {
				parts = append(parts, between.texts[i], v.texts[i])
			} else if !v.null[i] {
				parts = append(parts, v.texts[i])
			}
		}
		size := len(closing)
		for _, part := range parts {
			size += len(part)
		}
		if len(parts) == 1 || !f.afford(group[0], int64(size)) {
			return "", errNull
		}
		return f.build(size, func(b []byte) []byte {
			for _, part := range parts {
				b = append(b, part...)
			}
			return append(b, closing...)
		})
	})
}

// jsonOrNull converts a value to the text of its JSON, which is "null" for null.
func (c *compiler) jsonOrNull(e *expr) *expr {
	if c.trims && isPadded(e) {
		e = c.trimmed(e)
	}
	return c.coalesce([]*expr{retyped(c.jsonValue(c.typed(e)), text), literal(c, text, "null")})
}

var errNullMember = errors.New("the key of a JSON object must not be null")

// memberText writes a key and a value as a member of a JSON object.
func (c *compiler) memberText(key, value *expr) *expr {
	return apply2(c, text, c.jsonOrNull(key), c.jsonOrNull(value), func(f *frame, key, value string) (string, error) {
		quote := `"`
		switch key[0] {
		case 'n':
			return "", errNullMember
		case '[', '{':
			return "", errNestedKey
		case '"':
			quote = ""
		}
		return f.build(len(key)+len(value)+len(`"" : `), func(b []byte) []byte {
			return append(append(append(append(append(b, quote...), key...), quote...), " : "...), value...)
		})
	})
}

var errNestedKey = errors.New("the key of a JSON object must not be an array or an object")
