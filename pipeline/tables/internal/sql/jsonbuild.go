package sql

import (
	"errors"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

var jsonBuilders = map[string]form{
	"to_jsonb":           {1, 1, func(c *compiler, a []*expr) *expr { return c.toJSONB(c.jsonValue(a[0])) }},
	"json_build_array":   {0, -1, (*compiler).buildArray},
	"json_build_object":  {0, -1, (*compiler).buildObject},
	"jsonb_build_array":  {0, -1, func(c *compiler, a []*expr) *expr { return c.toJSONB(c.buildArray(a)) }},
	"jsonb_build_object": {0, -1, func(c *compiler, a []*expr) *expr { return c.toJSONB(c.buildObject(a)) }},
}

// jsonValue converts a value as PostgreSQL's to_json does. Lists, maps and structs are converted by toJSON.
func (c *compiler) jsonValue(e *expr) *expr {
	if nested(e.typ) {
		return c.toJSON([]*expr{e})
	}
	e = c.value(e)
	kind := e.typ.Kind
	if e = c.convert(e, text); kind == column.JSON || kind == column.Bool || kind == column.Decimal || isInt(kind) {
		return retyped(e, jsonText)
	}
	return apply1(c, jsonText, e, func(f *frame, s string) (string, error) {
		switch {
		case isFloat(kind) && !strings.ContainsAny(s, "NI"): // NaN and Infinity are strings
			return s, nil
		case kind == column.LocalTimestamp:
			s = strings.Replace(s, " ", "T", 1)
		case kind == column.Timestamp:
			s = strings.Replace(s, " ", "T", 1) + ":00"
		}
		return f.built(jsonb.AppendString(f.scratch[:0], s), nil)
	})
}

func (c *compiler) buildArray(args []*expr) *expr { return c.buildContainer("[]", args) }

func (c *compiler) buildObject(args []*expr) *expr {
	if len(args)%2 != 0 {
		c.fail("an object is built from names and values in turn, but the last name has no value")
	}
	for i := 0; i < len(args); i += 2 {
		if t := args[i].typ; t.Kind == column.JSON || nested(t) {
			syntax.Fail(args[i].pos, "the name of a member cannot be a %s; convert it to text", TypeName(t))
		}
	}
	return c.buildContainer("{}", args)
}

var errNullName = errors.New("the name of a member is null")

func (c *compiler) buildContainer(brackets string, args []*expr) *expr {
	if len(args) == 0 {
		return literal(c, jsonText, brackets)
	}
	for i := range args {
		args[i] = c.jsonValue(args[i])
	}
	out, parts := new(vector), make([]*vector, len(args))
	return c.made(jsonText, func(f *frame, rows []int32) *vector {
		for n, a := range args {
			parts[n] = a.eval(f, rows)
		}
		result := fill[string](out, f.n)
		for _, i := range rows {
			built, err := appendContainer(f.scratch[:0], brackets, parts, i)
			if err == nil && !f.afford(i, int64(len(built))) {
				err = errNull
			}
			result[i], err = f.builtNested(built, err)
			f.settle(out, i, err)
		}
		return out
	}, args...)
}

// appendContainer appends an array, or an object of names and values in turn, with PostgreSQL's spacing.
func appendContainer(dst []byte, brackets string, parts []*vector, row int32) ([]byte, error) {
	dst = append(dst, brackets[0])
	for n, part := range parts {
		isName := brackets == "{}" && n%2 == 0
		if n > 0 && (isName || brackets == "[]") {
			dst = append(dst, ", "...)
		}
		switch value := part.textOrEmpty(row); {
		case len(dst)+len(value) > MaxValue:
			return dst, errTooLong
		case isName && value == "":
			return dst, errNullName
		case isName && value[0] != '"':
			dst = append(jsonb.AppendString(dst, value), " : "...)
		case isName:
			dst = append(append(dst, value...), " : "...)
		case value == "":
			dst = append(dst, "null"...)
		default:
			dst = append(dst, value...)
		}
	}
	return append(dst, brackets[1]), nil
}

var errDepth = errors.New("the JSON value would be nested too deeply")

// builtNested is built for a value that may be nested more deeply than its parts.
func (f *frame) builtNested(built []byte, err error) (string, error) {
	const shallow = 2000 // a level takes two bytes
	if err == nil && len(built) > shallow && !jsonb.Valid(view(built)) {
		err = errDepth
	}
	return f.built(built, err)
}
