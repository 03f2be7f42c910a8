package syntax

import (
	"slices"
	"strings"
)

// Parse parses a query.
func Parse(source string) (s *Select, err error) {
	defer Catch(&err)
	p := parser{tokens: lex(source)}
	s = p.query(nil)
	p.accept(";")
	p.finish()
	return s, nil
}

// ParseExpression parses an expression.
func ParseExpression(source string) (n *Node, err error) {
	defer Catch(&err)
	p := parser{tokens: lex(source)}
	n = p.expression()
	p.finish()
	return n, nil
}

// ParseType parses the name of a type.
func ParseType(source string) (t TypeName, err error) {
	defer Catch(&err)
	p := parser{tokens: lex(source)}
	t = p.typeName()
	p.finish()
	return t, nil
}

type parser struct {
	tokens       []token
	depth, terms int
	subqueries   int // around the next token
}

func (p *parser) peek() token { return p.tokens[0] }

func (p *parser) next() token {
	t := p.tokens[0]
	if t.kind != end {
		p.tokens = p.tokens[1:]
	}
	return t
}

// at reports whether the next tokens are these keywords or symbols, separated by spaces.
func (p *parser) at(words string) bool {
	i := 0
	for w := range strings.SplitSeq(words, " ") {
		if !p.tokens[i].is(w) {
			return false
		}
		i++
	}
	return true
}

func (p *parser) accept(words string) bool {
	if !p.at(words) {
		return false
	}
	p.tokens = p.tokens[strings.Count(words, " ")+1:]
	return true
}

func (p *parser) expect(words string) {
	if !p.accept(words) {
		p.unexpected(words)
	}
}

func (p *parser) unexpected(want string) {
	t := p.peek()
	if why := unsupported[t.text]; why != "" && t.kind == word {
		Fail(t.pos, "%s", why)
	}
	if t.kind == word && slices.Contains(reserved, t.text) && strings.HasPrefix(want, "a") {
		Fail(t.pos, "expected %s, found the keyword %s; a name that is a keyword needs double quotes", want, t.text)
	}
	Fail(t.pos, "expected %s, found %s", want, t)
}

func (p *parser) finish() {
	if p.peek().kind != end {
		p.unexpected("the end of the query")
	}
}

var reserved = strings.Fields(`and as between case cast cross distinct else end false from full group having ilike in inner is isnull join
	left like limit not notnull null offset or order over right select then true union when where window with`)

func (p *parser) atName() bool {
	t := p.peek()
	return t.kind == quotedName || t.kind == word && !slices.Contains(reserved, t.text)
}

func (p *parser) name() *Node {
	if !p.atName() {
		p.unexpected("a name")
	}
	return p.label()
}

// label reads a name that may also be a keyword.
func (p *parser) label() *Node {
	t := p.peek()
	if t.kind != word && t.kind != quotedName {
		p.unexpected("a name")
	}
	n := p.node(Name, p.next().pos, t.text)
	n.Quoted = t.kind == quotedName
	return n
}

func (p *parser) alias() string {
	if p.accept("as") {
		return p.label().Text
	}
	if p.atName() {
		return p.label().Text
	}
	return ""
}

func (p *parser) node(kind Kind, pos Pos, text string, args ...*Node) *Node {
	if p.terms++; p.terms > MaxTerms {
		Fail(pos, "the query has more than %d terms; split it into several tables", MaxTerms)
	}
	return &Node{Kind: kind, Pos: pos, Text: text, Args: args}
}
