package syntax

import (
	"slices"
	"strconv"
	"strings"
)

func (p *parser) typeName() TypeName {
	if p.peek().kind != word {
		p.unexpected("a type")
	}
	first := p.next()
	t := TypeName{Name: first.text, Pos: first.pos}
	if t.Name == "double" {
		p.accept("precision")
	} else if (t.Name == "character" || t.Name == "char") && p.accept("varying") {
		t.Name = "varchar"
	}
	if p.accept("(") {
		t.Args = p.typeArguments()
	}
	if (t.Name == "timestamp" || t.Name == "time") && p.accept("with time zone") {
		t.Name += "tz"
	} else {
		p.accept("without time zone")
	}
	t.List = p.accept("[ ]")
	return t
}

func (p *parser) typeArguments() (args []int) {
	for more := true; more; more = p.accept(",") {
		n, err := strconv.Atoi(p.peek().text)
		if p.peek().kind != number || err != nil {
			p.unexpected("a whole number")
		}
		p.next()
		args = append(args, n)
	}
	p.expect(")")
	return args
}

// atTypedString reports whether the next tokens are the name of a type and a string.
func (p *parser) atTypedString() bool {
	if p.peek().kind != word {
		return false
	}
	ahead := parser{tokens: p.tokens[1:]}
	ahead.operator("precision", "varying")
	if ahead.accept("(") {
		for ahead.peek().kind == number || ahead.at(",") {
			ahead.next()
		}
		if !ahead.accept(")") {
			return false
		}
	}
	ahead.operator("with time zone", "without time zone")
	return ahead.peek().kind == text
}

var intervalFields = []string{"year", "month", "day", "hour", "minute", "second"}

// typedString reads a constant such as date '2026-01-31'.
func (p *parser) typedString() *Node {
	t := p.typeName()
	value := p.next()
	// After an interval that has its own units, the word is the name of the column.
	if t.Name == "interval" && strings.Trim(value.text, " +-0123456789") == "" && slices.ContainsFunc(intervalFields, p.peek().is) {
		value.text += " " + p.next().text
	}
	n := p.node(Cast, t.Pos, "cast", p.node(String, value.pos, value.text))
	n.Type = t
	return n
}
