package avro

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Avro ignores the defaults in a writer's schema, but Kafka Connect uses them. This file does the same.

// encodeWritersDefault encodes the default of a field of type s, which is given as JSON. It returns nil unless s is a
// scalar type or its union with null, and the default is valid for that type.
func encodeWritersDefault(s *schema, text string) (out []byte) {
	if text == "" {
		return nil
	}
	branch := s.only()
	if branch != s {
		out = binary.AppendVarint(out, int64(slices.Index(s.branches, branch)))
	}
	var str string
	isString := json.Unmarshal([]byte(text), &str) == nil
	whole, notWhole := strconv.ParseInt(text, 10, 64)
	number, notNumber := strconv.ParseFloat(text, 64)
	switch kind := branch.kind; {
	case kind == "boolean" && text == "false":
		return append(out, 0)
	case kind == "boolean" && text == "true":
		return append(out, 1)
	case notWhole == nil && (kind == "long" || kind == "int" && whole == int64(int32(whole))):
		return binary.AppendVarint(out, whole)
	case kind == "float" && notNumber == nil:
		return binary.LittleEndian.AppendUint32(out, math.Float32bits(float32(number)))
	case kind == "double" && notNumber == nil:
		return binary.LittleEndian.AppendUint64(out, math.Float64bits(number))
	case kind == "enum" && isString && slices.Contains(branch.symbols, str):
		return binary.AppendVarint(out, int64(slices.Index(branch.symbols, str)))
	case kind == "string" && isString:
		return append(binary.AppendVarint(out, int64(len(str))), str...)
	case kind == "bytes" && isString: // each character stands for one byte
		characters := []rune(str)
		out = binary.AppendVarint(out, int64(len(characters)))
		for _, c := range characters {
			out = append(out, byte(c))
		}
		return out
	}
	return nil
}

// defaultAs returns the field's default as the JSON of a value of type t, or "" if it has none that fits.
func (f *field) defaultAs(t column.Type) string {
	if f.writersDefault == nil {
		return ""
	}
	row := column.New(column.Type{Kind: column.Struct, Fields: []column.Field{{Name: f.name, Type: t}}})
	var d decoder
	var padded []byte
	d.begin(f.writersDefault, column.Pad(&padded, f.writersDefault))
	if d.run([]op{compile(f.schema, f.schema, t, f.name)}, row, 0) < 0 || row.Child(0).Value(0).Null() {
		return ""
	}
	return string(row.Child(0).Value(0).AppendJSON(nil))
}

// hasNullDefaults reports whether a field in or below s has a replacement for null.
func (s *schema) hasNullDefaults(seen map[*schema]bool) bool {
	if seen[s] {
		return false
	}
	seen[s] = true
	return slices.ContainsFunc(s.fields, func(f field) bool {
		return f.writersDefault != nil && f.schema.kind == "union" || f.schema.hasNullDefaults(seen)
	}) ||
		slices.ContainsFunc(s.branches, func(b *schema) bool { return b.hasNullDefaults(seen) })
}

// nullFiller rewrites the values of one schema, with the defaults of their fields in place of nulls.
type nullFiller struct {
	decoder
	writer *schema
	at     op // names no field, since the program reports malformed values
	filled []byte
	copied int // the bytes of the value that filled accounts for
}

// nullFiller returns nil if the values of a schema, which may be nil, need none.
func (f Format) nullFiller(writer *schema) *nullFiller {
	if !f.NullDefaults || writer == nil || !writer.hasNullDefaults(map[*schema]bool{}) {
		return nil
	}
	return &nullFiller{writer: writer}
}

// fill returns the rewritten value, which is valid until the next call. A malformed value stays as it is.
func (f *nullFiller) fill(value []byte) []byte {
	f.begin(value, value)
	if f.skip(&f.at, f.writer, 0) < 0 {
		return value
	}
	f.begin(value, value)
	f.filled = f.filled[:0]
	f.copied = 0
	f.visit(f.writer, 0)
	if f.copied == 0 {
		return value
	}
	f.filled = append(f.filled, value[f.copied:]...)
	return f.filled
}

// visit rewrites the well-formed value at i, and returns its end. The size of a block of items may become wrong,
// but decoders do not use it.
func (f *nullFiller) visit(s *schema, i int) int {
	s, i = f.chosen(s, i)
	switch s.kind {
	case "record":
		for k := range s.fields {
			i = f.visitField(&s.fields[k], i)
		}
		return i
	case "array", "map":
		return f.visitItems(s, i)
	}
	return f.skipScalar(s, i)
}

func (f *nullFiller) visitField(of *field, i int) int {
	end := f.visit(of.schema, i)
	if of.writersDefault != nil && f.isNull(of.schema, i) {
		f.filled = append(append(f.filled, f.b[f.copied:i]...), of.writersDefault...)
		f.copied = end
	}
	return end
}

func (f *nullFiller) visitItems(s *schema, i int) int {
	for {
		var n int
		n, i = f.items(&f.at, i)
		if n == 0 {
			return i
		}
		for range n {
			if s.kind == "map" {
				_, i = f.prefixed(i)
			}
			i = f.visit(s.branches[0], i)
		}
	}
}
