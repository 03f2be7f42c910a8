package syntax

import "slices"

// The functions below are in the order of PostgreSQL's operator precedence, the lowest first.

func (p *parser) expression() *Node {
	return p.nested(func() *Node { return p.binary(p.conjunction, "or") })
}

func (p *parser) nested(f func() *Node) *Node {
	if p.depth++; p.depth > MaxNesting {
		Fail(p.peek().pos, "the query is nested more than %d deep; split it into several tables", MaxNesting)
	}
	defer func() { p.depth-- }()
	return f()
}

// operator consumes one of the operators, and returns "" if the next token is none of them.
func (p *parser) operator(operators ...string) (string, Pos) {
	pos := p.peek().pos
	if i := slices.IndexFunc(operators, p.accept); i >= 0 {
		return operators[i], pos
	}
	return "", pos
}

func (p *parser) binary(operand func() *Node, operators ...string) *Node {
	for left := operand(); ; {
		op, pos := p.operator(operators...)
		if op == "" {
			return left
		}
		left = p.operation(pos, op, left, operand)
	}
}

// operation reads what follows a binary operator: an operand, or any or all with a list.
func (p *parser) operation(pos Pos, op string, left *Node, operand func() *Node) *Node {
	if !slices.ContainsFunc([]string{"any (", "some (", "all ("}, p.at) {
		return p.node(Call, pos, op, left, operand())
	}
	quantifier, n := p.next(), p.node(Call, pos, Any, left, p.node(String, pos, op))
	if p.at("( select") {
		n.Args = append(n.Args, p.subquery("array", quantifier.pos))
	} else {
		p.expect("(")
		n.Args = append(n.Args, p.expression())
		p.expect(")")
	}
	if quantifier.is("all") {
		n.Text = All
	}
	return n
}

func (p *parser) conjunction() *Node { return p.binary(p.negation, "and") }

func (p *parser) negation() *Node {
	if op, pos := p.operator("not"); op != "" {
		return p.node(Call, pos, op, p.nested(p.negation))
	}
	return p.test()
}

func (p *parser) notIf(not bool, n *Node) *Node {
	if not {
		return p.node(Call, n.Pos, "not", n)
	}
	return n
}

func (p *parser) test() *Node {
	n := p.comparison()
	for p.accept("is") {
		not := p.accept("not")
		op, pos := p.operator("null", "true", "false", "distinct from")
		if op == "" {
			p.unexpected("null, true, false or distinct from")
		}
		if n = p.node(Call, pos, "is "+op, n); op == "distinct from" {
			n.Args = append(n.Args, p.comparison())
		}
		n = p.notIf(not, n)
	}
	return n
}

func (p *parser) comparison() *Node {
	left := p.membership()
	op, pos := p.operator("=", "<>", "!=", "<", "<=", ">", ">=")
	if op == "" {
		return left
	}
	if op == "!=" {
		op = "<>"
	}
	return p.operation(pos, op, left, p.membership)
}

func (p *parser) membership() *Node {
	left := p.other()
	p.refuseOperators()
	not := slices.ContainsFunc([]string{"not between", "not in", "not like", "not ilike"}, p.at) && p.accept("not")
	op, pos := p.operator("between", "in", "like", "ilike")
	if op == "" {
		return left
	}
	var n *Node
	switch op {
	case "in":
		if p.at("( select") {
			return p.notIf(not, p.subquery(op, pos, left))
		}
		p.expect("(")
		n = p.node(Call, pos, op, p.moreArguments([]*Node{left, p.expression()})...)
	case "between":
		low := p.other()
		p.expect("and")
		n = p.node(Call, pos, op, left, low, p.other())
	default:
		// x not like any (…) is not (x like all (…)), and the reverse.
		if n = p.operation(pos, op, left, p.other); not && n.Text == Any {
			n.Text = All
		} else if not && n.Text == All {
			n.Text = Any
		}
		if p.at("escape") && p.tokens[1].kind == text {
			Fail(p.peek().pos, "%s", unsupported["escape"])
		}
	}
	return p.notIf(not, n)
}

// refusedOperators begin with a word that could also be the name of a column.
var refusedOperators = [][2]string{
	{"similar to", similar}, {"not similar to", similar}, {"similar", "use substring(s from 'pattern') with a regular expression"},
	{"rlike", matches}, {"not rlike", matches}, {"regexp", matches}, {"not regexp", matches},
	{"collate", "collations are not supported; text is ordered by code point, and lower(s) ignores case"},
	{"between symmetric", "write x between least(a, b) and greatest(a, b)"},
}

const (
	similar = "similar to is not supported; use like, or a regular expression: s ~ '^(a|b).*$'"
	matches = "write s ~ 'pattern', or s !~ 'pattern'"
)

// refuseOperators explains such a word if a constant or a quoted name follows it.
func (p *parser) refuseOperators() {
	for _, refused := range refusedOperators {
		ahead := parser{tokens: p.tokens}
		if ahead.accept(refused[0]) && (ahead.peek().kind == text || ahead.peek().kind == quotedName || ahead.peek().kind == number) {
			Fail(p.peek().pos, "%s", refused[1])
		}
	}
}

var otherOperators = []string{"||", "->", "->>", "#>", "#>>", "#-", "?", "?|", "?&", "@>", "<@", "&&",
	"~", "~*", "!~", "!~*", "<<", "<<=", ">>", ">>=", "&", "|", "#"}

func (p *parser) other() *Node { return p.binary(p.sum, otherOperators...) }

func (p *parser) sum() *Node { return p.binary(p.product, "+", "-") }

func (p *parser) product() *Node { return p.binary(p.power, "*", "/", "%") }

func (p *parser) power() *Node { return p.binary(p.zoned, "^") }

func (p *parser) zoned() *Node { return p.binary(p.signed, "at time zone") }

func (p *parser) signed() *Node {
	op, pos := p.operator("-", "+")
	if op == "" {
		return p.postfix()
	}
	n := p.nested(p.signed)
	if op == "-" && n.Kind == Number && n.Text[0] != '-' {
		n.Text, n.Pos = "-"+n.Text, pos
		return n
	}
	return p.node(Call, pos, op, n)
}

func (p *parser) postfix() *Node {
	for n := p.primary(); ; {
		switch op, pos := p.operator("::", "[", ". *", "."); op {
		case "::":
			n = p.node(Cast, pos, "cast", n)
			n.Type = p.typeName()
		case "[":
			n = p.node(Call, pos, "element_at", n, p.expression())
			if p.at(":") {
				Fail(p.peek().pos, "slices are not supported; use unnest with ordinality, and a condition on the position")
			}
			p.expect("]")
		case ". *":
			return p.node(Star, pos, "", n)
		case ".":
			field := p.label()
			field.Kind, field.Args = Field, []*Node{n}
			n = field
		default:
			return n
		}
	}
}

func (p *parser) primary() *Node {
	t := p.peek()
	switch {
	case t.kind == number:
		return p.node(Number, p.next().pos, t.text)
	case t.kind == text:
		return p.node(String, p.next().pos, t.text)
	case p.accept("null"):
		return p.node(Null, t.pos, "")
	case p.accept("true"), p.accept("false"):
		return p.node(Bool, t.pos, t.text)
	case p.atSubquery():
		kind, _ := p.operator("exists", "array")
		return p.subquery(kind, t.pos)
	case p.atAggregate():
		return p.aggregate()
	case p.accept("("):
		n := p.expression()
		if p.at(",") {
			Fail(p.peek().pos, "rows of values are not supported; compare each value, and join the conditions with and")
		}
		p.expect(")")
		return n
	case p.at("["):
		Fail(t.pos, "write a list as array[a, b]; it has one dimension")
	case p.accept("case"):
		return p.choice(t.pos)
	case p.accept("cast ("), p.accept("try_cast ("):
		n := p.node(Cast, t.pos, t.text, p.expression())
		p.expect("as")
		n.Type = p.typeName()
		p.expect(")")
		return n
	case !p.atName() && !p.at("left (") && !p.at("right ("):
		p.unexpected("an expression")
	case p.accept("array ["):
		return p.array(t.pos)
	case p.atTypedString():
		return p.typedString()
	}
	n := p.label()
	if p.accept("(") {
		n.Kind = Call
		p.arguments(n)
	}
	return n
}

func (p *parser) array(pos Pos) *Node {
	n := p.node(Call, pos, Array)
	for more := !p.at("]"); more; more = p.accept(",") {
		n.Args = append(n.Args, p.expression())
	}
	p.expect("]")
	return n
}

func (p *parser) choice(pos Pos) *Node {
	n := p.node(Case, pos, "case")
	if !p.at("when") {
		n.Kind, n.Args = CaseOf, []*Node{p.expression()}
	}
	p.expect("when")
	for more := true; more; more = p.accept("when") {
		n.Args = append(n.Args, p.expression())
		p.expect("then")
		n.Args = append(n.Args, p.expression())
	}
	if p.accept("else") {
		n.Args = append(n.Args, p.expression())
	} else {
		n.Args = append(n.Args, p.node(Null, pos, ""))
	}
	p.expect("end")
	return n
}

// arguments reads those of a call, including the forms of the SQL standard that use keywords.
func (p *parser) arguments(n *Node) {
	switch {
	case p.accept(")"):
		return
	case p.at("*"):
		Fail(n.Pos, "%s(*) %s", n.Text, acrossRecords)
	case n.Text == "extract" && p.peek().kind != end:
		field := p.next()
		p.expect("from")
		n.Args = []*Node{p.node(String, field.pos, field.text), p.expression()}
	case n.Text == "overlay":
		if n.Args = []*Node{p.expression()}; p.accept("placing") {
			n.Args = append(n.Args, p.expression())
			p.expect("from")
			if n.Args = append(n.Args, p.expression()); p.accept("for") {
				n.Args = append(n.Args, p.expression())
			}
		}
	case n.Text == "trim":
		p.trimArguments(n)
	case n.Text == "position":
		part := p.nested(p.other)
		p.expect("in")
		n.Text, n.Args = "strpos", []*Node{p.nested(p.other), part}
	default:
		n.Args = []*Node{p.expression()}
		if n.Text == "substring" && p.accept("from") {
			if n.Args = append(n.Args, p.expression()); p.accept("for") {
				n.Args = append(n.Args, p.expression())
			}
		} else if n.Text == "substring" && p.accept("for") {
			n.Args = append(n.Args, p.node(Number, n.Pos, "1"), p.expression())
		}
	}
	n.Args = p.moreArguments(n.Args)
}

func (p *parser) moreArguments(args []*Node) []*Node {
	for p.accept(",") {
		args = append(args, p.expression())
	}
	p.expect(")")
	return args
}

func (p *parser) trimArguments(n *Node) {
	side, _ := p.operator("leading", "trailing", "both")
	if name := map[string]string{"leading": "ltrim", "trailing": "rtrim"}[side]; name != "" {
		n.Text = name
	}
	p.accept("from")
	if n.Args = []*Node{p.expression()}; p.accept("from") {
		n.Args = []*Node{p.expression(), n.Args[0]}
	}
}
