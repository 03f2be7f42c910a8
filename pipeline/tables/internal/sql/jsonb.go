package sql

import (
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// normalJSON is the type jsonb: JSON in the normal form of package jsonb. The scale only marks it during
// compilation. A column has the type json, which converts implicitly.
var normalJSON = column.Type{Kind: column.JSON, Scale: 1}

func isJSONB(t column.Type) bool { return t.Kind == column.JSON && t.Scale == normalJSON.Scale }

func jsonbFunctions() map[string][]overload {
	typeOf := []overload{fn1(jsonText, text, func(_ *frame, s string) (string, error) { return jsonb.TypeOf(s), nil })}
	length := []overload{fn1(jsonText, integer, arrayLength)}
	stripNulls := func(t column.Type) []overload {
		return []overload{with(func(c *compiler, a []*expr) *expr {
			return c.coerce(apply1(c, jsonText, a[0], func(f *frame, s string) (string, error) {
				return f.built(jsonb.StripNulls(f.scratch[:0], s), nil)
			}), t)
		}, t)}
	}
	return map[string][]overload{
		"@>": {fn2(normalJSON, normalJSON, boolean, contains)},
		"<@": {fn2(normalJSON, normalJSON, boolean, func(f *frame, a, b string) (int64, error) { return contains(f, b, a) })},
		"?": {fn2(jsonText, text, boolean, func(_ *frame, document, wanted string) (found int64, _ error) {
			jsonb.Names(document, func(name []byte) { found |= fromBool(string(name) == wanted) })
			return found, nil
		})},
		"json_typeof": typeOf, "jsonb_typeof": typeOf,
		"json_array_length": length, "jsonb_array_length": length,
		"json_strip_nulls": stripNulls(jsonText), "jsonb_strip_nulls": stripNulls(normalJSON),
	}
}

func extractPath(t column.Type, asText bool) form {
	return form{2, -1, func(c *compiler, a []*expr) *expr {
		return c.atPath(c.coerce(a[0], t), c.call(syntax.Array, a[1:]), asText)
	}}
}

// built returns a value that has been built in the frame's scratch buffer.
func (f *frame) built(value []byte, err error) (string, error) {
	if f.scratch = value; errors.Is(err, jsonb.ErrTooLong) {
		return "", errTooLong
	} else if err != nil {
		return "", err
	}
	return join(f, view(value), "")
}

// toJSONB converts json, jsonb or a literal.
func (c *compiler) toJSONB(e *expr) *expr {
	if isJSONB(e.typ) {
		return c.value(e)
	}
	return apply1(c, normalJSON, c.coerce(e, jsonText), func(f *frame, s string) (string, error) {
		return f.built(jsonb.Normal(f.scratch[:0], s, MaxValue))
	})
}

// identityOf returns a text that is equal for equal JSON values.
func (c *compiler) identityOf(e *expr) *expr {
	return apply1(c, text, e, func(f *frame, s string) (string, error) { return f.built(jsonb.Identity(f.scratch[:0], s, MaxValue)) })
}

// fromJSON casts a JSON number or boolean.
func (c *compiler) fromJSON(e *expr, to column.Type) *expr {
	need := "number"
	if to.Kind == column.Bool {
		need = "boolean"
	} else if distance(to.Kind, column.Float64) < 0 {
		c.fail("cannot convert %s to %s; extract text with ->> or #>> '{}' first", TypeName(e.typ), TypeName(to))
	}
	wrong := fmt.Errorf("the JSON value is not a %s; to convert a string or a JSON null, extract it with ->> or #>> '{}'", need)
	scalar := apply1(c, text, e, func(_ *frame, s string) (string, error) {
		if jsonb.TypeOf(s) != need {
			return "", wrong
		}
		return s, nil
	})
	if to.Kind != column.Bool {
		scalar = parsingNumber(c, scalar, anyNumeric, numeric.Parse)
	}
	return c.convert(scalar, to)
}

func contains(_ *frame, whole, part string) (int64, error) {
	found, err := jsonb.Contains(whole, part)
	return fromBool(found), err
}

func arrayLength(_ *frame, s string) (int64, error) {
	if jsonb.TypeOf(s) != "array" {
		return 0, errArray
	}
	return jsonb.Length(s), nil
}

// merges reports whether || combines two JSON values. json beside other text is text.
func (c *compiler) merges(a, b *expr) bool {
	if a.typ.Kind != column.JSON {
		a, b = b, a
	}
	if a.typ.Kind != column.JSON || b.typ.Kind != 0 || b.constant == nil {
		return a.typ.Kind == column.JSON && b.typ.Kind == column.JSON
	}
	return isJSONB(a.typ) || !c.original && jsonb.IsContainer(b.constant.texts[0])
}

// jsonOperator compiles an operator that other types have too, or returns nil if it is not applied to JSON.
func (c *compiler) jsonOperator(name string, args []*expr) *expr {
	switch {
	case len(args) != 2:
	case name == "||" && c.merges(args[0], args[1]):
		return c.toJSONB(apply2(c, jsonText, c.toJSONB(args[0]), c.toJSONB(args[1]), func(f *frame, a, b string) (string, error) {
			return f.builtNested(jsonb.Concat(f.scratch[:0], a, b), nil)
		}))
	case args[0].typ.Kind != column.JSON:
	case name == "element_at": // as in PostgreSQL, '0' is an index and 0 a name if the value calls for that
		return c.atPath(args[0], c.call(syntax.Array, []*expr{c.subscriptText(args[1])}), false)
	case name == "-" && args[1].typ.Kind == column.List:
		return withTexts(c, normalJSON, c.toJSONB(args[0]), args[1], func(f *frame, _ int32, value string, names []string, _ bool) (string, error) {
			return f.built(jsonb.Remove(f.scratch[:0], value, setOf(names)))
		})
	case name == "-":
		return c.overloaded(name, []overload{
			fn2(normalJSON, text, normalJSON, func(f *frame, value, name string) (string, error) {
				return f.built(jsonb.Remove(f.scratch[:0], value, map[string]bool{name: true}))
			}),
			fn2(normalJSON, bigint, normalJSON, func(f *frame, value string, index int64) (string, error) {
				return f.built(jsonb.RemoveElement(f.scratch[:0], value, index))
			})}, args)
	}
	return nil
}

// subscriptText converts the subscript of a JSON value. As for a function, a column may be any whole number.
func (c *compiler) subscriptText(e *expr) *expr {
	switch e = c.value(e); {
	case e.typ.Kind == 0 || e.typ.Kind == column.Text || isInt(e.typ.Kind):
		return c.convert(e, text)
	case e.constant != nil && !isNullConstant(e) || argumentCost(e.typ.Kind, column.Int64) < 0:
		syntax.Fail(e.pos, "the subscript of a JSON value must be an integer or text, found %s", TypeName(e.typ))
	}
	return c.convert(c.argument(e, bigint), text)
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// withTexts applies a function to a document and the elements of a list of text that are not null.
func withTexts[R cell](c *compiler, t column.Type, document, list *expr, fn func(f *frame, row int32, document string, texts []string, hasNull bool) (R, error)) *expr {
	if list = c.textList(list); c.list(list).Kind != column.Text {
		syntax.Fail(list.pos, "expected a list of text, such as '{a,0}' or array['a', '0']")
	}
	out, texts := new(vector), []string(nil)
	return c.made(t, func(f *frame, rows []int32) *vector {
		documents, lists, result := document.eval(f, rows), list.eval(f, rows), fill[R](out, f.n)
		for _, i := range rows {
			err := errNull
			if elements, ok := lists.valueAt(i); ok && !documents.null[i] && f.afford(i, length(documents.texts, i)+searchCost(lists, i)) {
				texts = texts[:0]
				for n := range elements.Len() {
					if element := elements.At(n); !element.Null() {
						texts = append(texts, view(element.Bytes()))
					}
				}
				result[i], err = fn(f, i, documents.texts[i], texts, len(texts) < elements.Len())
			}
			f.settle(out, i, err)
		}
		return out
	})
}

// atPath is the operator #>, or #>> with asText.
func (c *compiler) atPath(document, path *expr, asText bool) *expr {
	document = c.coerce(document, jsonText)
	t := document.typ
	if asText {
		t = text
	}
	return withTexts(c, t, document, path, func(f *frame, row int32, document string, path []string, hasNull bool) (string, error) {
		value, found := jsonb.At(document, path)
		if hasNull || !found {
			return "", errNull
		} else if asText {
			return unquoted(f, row, value)
		}
		return value, nil
	})
}

// hasNames is the operator ?|, or ?& with all.
func (c *compiler) hasNames(document, names *expr, all bool) *expr {
	return withTexts(c, boolean, c.coerce(document, jsonText), names, func(_ *frame, _ int32, document string, names []string, _ bool) (int64, error) {
		missing := setOf(names)
		wanted := len(missing)
		jsonb.Names(document, func(name []byte) { delete(missing, view(name)) })
		return fromBool(all && len(missing) == 0 || !all && len(missing) < wanted), nil
	})
}

func (c *compiler) setPath(args []*expr) *expr {
	create := true
	if len(args) == 4 {
		option := c.coerce(args[3], boolean).constant
		if option == nil || option.null[0] {
			syntax.Fail(args[3].pos, "create_if_missing must be true or false")
		}
		create = option.ints[0] != 0
	}
	return c.toJSONB(c.editPath(args[0], args[1], c.toJSONB(args[2]), create))
}

var errNullStep = errors.New("a step of the path is null")

// editPath replaces the part of a document at a path, or removes it if replacement is nil.
func (c *compiler) editPath(document, path, replacement *expr, create bool) *expr {
	var values *vector
	edit := func(t column.Type) *expr {
		return withTexts(c, t, c.toJSONB(document), path, func(f *frame, row int32, document string, path []string, hasNull bool) (string, error) {
			e := jsonb.Edit{Path: path, Create: create}
			if values != nil {
				if e.Value = values.textOrEmpty(row); e.Value == "" {
					return "", errNull
				}
			}
			if hasNull {
				return "", errNullStep
			}
			return f.builtNested(e.Apply(f.scratch[:0], document))
		})
	}
	if replacement == nil {
		return edit(normalJSON)
	}
	edited := edit(jsonText) // an added member is not in its place yet
	return c.made(jsonText, func(f *frame, rows []int32) *vector {
		values = replacement.eval(f, rows)
		return edited.eval(f, rows)
	})
}
