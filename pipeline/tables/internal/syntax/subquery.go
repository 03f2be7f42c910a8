package syntax

import (
	"slices"
	"strconv"
)

// Aggregates lists the functions that combine the rows of a subquery.
var Aggregates = []string{"count", "sum", "avg", "min", "max", "bool_and", "bool_or", "every", "string_agg", "array_agg",
	"json_agg", "jsonb_agg", "json_object_agg", "jsonb_object_agg"}

// atSubquery reports whether an operand begins with a subquery.
func (p *parser) atSubquery() bool {
	return p.at("( select") || p.at("exists ( select") || p.at("array ( select")
}

// subquery reads a subquery of an expression. kind and args become the Text and the Args of its node.
func (p *parser) subquery(kind string, pos Pos, args ...*Node) *Node {
	if p.subqueries++; p.subqueries > MaxSubqueries {
		Fail(pos, "subqueries are nested more than %d deep; unnest the outer lists after from", MaxSubqueries)
	}
	defer func() { p.subqueries-- }()
	n := p.node(Subquery, pos, kind, args...)
	p.expect("(")
	s := &Select{Pos: p.next().pos, Distinct: p.accept("distinct")}
	if kind != "exists" || !p.at("from") {
		s.Items = p.items()
	}
	if p.at(")") {
		Fail(s.Pos, "a subquery needs from; write the expression alone")
	}
	p.expect("from")
	if s.Joins = []Join{p.source(false)}; s.Joins[0].Source.Kind == Lookup {
		Fail(s.Joins[0].Source.Pos, "%s", subqueries)
	}
	if s.Joins = p.joins(s.Joins); p.accept("where") {
		s.Where = p.expression()
	}
	if s.Order = p.order(); p.accept("limit") {
		t := p.next()
		if s.Limit, _ = strconv.Atoi(t.text); t.kind != number || s.Limit < 1 {
			Fail(t.pos, "limit takes a whole number of at least 1")
		}
	}
	p.expect(")")
	n.Query = s
	return n
}

func (p *parser) order() (keys []SortKey) {
	for more := p.accept("order by"); more; more = p.accept(",") {
		k := SortKey{Node: p.expression()}
		direction, _ := p.operator("asc", "desc")
		nulls, _ := p.operator("nulls first", "nulls last")
		k.Descending = direction == "desc"
		k.NullsFirst = nulls == "nulls first" || nulls == "" && k.Descending
		keys = append(keys, k)
	}
	return keys
}

// atAggregate reports whether an operand is the call of an aggregate. Outside a subquery, such a name may be
// that of a configured function.
func (p *parser) atAggregate() bool {
	return p.subqueries > 0 && slices.ContainsFunc(Aggregates, p.peek().is) && p.tokens[1].is("(")
}

func (p *parser) aggregate() *Node {
	n := p.label()
	p.expect("(")
	n.Kind, n.Query = Aggregate, &Select{Pos: n.Pos, Distinct: p.accept("distinct")}
	for more := n.Text != "count" || n.Query.Distinct || !p.accept("*"); more; more = p.accept(",") {
		n.Args = append(n.Args, p.expression())
	}
	n.Query.Order = p.order()
	if p.expect(")"); p.accept("filter (") {
		p.expect("where")
		n.Query.Where = p.expression()
		p.expect(")")
	}
	return n
}
