package sql

import (
	"errors"
	"strings"
	"unsafe"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
)

func jsonFunctions() map[string][]overload {
	return map[string][]overload{
		"->":            {subscript(byName, text, jsonText), subscript(byPosition, bigint, jsonText)},
		"->>":           {subscript(byName, text, text), subscript(byPosition, bigint, text)},
		"json_elements": {with((*compiler).jsonElements, jsonText)},
		"json_valid":    {fn1(text, boolean, func(_ *frame, s string) (int64, error) { return fromBool(jsonb.Valid(s)), nil })},
	}
}

const jsonSpaces = " \t\n\r"

func orNull(value string, found bool) (string, error) {
	if !found {
		return "", errNull
	}
	return value, nil
}

// unquoted converts a row's JSON value to text.
func unquoted(f *frame, row int32, value string) (string, error) {
	switch {
	case value == "null" || !f.afford(row, int64(len(value))):
		return "", errNull
	case value[0] != '"':
		return value, nil
	case !strings.Contains(value, `\`):
		return value[1 : len(value)-1], nil
	}
	s, err := f.build(len(value), func(b []byte) []byte {
		b, _ = jsoncodec.AppendUnquoted(b, bytesOf(value)) // it is a string
		return b
	})
	if strings.Contains(s, "\x00") {
		return "", jsonb.ErrNUL
	}
	return s, err
}

// toJSON converts any value, including lists, maps and structs, as `twgd tap` prints it.
func (c *compiler) toJSON(args []*expr) *expr {
	if kindOf(args[0].typ) == column.Decimal { // a column might hold it as text, or not at all
		return retyped(c.toText(c.value(args[0])), jsonText)
	}
	e := c.materialized(args[0])
	return ofReference(c, jsonText, e, func(f *frame, v column.Value) (string, error) {
		if leastJSON(v, MaxValue) > MaxValue {
			return "", errTooLong
		}
		f.scratch = v.AppendJSON(f.scratch[:0])
		return join(f, view(f.scratch), "")
	})
}

// leastJSON returns a lower bound of the size of a value as JSON. It stops counting above limit.
func leastJSON(v column.Value, limit int) (size int) {
	t := v.Type()
	switch {
	case v.Null() || !nested(t) && t.Kind != column.Text && t.Kind != column.Bytes && t.Kind != column.JSON:
		return 1
	case !nested(t):
		return len(v.Bytes())
	}
	for i := 0; i < v.Len() && size <= limit; i++ {
		switch {
		case t.Kind == column.Map:
			size += len(v.Key(i))
		case t.Kind == column.Struct && v.At(i).Null():
			continue
		case t.Kind == column.Struct:
			size += len(t.Fields[i].Name)
		}
		size += 1 + leastJSON(v.At(i), limit-size)
	}
	return size
}

var errArray = errors.New("the JSON value is not an array")

// jsonElements turns a JSON array into a list of JSON values, for unnest and the list functions.
// A JSON null gives null.
func (c *compiler) jsonElements(args []*expr) *expr {
	t := column.ListOf(jsonText)
	out := &vector{column: column.New(t)}
	e := c.made(t, func(f *frame, rows []int32) *vector {
		v := args[0].eval(f, rows)
		out.column.Truncate(0)
		out.rows = resize(out.rows, f.n)
		for _, i := range rows {
			out.rows[i] = -1
			array := strings.Trim(v.textOrEmpty(i), jsonSpaces)
			if array == "" || array == "null" {
				continue
			} else if array[0] != '[' {
				f.fail(i, errArray)
				continue
			} else if f.spend(listOverhead*int64(len(array))) != nil {
				continue
			}
			for item := range jsoncodec.Elements(bytesOf(array)) {
				out.column.Child(0).AppendBytes(item)
			}
			out.rows[i] = int32(out.column.Rows())
			out.column.End()
		}
		return out
	})
	e.reference = true
	return e
}

// listOverhead bounds the memory of a list by the length of its JSON text.
const listOverhead = 3

// finder looks up parts of JSON documents by keys of type K.
type finder[K cell] struct {
	scan  func(document string, key K) (string, bool)
	index func(document string) func(key K) (string, bool) // gives the results of scan in constant time
}

var (
	byName     = finder[string]{jsonb.Member, jsonb.IndexMembers}
	byPosition = finder[int64]{jsonb.Element, jsonb.IndexElements}
)

// subscript is the operator -> if result is json, and ->> if it is text. Below an unnest, consecutive rows often
// look into the same document, as in tags ->> (n - 1). It is then indexed, so that the total time is linear.
func subscript[K cell](find finder[K], key, result column.Type) overload {
	return with(func(c *compiler, args []*expr) *expr {
		out, t := new(vector), result
		if isJSONB(args[0].typ) && key.Kind != column.Text {
			args[0] = c.scalarAsArray(args[0])
		}
		if t.Kind == column.JSON { // a part of a jsonb value is one too
			t = args[0].typ
		}
		return c.made(t, func(f *frame, rows []int32) *vector {
			documents, k, found := args[0].eval(f, rows), args[1].eval(f, rows), fill[string](out, f.n)
			keys, names, last := *cells[K](k), textsOf[K](k), lookup[K]{finder: find, record: -1}
			for _, i := range rows {
				err := errNull
				if !documents.null[i] && !k.null[i] && f.afford(i, length(names, i)) {
					found[i], err = last.get(f, i, documents.texts[i], keys[i])
				}
				if err == nil && result.Kind == column.Text {
					found[i], err = unquoted(f, i, found[i])
				}
				f.settle(out, i, err)
			}
			return out
		}, args...)
	}, jsonText, key)
}

// scalarAsArray wraps a jsonb scalar, which PostgreSQL subscripts like an array of one element.
func (c *compiler) scalarAsArray(e *expr) *expr {
	return costing1(c, func(_, _ int64) int64 { return 0 }, e.typ, e, func(f *frame, value string) (string, error) {
		if value[0] == '[' || value[0] == '{' {
			return value, nil
		}
		return f.built(jsonb.Concat(f.scratch[:0], value, "[]"), nil)
	})
}

// lookup remembers the document of the previous row.
type lookup[K cell] struct {
	finder[K]
	record   int32 // records never share an index, or the work of one would depend on its neighbors
	document string
	indexed  func(K) (string, bool)
}

func (l *lookup[K]) get(f *frame, row int32, document string, key K) (string, error) {
	same := l.record == f.origin[row] && len(document) == len(l.document) && unsafe.StringData(document) == unsafe.StringData(l.document)
	if !same {
		l.record, l.document, l.indexed = f.origin[row], document, nil
	}
	switch {
	case l.indexed != nil:
	case !f.afford(row, int64(len(document))):
		return "", errNull
	case !same || len(document) > MaxValue: // an index takes several times the memory of its document
		return orNull(l.scan(document, key))
	default:
		l.indexed = l.index(document)
	}
	return orNull(l.indexed(key))
}
