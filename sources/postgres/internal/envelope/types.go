package envelope

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"
)

// Type is a column's type, with domains resolved.
type Type struct {
	OID      uint32 // of the elements, if it is an array
	Modifier int32
	Array    bool   // its text has elements that are separated by commas
	Name     string // of the elements in SQL; empty unless any server has the type
}

// Built-in types.
const (
	oidBool        = 16
	oidBytea       = 17
	oidInt8        = 20
	oidInt2        = 21
	oidInt4        = 23
	oidOID         = 26
	oidJSON        = 114
	oidFloat4      = 700
	oidFloat8      = 701
	oidDate        = 1082
	oidTime        = 1083
	oidTimestamp   = 1114
	oidTimestamptz = 1184
	oidNumeric     = 1700
	oidUUID        = 2950
	oidJSONB       = 3802
)

// converter turns the text of a value into Avro.
type converter struct {
	schema string
	// append returns false if the Avro type has no such value.
	append func(out, text []byte) ([]byte, bool)
}

var (
	asText = converter{`"string"`, appendText}
	asJSON = converter{`{"type":"string","connect.name":"io.debezium.data.Json"}`, appendText}

	converters = map[uint32]converter{
		oidBool:        {`"boolean"`, appendBool},
		oidBytea:       {`"bytes"`, appendBytea},
		oidInt2:        {`{"type":"int","connect.type":"int16"}`, appendInteger},
		oidInt4:        {`"int"`, appendInteger},
		oidInt8:        {`"long"`, appendInteger},
		oidOID:         {`"long"`, appendInteger},
		oidFloat4:      {`"float"`, appendFloat},
		oidFloat8:      {`"double"`, appendDouble},
		oidDate:        {`{"type":"int","logicalType":"date"}`, appendDate},
		oidTime:        {`{"type":"long","logicalType":"time-micros"}`, appendTime},
		oidTimestamp:   {`{"type":"long","logicalType":"local-timestamp-micros"}`, appendTimestamp},
		oidTimestamptz: {`{"type":"long","logicalType":"timestamp-micros"}`, appendTimestamp},
		oidUUID:        {`{"type":"string","logicalType":"uuid"}`, appendText},
		oidJSON:        asJSON,
		oidJSONB:       asJSON,
	}
)

func (t Type) converter() converter {
	c, ok := converters[t.OID]
	if precision, scale, fits := t.decimal(); fits {
		c = converter{fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, precision, scale),
			func(out, text []byte) ([]byte, bool) { return appendDecimal(out, text, scale) }}
	} else if !ok {
		c = asText
	}
	if t.Array {
		return converter{`{"type":"array","items":["null",` + c.schema + `]}`, (&array{item: c}).append}
	}
	return c
}

// Checker returns a function that reports whether the Avro type for t can hold a value.
func (t Type) Checker() func(text []byte) bool {
	c, scratch := t.converter(), []byte{}
	return func(text []byte) (fits bool) {
		scratch, fits = c.append(scratch[:0], text)
		return fits
	}
}

// Encode returns a value in Avro, or false if the type cannot hold it.
func (t Type) Encode(text string) ([]byte, bool) { return t.converter().append(nil, []byte(text)) }

// WithScale turns a numeric that no decimal holds into the widest decimal with a scale.
func (t Type) WithScale(scale int) Type {
	if _, _, fits := t.decimal(); t.OID == oidNumeric && !fits {
		t.Modifier = int32(maxPrecision<<16|scale) + 4
	}
	return t
}

// maxPrecision is that of the widest decimal column.
const maxPrecision = 38

// decimal reports whether t is a numeric that fits a decimal column.
func (t Type) decimal() (precision, scale int, ok bool) {
	packed := int(t.Modifier) - 4
	precision, scale = packed>>16, packed&0x7ff // a negative scale is then above 1000
	return precision, scale, t.OID == oidNumeric && precision <= maxPrecision && precision > 0 && scale <= precision
}

func appendText(out, text []byte) ([]byte, bool) {
	return append(binary.AppendVarint(out, int64(len(text))), text...), true
}

func appendBool(out, text []byte) ([]byte, bool) {
	if string(text) == "t" {
		return append(out, 1), true
	}
	return append(out, 0), string(text) == "f"
}

func appendBytea(out, text []byte) ([]byte, bool) {
	digits, ok := bytes.CutPrefix(text, []byte(`\x`))
	out, err := hex.AppendDecode(binary.AppendVarint(out, int64(len(digits)/2)), digits)
	return out, ok && err == nil
}

func appendInteger(out, text []byte) ([]byte, bool) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	return binary.AppendVarint(out, n), err == nil
}

func appendFloat(out, text []byte) ([]byte, bool) {
	f, err := strconv.ParseFloat(string(text), 32)
	return binary.LittleEndian.AppendUint32(out, math.Float32bits(float32(f))), err == nil
}

func appendDouble(out, text []byte) ([]byte, bool) {
	f, err := strconv.ParseFloat(string(text), 64)
	return binary.LittleEndian.AppendUint64(out, math.Float64bits(f)), err == nil
}

// appendDecimal appends the unscaled value, in as few bytes of two's complement as it needs.
func appendDecimal(out, text []byte, scale int) ([]byte, bool) {
	text, negative := bytes.CutPrefix(text, []byte("-"))
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	if string(whole) == "0" {
		whole = nil
	}
	if len(fraction) > scale {
		fraction = bytes.TrimRight(fraction, "0")
	}
	if len(fraction) > scale || len(whole)+scale > maxPrecision {
		return out, false
	}
	var high, low, carry uint64
	for i := range len(whole) + scale {
		var digit byte
		if i < len(whole) {
			digit = whole[i] - '0'
		} else if i-len(whole) < len(fraction) {
			digit = fraction[i-len(whole)] - '0'
		}
		if digit > 9 {
			return out, false
		}
		over, product := bits.Mul64(low, 10)
		low, carry = bits.Add64(product, uint64(digit), 0)
		high = high*10 + over + carry
	}
	if negative {
		low, carry = bits.Add64(^low, 1, 0)
		high = ^high + carry
	}
	var all [16]byte
	binary.BigEndian.PutUint64(all[:], high)
	binary.BigEndian.PutUint64(all[8:], low)
	b := all[:]
	for len(b) > 1 && int8(b[0]) == int8(b[1])>>7 {
		b = b[1:]
	}
	return appendText(out, b)
}

// array converts arrays of one dimension that start at index 1.
type array struct {
	item    converter
	scratch []byte
}

func (a *array) append(out, text []byte) (_ []byte, ok bool) {
	if len(text) < 2 || text[0] != '{' || text[1] == '{' || text[len(text)-1] != '}' {
		return out, false
	}
	start, n := len(out), int64(0)
	for text = text[1 : len(text)-1]; len(text) > 0; n++ {
		var item []byte
		quoted := text[0] == '"'
		if quoted {
			item, text = a.unquote(text[1:])
			text = bytes.TrimPrefix(text, []byte(","))
		} else {
			item, text, _ = bytes.Cut(text, []byte(","))
		}
		if !quoted && string(item) == "NULL" {
			out = append(out, absent)
		} else if out, ok = a.item.append(append(out, present), item); !ok {
			return out, false
		}
	}
	if n > 0 {
		var count [binary.MaxVarintLen64]byte
		out = slices.Insert(out, start, binary.AppendVarint(count[:0], n)...)
	}
	return append(out, 0), true
}

// unquote returns the text before the closing quote, and that after it.
func (a *array) unquote(text []byte) (item, rest []byte) {
	a.scratch = a.scratch[:0]
	for i := 0; i < len(text); i++ {
		if text[i] == '"' {
			return a.scratch, text[i+1:]
		}
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		a.scratch = append(a.scratch, text[i])
	}
	return a.scratch, nil
}
