package sql

import (
	"cmp"
	"errors"
	"math/bits"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/fieldname"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/rowset"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// subquery is a query over the elements of a row's own lists. While it is evaluated, the frame has a row for
// each element of all rows.
type subquery struct {
	sources    int // of the frame around it
	vectors    int
	joins      []*joining
	where      *expr
	selections []*selection
}

// satisfying returns a copy of the rows for which a condition is true. It may be nil.
func satisfying(f *frame, condition *expr, rows []int32) []int32 {
	if condition == nil {
		return slices.Clone(rows)
	}
	v := condition.eval(f, rows)
	return slices.DeleteFunc(slices.Clone(rows), func(i int32) bool { return v.null[i] || v.ints[i] == 0 })
}

// run computes the results of the reducers for some rows, and restores the frame.
func (s *subquery) run(f *frame, rows []int32) {
	n, sources, origin, index, parents := f.n, f.sources, f.origin, f.index, f.parents
	defer func() { f.n, f.sources, f.origin, f.index, f.parents = n, sources, origin, index, parents }()
	f.sources = make([]source, s.sources) // the frame may have more, or lack one that the subquery does not use
	copy(f.sources, sources)
	g := rowset.Groups{Rows: rows, Owners: count(nil, n), Outer: rows, N: n}
	for _, j := range s.joins {
		from, _ := j.apply(f, g.Rows, s.vectors)
		g.Owners, g.Rows = at(g.Owners, from), count(nil, f.n)
	}
	g.Rows = slices.DeleteFunc(g.Rows, func(i int32) bool { return !f.afford(i, elementCost) })
	g.Rows = satisfying(f, s.where, g.Rows)
	for _, sel := range s.selections {
		selected := sel.apply(f, g)
		for _, reduce := range sel.reducers {
			reduce(f, selected)
		}
	}
}

func (c *compiler) subquery(n *syntax.Node) *expr {
	outside, vectors := c.joins, c.vectors
	s, uses := &subquery{sources: c.sources()}, c.uses(max(c.lastList(), 0))
	var sought *expr
	if len(n.Args) > 0 {
		sought = c.value(c.compile(n.Args[0]))
	}
	c.level++
	for _, j := range n.Query.Joins {
		s.joins = append(s.joins, c.join(j))
	}
	if n.Query.Where != nil {
		s.where = c.condition(n.Query.Where)
	}
	result := *c.resultOf(s, n, sought)
	c.joins, c.level, c.pos, s.vectors = outside, c.level-1, n.Pos, c.vectors-vectors
	eval, name := result.eval, result.name
	result.eval = func(f *frame, rows []int32) *vector {
		s.run(f, rows)
		return eval(f, rows)
	}
	result.pos, result.constant, result.use, result.ofElement = n.Pos, nil, nil, c.uses(max(c.lastList(), 0)) > uses
	if result.name = n.Text; n.Text == "" {
		result.name = fieldname.OfItem(n.Query.Items[0], name)
	}
	return &result
}

// resultOf compiles what a subquery makes of its rows. sought is the left operand of "in".
func (c *compiler) resultOf(s *subquery, n *syntax.Node, sought *expr) *expr {
	q := n.Query
	aggregates := q.Aggregates()
	switch c.pos = q.Pos; {
	case len(aggregates) > 0 && n.Text != "":
		c.fail("a subquery with an aggregate always has one row; use it as a value, without %s", n.Text)
	case n.Text == "exists":
		return reducing(c, s, &selection{}, boolean, func(_ *frame, group []int32) (int64, error) { return fromBool(len(group) > 0), nil })
	case len(q.Items) > 1 || q.Items[0].Kind == syntax.Star:
		c.fail("this subquery must select one value; combine several with json_build_object, or write a subquery for each")
	case len(aggregates) > 0 && q.Order != nil:
		c.fail("order by belongs inside the aggregate: string_agg(x, ',' order by x)")
	case len(aggregates) > 0:
		return c.aggregated(s, q.Items[0].Node, aggregates)
	}
	value := c.typed(c.compile(q.Items[0].Node))
	sel := c.selection(&syntax.Select{Distinct: q.Distinct, Order: q.SortKeys(), Limit: q.Limit}, value)
	switch c.pos = n.Pos; n.Text {
	case "array":
		return c.collect(s, sel, true)
	case "in":
		return c.among(s, sel, sought)
	}
	return c.pick(s, sel, value, sel.derive(sel.held()), func(group []int32) (int32, error) {
		if len(group) > 1 {
			return 0, errSeveralRows
		}
		return group[0], nil
	})
}

var errSeveralRows = errors.New("a subquery has more than one row; use an aggregate, or add limit 1")

// aggregated compiles an expression of aggregates. It is evaluated on the outer frame.
func (c *compiler) aggregated(s *subquery, item *syntax.Node, aggregates []*syntax.Node) *expr {
	for _, a := range aggregates {
		c.bind(a, c.aggregate(s, a))
	}
	for _, j := range c.joins {
		j.closed = j.closed || j.level == c.level
	}
	return c.typed(c.compile(item))
}

// typed makes a literal text.
func (c *compiler) typed(e *expr) *expr {
	if e.typ.Kind == 0 {
		return c.coerce(e, text)
	}
	return e
}

// selection chooses and orders the rows of each group, and computes their values.
type selection struct {
	filter   *expr    // may be nil
	distinct *sortKey // likewise
	order    []*sortKey
	limit    int

	value   *expr // may be nil
	current *vector
	// derived are evaluated on the rows that remain. They may use held.
	derived []*expr
	vectors []*vector

	reducers []func(*frame, rowset.Groups)
}

// selection compiles the clauses of a subquery or an aggregate, except from.
func (c *compiler) selection(q *syntax.Select, value *expr) *selection {
	s := &selection{value: value, limit: q.Limit}
	if q.Where != nil {
		s.filter = c.condition(q.Where)
	}
	if q.Distinct {
		s.distinct = c.sortKey(s.held(), syntax.SortKey{})
	}
	for _, k := range q.Order {
		s.order = append(s.order, c.sortKey(c.compile(k.Node), k))
	}
	return s
}

// held returns an expression for the values that have been computed.
func (s *selection) held() *expr {
	if s.value.constant != nil { // it may be folded
		return s.value
	}
	e := *s.value
	e.eval = func(*frame, []int32) *vector { return s.current }
	return &e
}

// derive has e evaluated for the selected rows, and returns a function that gives its vector.
func (s *selection) derive(e *expr) func() *vector {
	n := len(s.derived)
	s.derived, s.vectors = append(s.derived, e), append(s.vectors, nil)
	return func() *vector { return s.vectors[n] }
}

func (s *selection) apply(f *frame, g rowset.Groups) rowset.Groups {
	if g.Rows = satisfying(f, s.filter, g.Rows); s.distinct != nil {
		s.current = s.value.eval(f, g.Rows)
		sortGroups(f, g, s.distinct)
		g = g.Each(func(group []int32) []int32 {
			return slices.CompactFunc(group, func(i, j int32) bool { return s.distinct.compare(i, j) == 0 })
		})
	}
	if len(s.order) > 0 {
		sortGroups(f, g, s.order...)
	}
	if s.limit > 0 {
		g = g.Each(func(group []int32) []int32 { return group[:min(len(group), s.limit)] })
	}
	ascending := g.Rows // as expressions need them
	if s.distinct != nil || len(s.order) > 0 {
		ascending = slices.Sorted(slices.Values(g.Rows))
	}
	if s.value != nil && s.distinct == nil {
		s.current = s.value.eval(f, ascending)
	}
	for n, e := range s.derived {
		s.vectors[n] = e.eval(f, ascending)
	}
	return g
}

// sortKey orders rows by the values of an expression.
type sortKey struct {
	value                  *expr
	descending, nullsFirst bool
	cells                  func(v *vector, i, j int32) int
	current                *vector
}

func (c *compiler) sortKey(e *expr, k syntax.SortKey) *sortKey {
	e = c.typed(c.value(e))
	if e.typ.Kind == interval.Kind {
		e = c.orderOfInterval(e)
	}
	return &sortKey{value: e, descending: k.Descending, nullsFirst: k.NullsFirst, cells: orderOf(e)}
}

// orderOf returns a function that compares two values of e that are not null.
func orderOf(e *expr) func(v *vector, i, j int32) int {
	if e.typ.Kind == column.JSON {
		syntax.Fail(e.pos, "JSON values cannot be ordered; extract text with ->>, or use json_array_elements_text")
	}
	return byCell(e.typ,
		func(v *vector, i, j int32) int { return cmp.Compare(v.ints[i], v.ints[j]) },
		func(v *vector, i, j int32) int { return compareFloats(v.floats[i], v.floats[j]) },
		func(v *vector, i, j int32) int { return numeric.Compare(v.numbers[i], v.numbers[j]) },
		func(v *vector, i, j int32) int { return strings.Compare(v.texts[i], v.texts[j]) })
}

func (k *sortKey) compare(i, j int32) int {
	switch v := k.current; {
	case (v.null[i] || v.null[j]) && k.nullsFirst:
		return int(fromBool(v.null[j]) - fromBool(v.null[i]))
	case v.null[i] || v.null[j]:
		return int(fromBool(v.null[i]) - fromBool(v.null[j]))
	case k.descending:
		return k.cells(v, j, i)
	}
	return k.cells(k.current, i, j)
}

// sortGroups sorts each group. Rows with equal keys keep their order.
func sortGroups(f *frame, g rowset.Groups, keys ...*sortKey) {
	ascending := slices.Sorted(slices.Values(g.Rows))
	for _, k := range keys {
		k.current = k.value.eval(f, ascending)
	}
	for _, group := range g.All() {
		if len(group) < 2 || !f.afford(group[0], sortCost(group, keys)) {
			continue
		}
		slices.SortStableFunc(group, func(i, j int32) (order int) {
			for n := 0; n < len(keys) && order == 0; n++ {
				order = keys[n].compare(i, j)
			}
			return order
		})
	}
}

// sortCost is the work of searching a list of the keys once for each binary digit of its length.
func sortCost(group []int32, keys []*sortKey) (work int64) {
	for _, k := range keys {
		isText := byCell(k.value.typ, false, false, false, true)
		for _, i := range group {
			if work += elementCost; isText && !k.current.null[i] {
				work += length(k.current.texts, i) / comparedBytes
			}
		}
	}
	return work * int64(bits.Len(uint(len(group))))
}
