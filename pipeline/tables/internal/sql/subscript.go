package sql

import (
	"unsafe"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
)

// finder looks up parts of JSON documents by keys of type K.
type finder[K cell] struct {
	scan  func(document string, key K) (string, error)
	index func(document string) func(key K) (string, error) // gives the results of scan in constant time
}

var (
	byName     = finder[string]{member, indexMembers}
	byPosition = finder[int64]{item, indexItems}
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
	indexed  func(K) (string, error)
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
		return l.scan(document, key)
	default:
		l.indexed = l.index(document)
	}
	return l.indexed(key)
}

// extent is the place of a value in its document.
type extent struct{ from, to int32 }

// extentOf returns the place of a value that is a slice of bytesOf(document).
func extentOf(document string, value []byte) extent {
	from := len(document) - cap(value)
	return extent{int32(from), int32(from + len(value))}
}

func indexMembers(object string) func(string) (string, error) {
	parts := map[string]extent{}
	for name, value := range jsoncodec.Members(bytesOf(object)) {
		parts[string(name)] = extentOf(object, value)
	}
	return func(name string) (string, error) {
		if p, ok := parts[name]; ok {
			return object[p.from:p.to], nil
		}
		return "", errNull
	}
}

func indexItems(array string) func(int64) (string, error) {
	var parts []extent
	for value := range jsoncodec.Elements(bytesOf(array)) {
		parts = append(parts, extentOf(array, value))
	}
	return func(index int64) (string, error) {
		if index < 0 {
			index += int64(len(parts))
		}
		if index < 0 || index >= int64(len(parts)) {
			return "", errNull
		}
		return array[parts[index].from:parts[index].to], nil
	}
}
