package sql

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
)

// The expressions of this file evaluate their arguments from left to right, each only on the rows that
// are still undecided. So x <> 0 and 1 / x > 2 never fails.

// connect is "and" if decisive is 0, and "or" if it is 1.
func (c *compiler) connect(decisive int64, a, b *expr) *expr {
	a, b = c.coerce(a, boolean), c.coerce(b, boolean)
	out := new(vector)
	var open []int32
	return c.made(boolean, func(f *frame, rows []int32) *vector {
		copyRows[int64](out, a.eval(f, rows), f.n, rows)
		open = open[:0]
		for _, i := range rows {
			if out.null[i] || out.ints[i] != decisive {
				open = append(open, i)
			}
		}
		y := b.eval(f, open)
		for _, i := range open {
			if y.null[i] || y.ints[i] == decisive {
				out.ints[i], out.null[i] = decisive, y.null[i]
			}
		}
		return out
	}, a, b)
}

func (c *compiler) not(e *expr) *expr {
	return apply1(c, boolean, c.coerce(e, boolean), func(_ *frame, x int64) (int64, error) { return 1 - x, nil })
}

// test makes a condition that is never null.
func (c *compiler) test(e *expr, holds func(v *vector, row int32) bool) *expr {
	out := new(vector)
	return c.made(boolean, func(f *frame, rows []int32) *vector {
		v, result := e.eval(f, rows), fill[int64](out, f.n)
		for _, i := range rows {
			result[i], out.null[i] = fromBool(holds(v, i)), false
		}
		return out
	}, e)
}

func (c *compiler) isNull(e *expr) *expr {
	if e.reference {
		return c.test(e, func(v *vector, i int32) bool { _, ok := v.valueAt(i); return !ok })
	}
	return c.test(c.value(e), func(v *vector, i int32) bool { return v.null[i] })
}

func (c *compiler) is(truth int64, e *expr) *expr {
	return c.test(c.coerce(e, boolean), func(v *vector, i int32) bool { return !v.null[i] && v.ints[i] == truth })
}

// compareFloats orders NaN after all numbers, and as equal to itself.
func compareFloats(a, b float64) int {
	if math.IsNaN(a) || math.IsNaN(b) {
		return -cmp.Compare(a, b)
	}
	return cmp.Compare(a, b)
}

// outcomes has the result of each comparison for less, equal and greater.
var outcomes = map[string][3]int64{"=": {0, 1, 0}, "<>": {1, 0, 1}, "<": {1, 0, 0}, "<=": {1, 1, 0}, ">": {0, 0, 1}, ">=": {0, 1, 1}}

// comparable is unify for types that have an order.
func (c *compiler) comparable(what string, list ...*expr) ([]*expr, column.Type) {
	list, t := c.unify(what, list...)
	if t.Kind == interval.Kind {
		for i, e := range list {
			list[i] = c.orderOfInterval(e)
		}
		return list, scaled(0)
	} else if t.Kind != column.JSON {
		return list, t
	} else if what != "=" && what != "<>" && what != "in" {
		c.fail("JSON values can only be compared with = and <>; extract text with ->>, or convert a number with ::numeric")
	}
	for i, e := range list {
		list[i] = c.identityOf(e)
	}
	return list, text
}

func (c *compiler) compare(operator string, a, b *expr) *expr {
	args, t := c.comparable(operator, a, b)
	return byCell(t, comparer(cmp.Compare[int64]), comparer(compareFloats), comparer(numeric.Compare), comparer(strings.Compare))(c, outcomes[operator], args)
}

func comparer[T cell](compare func(T, T) int) func(*compiler, [3]int64, []*expr) *expr {
	return func(c *compiler, outcome [3]int64, args []*expr) *expr {
		return costing2(c, comparing, boolean, args[0], args[1], func(_ *frame, x, y T) (int64, error) { return outcome[compare(x, y)+1], nil })
	}
}

func (c *compiler) distinct(args []*expr) *expr {
	return c.share(args[0], func(a *expr) *expr {
		return c.share(args[1], func(b *expr) *expr {
			return c.coalesce([]*expr{c.compare("<>", a, b), c.compare("<>", c.isNull(a), c.isNull(b))})
		})
	})
}

func (c *compiler) between(args []*expr) *expr {
	return c.share(args[0], func(x *expr) *expr { return c.connect(0, c.compare(">=", x, args[1]), c.compare("<=", x, args[2])) })
}

// in looks for several constants at once and, as PostgreSQL does, before it evaluates any other element.
func (c *compiler) in(args []*expr) *expr {
	return c.share(args[0], func(x *expr) (found *expr) {
		isConstant, others := func(e *expr) bool { return e.constant != nil }, args[1:]
		if constants := slices.DeleteFunc(slices.Clone(others), func(e *expr) bool { return !isConstant(e) }); len(constants) > 1 {
			all, t := c.comparable("in", append(constants, x)...)
			found = byCell(t, inSet(cmp.Compare[int64]), inSet(compareFloats), inSet(numeric.Compare), inSet(strings.Compare))(c, all[len(constants)], all[:len(constants)])
			others = slices.DeleteFunc(others, isConstant)
		}
		for _, other := range others {
			if equal := c.compare("=", x, other); found == nil {
				found = equal
			} else {
				found = c.connect(1, found, equal)
			}
		}
		return found
	})
}

// inSet is "in" with a list of constants.
func inSet[T cell](compare func(T, T) int) func(*compiler, *expr, []*expr) *expr {
	return func(c *compiler, x *expr, constants []*expr) *expr {
		var set []T
		var missing error
		for _, e := range constants {
			if e.constant.null[0] {
				missing = errNull
			} else {
				set = append(set, (*cells[T](e.constant))[0])
			}
		}
		slices.SortFunc(set, compare)
		return apply1(c, boolean, x, func(_ *frame, v T) (int64, error) {
			if _, found := slices.BinarySearchFunc(set, v, compare); found {
				return 1, nil
			}
			return 0, missing
		})
	}
}

func (c *compiler) nullif(args []*expr) *expr {
	return c.share(args[0], func(x *expr) *expr { return c.choose([]*expr{c.compare("=", x, args[1]), c.null(column.Type{}), x}) })
}

// choose is "case". args are conditions and results in turn, then the else value.
func (c *compiler) choose(args []*expr) *expr {
	var conditions, results []*expr
	for pair := range slices.Chunk(args, 2) {
		if results = append(results, pair[len(pair)-1]); len(pair) == 2 {
			conditions = append(conditions, c.coerce(pair[0], boolean))
		}
	}
	results, t := c.unify("case", results...)
	out, take := new(vector), copier(t)
	var open, chosen []int32
	return c.made(t, func(f *frame, rows []int32) *vector {
		open = append(open[:0], rows...)
		for n, condition := range conditions {
			v := condition.eval(f, open)
			chosen, open = split(chosen[:0], open, func(i int32) bool { return !v.null[i] && v.ints[i] != 0 })
			take(out, results[n].eval(f, chosen), f.n, chosen)
		}
		take(out, results[len(conditions)].eval(f, open), f.n, open)
		return out
	}, slices.Concat(conditions, results)...)
}

// split appends the rows for which f is true to yes, and returns the others in the memory of rows.
func split(yes, rows []int32, f func(int32) bool) (_, no []int32) {
	no = rows[:0]
	for _, i := range rows {
		if f(i) {
			yes = append(yes, i)
		} else {
			no = append(no, i)
		}
	}
	return yes, no
}

func (c *compiler) chooseBy(value *expr, args []*expr) *expr {
	return c.share(value, func(x *expr) *expr {
		for i := 0; i+1 < len(args); i += 2 {
			args[i] = c.compare("=", x, args[i])
		}
		return c.choose(args)
	})
}

func (c *compiler) coalesce(args []*expr) *expr {
	args, t := c.unify("coalesce", args...)
	out, take := new(vector), copier(t)
	var open []int32
	return c.made(t, func(f *frame, rows []int32) *vector {
		open = append(open[:0], rows...)
		for _, a := range args {
			take(out, a.eval(f, open), f.n, open)
			open = slices.DeleteFunc(open, func(i int32) bool { return !out.null[i] })
		}
		return out
	}, args...)
}

// extreme is "greatest" if better is >, and "least" if it is <. It ignores nulls.
func (c *compiler) extreme(better string, args []*expr) *expr {
	args, _ = c.unify("greatest or least", args...)
	best := args[0]
	for _, next := range args[1:] {
		best = c.share(best, func(a *expr) *expr {
			return c.share(next, func(b *expr) *expr {
				return c.choose([]*expr{c.connect(1, c.isNull(a), c.compare(better, b, a)), b, a})
			})
		})
	}
	return best
}
