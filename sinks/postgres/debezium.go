package postgres

import (
	"bytes"
	"fmt"
	"math/big"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Debezium encodes some of PostgreSQL's types as numbers, bytes or objects. In change events, the type of
// the column says what such a value means.

// debeziumKinds has the kinds that a type is encoded as, by its receive function. JSON without a schema
// has other kinds of numbers and objects.
var debeziumKinds = map[string][]column.Kind{
	"interval_recv": {column.Int64, column.Decimal, column.Float64},
	"bit_recv":      {column.Bytes, column.Bool},
	"varbit_recv":   {column.Bytes, column.Bool},
	"point_recv":    {column.Struct, column.JSON},
	"hstore_recv":   {column.Map, column.JSON},
}

// takesEncoded reports whether values of kind k are Debezium's encoding of the type.
func (t *valueType) takesEncoded(k column.Kind) bool {
	return t.changes && slices.Contains(debeziumKinds[t.receive], k)
}

// fromEncoded converts a value for which takesEncoded is true.
func (c *converter) fromEncoded(b []byte, t *valueType, v column.Value, d *document) ([]byte, mismatch) {
	switch d.kind {
	case column.Bytes:
		return bitsFromBytes(b, t, v.Bytes())
	case column.Decimal, column.Float64:
		if n, ok := new(big.Rat).SetString(string(d.append(nil, v))); ok {
			return c.fromJSON(b, t, []byte(n.RatString()))
		}
	}
	c.json = d.append(c.json[:0], v)
	return c.fromJSON(b, t, bytes.TrimSpace(c.json))
}

// encodedLiteral returns the literal for a JSON value that is Debezium's encoding of the type, or nil.
func (t *valueType) encodedLiteral(v []byte) []byte {
	switch {
	case t.takesEncoded(column.Int64):
		if micros, err := strconv.ParseInt(string(v), 10, 64); err == nil {
			return appendClock(nil, micros)
		}
	case t.takesEncoded(column.Bool):
		return map[string][]byte{"false": {'0'}, "true": {'1'}}[string(v)]
	case t.takesEncoded(column.Struct):
		if m := objectMembers(v); m["x"] != nil && m["y"] != nil {
			return fmt.Appendf(nil, "(%s,%s)", bytes.Trim(m["x"], `"`), bytes.Trim(m["y"], `"`))
		}
	case t.takesEncoded(column.Map) && v[0] == '{':
		return hstoreLiteral(v)
	}
	return nil
}

// appendClock appends an interval that has no days or months.
func appendClock(b []byte, micros int64) []byte {
	n := uint64(micros)
	if micros < 0 {
		b, n = append(b, '-'), -n
	}
	return fmt.Appendf(b, "%d:%02d:%02d.%06d", n/microsPerHour, n/microsPerMinute%60, n/microsPerSecond%60, n%microsPerSecond)
}

// bitsFromBytes converts a number whose least significant byte comes first. It does not say how many zeros
// a bit string of varying length begins with.
func bitsFromBytes(b []byte, t *valueType, v []byte) ([]byte, mismatch) {
	v = slices.Clone(v)
	slices.Reverse(v)
	digits := new(big.Int).SetBytes(v).Append(nil, 2)
	switch {
	case t.bits > 0 && len(digits) > t.bits:
		return b, tooLong
	case t.receive == "bit_recv":
		digits = append(bytes.Repeat([]byte{'0'}, max(t.bits-len(digits), 0)), digits...)
	}
	return appendString(b, digits), exact
}

// hstoreLiteral returns nil unless all members of an object are strings or null.
func hstoreLiteral(object []byte) []byte {
	out, items := []byte{}, itemsOf(object)
	var buffer []byte
	quoted := func(text []byte) bool {
		s, ok := unquoteJSON(&buffer, text)
		s = bytes.ReplaceAll(bytes.ReplaceAll(s, []byte(`\`), []byte(`\\`)), []byte(`"`), []byte(`\"`))
		out = append(append(append(out, '"'), s...), '"')
		return ok
	}
	for key, value := items.pair(); value != nil; key, value = items.pair() {
		ok := quoted(key)
		if out = append(out, "=>"...); value[0] == 'n' {
			out = append(out, "NULL"...)
		} else {
			ok = ok && value[0] == '"' && quoted(value)
		}
		if out = append(out, ','); !ok {
			return nil
		}
	}
	return bytes.TrimSuffix(out, []byte(","))
}
