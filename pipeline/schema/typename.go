package schema

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Limits of a declared type. A shape has no deeper columns, and at most this many.
const (
	maxTypeDepth = 16
	maxTypeWidth = 10000
)

var (
	scalarName = regexp.MustCompile(`^(?:(?:boolean|bigint|double|text|bytes|uuid|date|timestamp_ntz|timestamp|time|json)\b|decimal\([0-9]{1,2}, ?[0-9]{1,2}\))`)
	plainField = regexp.MustCompile(`^[\pL\pN_$@-]+`)
	quotedName = regexp.MustCompile(`^"(?:[^"]|"")*"`)
)

// ParseType returns a column type by its name in decode.value.columns, or by the name interval, which only a retype can use.
func ParseType(name string) (column.Type, error) {
	if name == column.Interval {
		return column.Type{Kind: column.Time, Origin: column.Interval}, nil
	}
	t, err := parseOpenType(name)
	if err == nil {
		err = checkNested(t, 1)
	}
	return t, err
}

// parseOpenType is ParseType, except that a struct may lack its fields.
func parseOpenType(name string) (column.Type, error) {
	p := typeParser{text: name, rest: name}
	t := p.parse(1)
	if p.err == nil && strings.TrimSpace(p.rest) != "" {
		p.expected("the end of the type")
	}
	return t, p.err
}

var errTooDeep = fmt.Errorf("types can be nested at most %d deep; declare the inner part as json", maxTypeDepth)

// checkNested refuses a struct without fields, and too deep a type.
func checkNested(t column.Type, depth int) error {
	switch {
	case depth > maxTypeDepth:
		return errTooDeep
	case t.Kind == column.Struct && len(t.Fields) == 0:
		return errors.New("a struct needs fields; write struct<zip: text>, or declare them as NAME.zip")
	}
	for _, f := range t.Fields {
		if err := checkNested(f.Type, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// typeParser reads a type's name, and keeps the first error.
type typeParser struct {
	text, rest string
	columns    int
	err        error
}

func (p *typeParser) expected(what string) {
	if p.err == nil {
		p.err = fmt.Errorf("expected %s at character %d", what, 1+len([]rune(p.text[:len(p.text)-len(p.rest)])))
	}
}

// take consumes a token if it is next.
func (p *typeParser) take(token string) (found bool) {
	p.rest, found = strings.CutPrefix(strings.TrimLeft(p.rest, " \t\r\n"), token)
	return found && p.err == nil
}

// match consumes and returns what a pattern matches next.
func (p *typeParser) match(pattern *regexp.Regexp) string {
	p.take("")
	found := pattern.FindString(p.rest)
	p.rest = p.rest[len(found):]
	return found
}

func (p *typeParser) need(token string) {
	if !p.take(token) {
		p.expected(fmt.Sprintf("%q", token))
	}
}

func (p *typeParser) parse(depth int) (t column.Type) {
	switch p.columns++; {
	case p.err != nil:
	case depth > maxTypeDepth:
		p.err = errTooDeep
	case p.columns > maxTypeWidth:
		p.err = fmt.Errorf("a type can have at most %d fields", maxTypeWidth)
	case p.take("list"):
		p.need("<")
		t = column.ListOf(p.parse(depth + 1))
		p.need(">")
	case p.take("struct"):
		if t.Kind = column.Struct; p.take("<") {
			t.Fields = p.fields(depth)
			p.need(">")
		}
	default:
		return p.scalar()
	}
	return t
}

func (p *typeParser) fields(depth int) (fields []column.Field) {
	for more := true; more; more = p.take(",") {
		name := p.match(plainField)
		if name == "" {
			if quoted := p.match(quotedName); quoted != "" {
				name = strings.ReplaceAll(quoted[1:len(quoted)-1], `""`, `"`)
			}
		}
		if name == "" || fieldIndex(fields, name) >= 0 {
			p.expected("the name of a new field")
		}
		p.need(":")
		fields = append(fields, column.Field{Name: name, Type: p.parse(depth + 1)})
	}
	return fields
}

func (p *typeParser) scalar() column.Type {
	name := p.match(scalarName)
	t := typeOf(name)
	switch {
	case name == "":
		p.err = fmt.Errorf("unknown type %.60q; use boolean, bigint, double, decimal(12,2), text, bytes, uuid, date, time, timestamp, timestamp_ntz, json, list<text> or struct<name: text>", p.rest)
	case t.Kind == column.Decimal && (t.Precision < 1 || t.Precision > column.MaxPrecision || t.Scale > t.Precision):
		p.err = fmt.Errorf("decimal precision must be 1 to %d, and the scale must not exceed it", column.MaxPrecision)
	}
	return t
}

func fieldIndex(fields []column.Field, name string) int {
	return slices.IndexFunc(fields, func(f column.Field) bool { return f.Name == name })
}

// TypeName returns the name of a type in decode.value.columns. ParseType reads it, if the type can be declared.
func TypeName(t column.Type) string {
	switch {
	case t.Kind == column.List:
		return "list<" + TypeName(t.Fields[0].Type) + ">"
	case t.Kind != column.Struct:
		return t.Declared()
	}
	parts := make([]string, len(t.Fields))
	for i, f := range t.Fields {
		if f.Name == "" || plainField.FindString(f.Name) != f.Name {
			f.Name = `"` + strings.ReplaceAll(f.Name, `"`, `""`) + `"`
		}
		parts[i] = f.Name + ": " + TypeName(f.Type)
	}
	return "struct<" + strings.Join(parts, ", ") + ">"
}

// DescribeType returns a type for a message: a scalar as `twgd columns show` prints it, and others with their fields.
func DescribeType(t column.Type) string {
	if isNested(t) {
		return TypeName(t)
	}
	return t.String()
}

// SameType reports whether two types are equal, apart from the ids and the order of their fields.
func SameType(a, b column.Type) bool {
	return alike(a, b, func(a, b column.Type) bool { return a.String() == b.String() })
}

// alike reports whether two types have the same fields, and scalars at the same places that fit each other.
func alike(a, b column.Type, fit func(a, b column.Type) bool) bool {
	if !isNested(a) && !isNested(b) {
		return fit(a, b)
	}
	return a.Kind == b.Kind && len(a.Fields) == len(b.Fields) && !slices.ContainsFunc(a.Fields, func(f column.Field) bool {
		i := fieldIndex(b.Fields, f.Name)
		return i < 0 || !alike(f.Type, b.Fields[i].Type, fit)
	})
}

func isNested(t column.Type) bool { return t.Kind == column.Struct || t.Kind == column.List }
