package postgres

import (
	"bytes"
	"encoding/binary"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// maxDimensions is PostgreSQL's limit for arrays.
const maxDimensions = 6

// beginCell reserves the length of a cell, which endCell fills in.
func beginCell(b []byte) (out []byte, start int) { return append(b, 0, 0, 0, 0), len(b) }

func endCell(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

// quoteCell replaces the cell at b[start:] with its form in an array or row literal.
func quoteCell(b []byte, start int, f format, null string) []byte {
	rest, from := fields(b[start:]), len(b)
	cell := rest.bytes()
	if cell == nil {
		return append(b[:start], null...)
	}
	b = appendCellText(b, f, cell)
	to := len(b)
	b = append(b, '"')
	for _, c := range b[from:to] {
		if c == '"' || c == '\\' {
			b = append(b, '\\')
		}
		b = append(b, c)
	}
	return append(append(b[:start], b[to:]...), '"')
}

// nests reports whether a list within a list is another dimension of array type t, and not an element.
func (t *valueType) nests() bool {
	f := t.element.format
	return f != formatJSON && f != formatJSONB && f != formatArray
}

func (c *converter) fromList(b []byte, t *valueType, v column.Value, d *document) ([]byte, mismatch) {
	if d.element.kind == column.List && t.nests() {
		c.json = d.append(c.json[:0], v)
		return c.fromArray(b, t, c.json)
	}
	b, start := beginCell(b)
	b = append(b, '{')
	for i := range v.Len() {
		if i > 0 {
			b = append(b, t.element.delimiter)
		}
		if v.At(i).Null() {
			b = append(b, "NULL"...)
			continue
		}
		if f := t.element.format; t.changes && d.element.kind == column.JSON && (f == formatJSON || f == formatJSONB) { // in which null is a document
			b = quoteCell(appendTyped(b, f, v.At(i), d.element), len(b), f, "NULL")
			continue
		}
		out, m := c.fromValue(b, t.element, v.At(i), d.element)
		if m != exact {
			return b, m
		}
		b = quoteCell(out, len(b), t.element.format, "NULL")
	}
	return endCell(append(b, '}'), start), exact
}

func (c *converter) fromArray(b []byte, t *valueType, v []byte) ([]byte, mismatch) {
	b, start := beginCell(b)
	b, _, m := c.appendDimension(b, t, v, 0)
	return endCell(b, start), m
}

// appendDimension appends a JSON array as an array literal, and returns its lengths by depth. It checks
// that the array is rectangular, because older servers reshape some that are not.
func (c *converter) appendDimension(b []byte, t *valueType, v []byte, depth int) (out []byte, lengths [maxDimensions]int, m mismatch) {
	if depth == maxDimensions {
		return b, lengths, badSyntax
	}
	b = append(b, '{')
	items, count := itemsOf(v), 0
	for item := items.next(); item != nil; item = items.next() {
		if count++; count > 1 {
			b = append(b, t.element.delimiter)
		}
		var inner [maxDimensions]int
		if item[0] == '[' && t.nests() {
			b, inner, m = c.appendDimension(b, t, item, depth+1)
		} else if out, m = c.fromJSON(b, t.element, item); m == exact {
			b = quoteCell(out, len(b), t.element.format, "NULL")
		}
		if m != exact {
			return b, lengths, m
		}
		if count > 1 && inner != lengths {
			return b, lengths, badSyntax
		}
		lengths = inner
	}
	if lengths[depth] = count; count == 0 && depth > 0 {
		return b, lengths, badSyntax
	}
	return append(b, '}'), lengths, exact
}

// rowLiteral collects the quoted attributes of a composite value.
type rowLiteral struct {
	typ   *valueType
	cells [][]byte
}

func newRowLiteral(t *valueType) rowLiteral { return rowLiteral{t, make([][]byte, len(t.attributes))} }

// set converts a field for the attribute with its name, or with its name in lower case.
func (r rowLiteral) set(field string, convert func(*valueType) ([]byte, mismatch)) mismatch {
	for _, name := range [...]string{field, strings.ToLower(field)} {
		if i := slices.IndexFunc(r.typ.attributes, func(a attribute) bool { return a.name == name }); i >= 0 && r.cells[i] == nil {
			t := &r.typ.attributes[i].typ
			cell, m := convert(t)
			if m == exact {
				r.cells[i] = quoteCell(cell, 0, t.format, "")
			}
			return m
		}
	}
	return wrongKind
}

func (r rowLiteral) append(b []byte) []byte {
	return appendBytes(b, slices.Concat([]byte("("), bytes.Join(r.cells, []byte(",")), []byte(")")))
}

func (c *converter) fromStruct(b []byte, t *valueType, v column.Value, d *document) ([]byte, mismatch) {
	row := newRowLiteral(t)
	for _, f := range d.members {
		if v.At(f.field).Null() {
			continue
		}
		convert := func(t *valueType) ([]byte, mismatch) { return c.fromValue(nil, t, v.At(f.field), &f.value) }
		if m := row.set(v.Type().Fields[f.field].Name, convert); m != exact {
			return b, m
		}
	}
	return row.append(b), exact
}

func (c *converter) fromObject(b []byte, t *valueType, v []byte) ([]byte, mismatch) {
	row, items := newRowLiteral(t), itemsOf(v)
	for key, value := items.pair(); value != nil; key, value = items.pair() {
		if value[0] == 'n' {
			continue
		}
		name, _ := unquoteJSON(&c.text, key)
		if m := row.set(string(name), func(t *valueType) ([]byte, mismatch) { return c.fromJSON(nil, t, value) }); m != exact {
			return b, m
		}
	}
	return row.append(b), exact
}

// checkLiteral checks the values in an array, range or row literal, which the server would round or
// complete like any other text. The server checks the syntax around them.
func (c *converter) checkLiteral(t *valueType, s []byte) mismatch {
	separators := "{}[](),"
	if t.format == formatArray {
		s = s[len(arrayBounds.Find(s)):]
	}
	switch s = bytes.TrimSpace(s); {
	case t.format == formatArray && bytes.HasPrefix(s, []byte("{")):
		separators = "{}" + string(t.element.delimiter)
	case t.format == formatComposite && bytes.HasPrefix(s, []byte("(")):
		s, separators = bytes.TrimSuffix(s[1:], []byte(")")), ","
	case t.format != formatRange:
		return wrongKind
	}
	for i, item := range splitLiteral(s, separators) {
		itemType := t.element
		if i < len(t.attributes) {
			itemType = &t.attributes[i].typ
		}
		if itemType == nil {
			return badSyntax
		}
		if slices.Contains(literalKeywords, strings.ToLower(string(item))) {
			continue
		}
		if _, m := c.fromString(nil, itemType, item); m != exact {
			return m
		}
	}
	return exact
}

var arrayBounds = regexp.MustCompile(`^(\[-?\d+:-?\d+\])+=`)

var literalKeywords = []string{"", "null", "empty", "infinity", "-infinity"}

// splitLiteral splits s at separators outside quotes, and removes quotes, escapes and leading spaces.
func splitLiteral(s []byte, separators string) (items [][]byte) {
	var item []byte
	quoted := false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case i+1 < len(s) && (c == '\\' || quoted && c == '"' && s[i+1] == '"'):
			i++
			item = append(item, s[i])
		case c == '"':
			quoted = !quoted
		case !quoted && strings.IndexByte(separators, c) >= 0:
			items, item = append(items, item), nil
		case quoted || c != ' ' || item != nil:
			item = append(item, c)
		}
	}
	return append(items, item)
}
