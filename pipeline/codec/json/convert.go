package json

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"math"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Converter reads JSON scalars into columns, in every spelling that a declared column accepts. The
// zero value is ready to use. It is not safe for concurrent use.
type Converter struct {
	text, scratch []byte
}

// Append appends one well-formed JSON value to a column of a scalar type or of JSON, and returns "".
// If the column cannot hold the value, Append appends nothing and returns the cause, which never
// quotes the value.
func (v *Converter) Append(to *column.Column, value []byte, how column.Conversion) (cause string) {
	s, kind := scanner{value}, to.Type().Kind
	first := s.at(0)
	switch {
	case first == 'n', how.EmptyIsNull && string(value) == `""`:
		to.AppendNull()
		return ""
	case kind == column.JSON:
		to.AppendBytes(value)
		return ""
	case first == '{', first == '[', kind == column.Struct, kind == column.List, kind == column.Map,
		first != '"' && (kind == column.Bytes || kind == column.UUID):
		return "found " + describe(first)
	case first == '"':
		v.text = s.unescape(v.text[:0], 0, len(value))
		value = v.text
	}
	switch kind {
	case column.Text:
		if end, _ := (scanner{value}).number(0); to.Type().Numeric && (end != len(value) || bytes.ContainsAny(value, "eE")) {
			return notNumber
		}
		to.AppendBytes(value)
		return ""
	case column.Bytes:
		return v.base64(to, value)
	}
	if value = bytes.TrimSpace(value); len(value) == 0 {
		return "found an empty string; the column option empty_as_null reads it as null"
	}
	return v.parse(to, value, how)
}

// AppendUndeclared is like Append for a column that nobody declared, which takes only the spellings that keep a
// value's meaning. It reports whether it has appended the value.
func (v *Converter) AppendUndeclared(to *column.Column, value []byte) bool {
	return keepsMeaning(to.Type().Kind, value) && v.Append(to, value, column.Conversion{}) == ""
}

func (v *Converter) parse(to *column.Column, s []byte, how column.Conversion) string {
	switch to.Type().Kind {
	case column.Bool:
		return appendBool(to, s)
	case column.UUID:
		return appendUUID(to, s)
	case column.Float32, column.Float64:
		return appendFloat(to, s, how.Round)
	case column.Int32, column.Int64, column.Decimal:
		return appendExact(to, s, how.Round)
	}
	return appendTemporal(to, s, how)
}

// describe names the type of the JSON value that starts with a byte.
func describe(first byte) string {
	switch first {
	case '{':
		return "an object"
	case '[':
		return "an array"
	case '"':
		return "a string"
	case 't', 'f':
		return "a boolean"
	case 'n':
		return "null"
	}
	return "a number"
}

func (v *Converter) base64(to *column.Column, s []byte) string {
	for _, e := range [...]*base64.Encoding{base64.StdEncoding, base64.URLEncoding, base64.RawStdEncoding, base64.RawURLEncoding} {
		var err error
		if v.scratch, err = e.AppendDecode(v.scratch[:0], s); err == nil {
			to.AppendBytes(v.scratch)
			return ""
		}
	}
	return "not base64"
}

func oneOf(s []byte, words ...string) bool {
	for _, w := range words {
		if len(s) == len(w) && bytes.EqualFold(s, []byte(w)) {
			return true
		}
	}
	return false
}

func appendBool(to *column.Column, s []byte) string {
	yes := oneOf(s, "true", "t", "yes", "y", "on", "1")
	if !yes && !oneOf(s, "false", "f", "no", "n", "off", "0") {
		return "not a boolean such as true, no or 1"
	}
	to.AppendBool(yes)
	return ""
}

func appendUUID(to *column.Column, s []byte) string {
	const urn = "urn:uuid:"
	switch {
	case len(s) > len(urn) && oneOf(s[:len(urn)], urn):
		s = s[len(urn):]
	case s[0] == '{' && s[len(s)-1] == '}':
		s = s[1 : len(s)-1]
	}
	id, ok := column.ParseUUID(s)
	if len(s) == hex.EncodedLen(len(id)) {
		_, err := hex.Decode(id[:], s)
		ok = err == nil
	}
	if !ok {
		return "not a UUID"
	}
	to.AppendUUID(id)
	return ""
}

func appendFloat(to *column.Column, s []byte, round column.Rounding) string {
	size := 64
	if to.Type().Kind == column.Float32 {
		size = 32
	}
	n, finite := readNumeral(s)
	if !finite && !oneOf(s, "nan", "inf", "+inf", "-inf", "infinity", "+infinity", "-infinity") {
		return notNumber
	}
	f, err := strconv.ParseFloat(string(s), size)
	if err != nil {
		return outOfRange
	}
	if finite && n.integer && round == column.RoundNever && math.Abs(f) >= 1<<24 {
		if _, exact := parseFloat(n.whole, true, size); !exact { // it may be an id
			return "the integer has no exact floating-point form; use bigint or decimal, or set the column option round"
		}
	}
	if size == 32 {
		to.AppendFloat32(float32(f))
	} else {
		to.AppendFloat64(f)
	}
	return ""
}

func appendExact(to *column.Column, s []byte, round column.Rounding) string {
	n, ok := readNumeral(s)
	if !ok {
		return notNumber
	}
	t := to.Type()
	v, cause := n.scaled(t.Scale, round)
	switch low := int64(v.Low); {
	case cause != "":
		return cause
	case t.Kind == column.Decimal && v.Fits(t.Precision):
		to.AppendDecimal(v)
	case t.Kind == column.Int64 && v == column.Int128From(low):
		to.AppendInt64(low)
	case t.Kind == column.Int32 && v == column.Int128From(int64(int32(low))):
		to.AppendInt32(int32(low))
	default:
		return outOfRange
	}
	return ""
}

// keepsMeaning reports whether a value may be converted for a column that nobody declared. There,
// "007" is a code and not the number 7, and "1" or "no" is not a boolean.
func keepsMeaning(kind column.Kind, value []byte) bool {
	text := bytes.Trim(value, `"`)
	if len(text) == 0 {
		return true
	}
	switch kind {
	case column.Bool:
		return oneOf(text, "true", "false") || oneOf(value, "0", "1")
	case column.Int32, column.Int64, column.Decimal, column.Float32, column.Float64:
		end, _ := scanner{text}.number(0)
		return end == len(text) && (kind != column.Float32 || isFloat32(text)) || nonFinite(text) == len(text)
	}
	return true
}

// isFloat32 reports whether a number is a 32-bit float, or the shortest spelling of one.
func isFloat32(number []byte) bool {
	f, _ := strconv.ParseFloat(string(number), 64)
	narrow := float64(float32(f))
	shortest, _ := strconv.ParseFloat(strconv.FormatFloat(narrow, 'g', -1, 32), 64)
	return f == narrow || f == shortest
}
