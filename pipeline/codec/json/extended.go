package json

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// extendedProgram replaces the type wrappers of MongoDB's Extended JSON, such as {"$numberLong": "7"}, with plain values
// before it decodes an object. It knows those of numbers, dates and ObjectIds. All other objects stay as they are, including
// invalid wrappers: MongoDB can store a document that looks like one.
type extendedProgram struct {
	row     codec.Program
	shape   *column.Shape
	wrapped map[string]column.Kind // see Format.Wrapped
	plain   []byte                 // scratch space
}

// Append implements codec.Program.
func (p *extendedProgram) Append(to *column.Batch, value []byte) error {
	if bytes.IndexByte(value, '$') < 0 && !bytes.Contains(value, []byte(`\u0024`)) {
		return p.row.Append(to, value)
	}
	checked, err := Check(value)
	if err != nil {
		return err
	}
	return p.row.Append(to, p.rewrite(checked))
}

// rewrite returns a well-formed value without the wrappers below its top level. The result is valid until the next call.
func (p *extendedProgram) rewrite(value []byte) []byte {
	s := scanner{value}
	p.plain = p.plain[:0]
	var name span // the last string, which before a member's value is its name
	copied, depth := 0, 0
	for i := 0; i < len(value); i++ {
		switch value[i] {
		case '"':
			end, _ := s.quote(i)
			name = span{i, end}
			i = end - 1
		case '}', ']':
			depth--
		case '[':
			depth++
		case '{':
			plain, kind, end := s.unwrap(i)
			if plain == "" || depth == 0 {
				depth++
				continue
			}
			if depth == 1 && value[0] == '{' && p.wrapped != nil {
				p.note(string(s.unescape(nil, name.from, name.to)), kind)
			}
			p.plain = append(append(p.plain, value[copied:i]...), plain...)
			copied = end
			i = end - 1
		}
	}
	p.plain = append(p.plain, value[copied:]...)
	return p.plain
}

// note records the kind of a top-level member that has no column. Of two kinds of numbers, the later one holds more.
func (p *extendedProgram) note(name string, kind column.Kind) {
	if kind != 0 && p.shape.Index(name) < 0 {
		p.wrapped[name] = max(p.wrapped[name], kind)
	}
}

// wrapper is an object whose only member has a name that begins with $.
type wrapper struct {
	name  string // empty for any other object
	value string // a string without its quotes, or a number
	form  byte   // '"' for a string, '0' for a number, and '{' for the string of a nested $numberLong
	end   int
}

// wrapperAt reads the well-formed object at i. If nested is true, its value may be a wrapper too.
func (s scanner) wrapperAt(i int, nested bool) (w wrapper) {
	i = s.space(i + 1)
	if s.at(i) != '"' || s.at(i+1) != '$' && s.at(i+1) != '\\' {
		return wrapper{}
	}
	end, _ := s.quote(i)
	w.name = string(s.unescape(nil, i, end))
	i = s.space(s.space(end) + 1)
	switch {
	case s.at(i) == '"':
		end, _ = s.quote(i)
		w.value, w.form = string(s.unescape(nil, i, end)), '"'
	case s.at(i) == '{' && nested:
		inner := s.wrapperAt(i, false)
		if inner.name != "$numberLong" || inner.form != '"' {
			return wrapper{}
		}
		end = inner.end
		w.value, w.form = inner.value, '{'
	default:
		end, _ = s.number(i)
		if end < 0 {
			return wrapper{}
		}
		w.value, w.form = string(s.b[i:end]), '0'
	}
	w.end = s.space(end) + 1
	if s.at(w.end-1) != '}' {
		return wrapper{}
	}
	return w
}

// unwrap returns the plain JSON for the object at i and where that ends, or "" if it is no valid wrapper. kind is that of
// the column which the wrapper asks for, or 0 if the plain value decides.
func (s scanner) unwrap(i int) (plain string, kind column.Kind, end int) {
	w := s.wrapperAt(i, true)
	if w.form != '"' && w.name != "$date" {
		return "", 0, 0
	}
	switch w.name {
	case "$numberInt": // the other forms write it as a plain number
		return plainInteger(w.value, 32), 0, w.end
	case "$numberLong":
		return plainInteger(w.value, 64), column.Int64, w.end
	case "$numberDouble":
		return plainNumber(w.value), column.Float64, w.end
	case "$numberDecimal":
		return plainNumber(w.value), column.Decimal, w.end
	case "$date":
		return plainDate(w), column.Timestamp, w.end
	case "$oid":
		if id, err := hex.DecodeString(w.value); err == nil && len(id) == 12 {
			return `"` + hex.EncodeToString(id) + `"`, column.Text, w.end
		}
	}
	return "", 0, 0
}

func plainInteger(text string, bits int) string {
	n, err := strconv.ParseInt(text, 10, bits)
	if err != nil {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// decimalString matches a finite Decimal128. Unlike JSON, it allows +1, 01, .5 and 5.
var decimalString = regexp.MustCompile(`^(?:\+|(-))?(\d*)\.?(\d*)([eE][+-]?\d+)?$`)

// plainNumber returns a JSON number with all digits of text, or a string if it is not finite.
func plainNumber(text string) string {
	if end, _ := (scanner{[]byte(text)}).number(0); end == len(text) {
		return text
	}
	switch word := []byte(text); {
	case oneOf(word, "nan", "+nan", "-nan"):
		return `"NaN"`
	case oneOf(word, "inf", "+inf", "infinity", "+infinity"):
		return `"Infinity"`
	case oneOf(word, "-inf", "-infinity"):
		return `"-Infinity"`
	}
	parts := decimalString.FindStringSubmatch(text)
	if parts == nil || parts[2]+parts[3] == "" {
		return ""
	}
	sign, whole, fraction, exponent := parts[1], parts[2], parts[3], parts[4]
	return sign + cmp.Or(strings.TrimLeft(whole, "0"), "0") + strings.TrimSuffix("."+fraction, ".") + exponent
}

// dateString matches a relaxed date. Old tools write its offset without a colon.
var dateString = regexp.MustCompile(`^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,3})?)(?:(Z)|([+-]\d\d):?(\d\d))$`)

// plainDate returns an RFC 3339 time in UTC, or "" unless its year is between 1 and 9999.
func plainDate(w wrapper) string {
	millis, err := strconv.ParseInt(w.value, 10, 64)
	if w.form == '"' {
		var at time.Time
		parts := dateString.FindStringSubmatch(w.value)
		if parts == nil {
			return ""
		}
		at, err = time.Parse(time.RFC3339, parts[1]+cmp.Or(parts[2], parts[3]+":"+parts[4]))
		millis = at.UnixMilli()
	}
	const dayMillis = dayMicros / 1000
	if err != nil || millis < firstDay*dayMillis || millis >= (lastDay+1)*dayMillis {
		return ""
	}
	return time.UnixMilli(millis).UTC().Format(`"2006-01-02T15:04:05.000Z"`)
}
