package avro

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// The years 1 to 9999. A time outside them is a misfit.
const (
	dayMicros   = int64(day / time.Microsecond)
	firstMicros = -719_162 * dayMicros
	endMicros   = 2_932_897 * dayMicros
)

// split converts a count of the type's unit to microseconds and the remaining nanoseconds. ok is false
// if the result is out of range.
func (m *semantic) split(ticks int64) (micros, nanos int64, ok bool) {
	if unit := int64(m.unit / time.Microsecond); unit == 0 {
		micros, nanos = ticks/1000, ticks%1000
		if m.truncate {
			micros, nanos = m.shorten(micros, nanos), 0
		}
	} else if micros = ticks * unit; micros/unit != ticks {
		return 0, 0, false
	}
	if m.typ.Kind == column.Time {
		return micros, nanos, ticks >= 0 && micros < dayMicros
	}
	return micros, nanos, micros >= firstMicros && micros < endMicros
}

// shorten returns the whole microseconds for a time whose nanoseconds have the sign of its microseconds.
func (m *semantic) shorten(micros, nanos int64) int64 {
	if nanos < 0 { // toward the past, as cutting off the digits of the text does
		micros--
		nanos += 1000
	}
	endsDay := m.typ.Kind == column.Time && micros+1 == dayMicros
	if m.round && nanos >= 500 && !endsDay {
		micros++
	}
	return micros
}

// shortens reports whether split drops digits of a count.
func (m *semantic) shortens(ticks int64) bool {
	return m.truncate && m.unit < time.Microsecond && ticks%1000 != 0
}

// ticks decodes a time that is carried as a number into a column of its own type.
func (d *decoder) ticks(o *op, c *column.Column, i int) int {
	v, i := d.long(i)
	if i < 0 || o.writer.kind == "int" && v != int64(int32(v)) {
		return d.malformed(o)
	}
	m := o.writer.semantic
	switch micros, nanos, ok := m.split(v); {
	case !ok || nanos != 0:
		d.misfit = true
		c.AppendNull()
	case m.typ.Kind == column.Date:
		c.AppendInt32(int32(v))
	default:
		c.AppendInt64(micros)
		if m.shortens(v) {
			c.MarkShortened()
		}
	}
	return i
}

// semantic appends a value of a semantic type as JSON, in the form that its column would give it.
func (d *decoder) semantic(o *op, s *schema, i int) int {
	from, m := len(d.out), s.semantic
	if i = d.spell(o, s, i); i < 0 || s.kind != "string" || m.typ.Kind == column.JSON {
		return i
	}
	if m.scratch == nil {
		m.scratch = column.New(m.typ)
	}
	if d.converter.Append(m.scratch, d.out[from:], column.Conversion{}) == "" {
		d.out = m.scratch.Value(0).AppendJSON(d.out[:from])
		m.scratch.Truncate(0)
	}
	return i
}

// spell appends a value as JSON without normalizing its text. A value that is invalid for its semantic
// type is written as its carrier.
func (d *decoder) spell(o *op, s *schema, i int) int {
	var end int
	switch {
	case s.semantic == nil:
		return d.document(o, s, i)
	case s.semantic.unit != 0:
		end = d.spellTime(s.semantic, i)
	case s.kind == "string":
		end = d.spellText(s.semantic, i)
	default:
		end = d.spellDecimal(s, i)
	}
	if end < 0 {
		return d.document(o, s.carrier(), i)
	}
	return end
}

var layouts = [...]string{
	column.Date: `"2006-01-02"`, column.Time: `"15:04:05.999999999"`,
	column.Timestamp: `"2006-01-02T15:04:05.999999999Z"`, column.LocalTimestamp: `"2006-01-02T15:04:05.999999999"`,
}

func (d *decoder) spellTime(m *semantic, i int) int {
	v, i := d.long(i)
	micros, nanos, ok := m.split(v)
	d.shortened = d.shortened || m.shortens(v)
	at := time.UnixMicro(micros).Add(time.Duration(nanos))
	switch {
	case i < 0:
		return -1
	case ok:
	case m.typ.Kind == column.Time && v > -int64(maxSpan/m.unit) && v < int64(maxSpan/m.unit):
		d.out = appendSpan(d.out, time.Duration(v)*m.unit)
		return i
	case m.typ.Kind == column.Time, m.typ.Kind == column.Date && v != int64(int32(v)):
		return -1
	case infinities[v] != "" && (m.typ.Kind == column.Date) == (v == int64(int32(v))):
		d.out = append(d.out, infinities[v]...)
		return i
	case m.typ.Kind == column.Date:
		at = time.Unix(v*int64(day/time.Second), 0)
	case m.unit == time.Millisecond:
		at = time.UnixMilli(v)
	default:
		at = time.UnixMicro(v)
	}
	d.out = at.UTC().AppendFormat(d.out, layouts[m.typ.Kind])
	return i
}

// maxSpan bounds the times that exceed a day: PostgreSQL has 24:00:00, and MySQL up to 838:59:59 with either sign.
const maxSpan = 839 * time.Hour

// appendSpan appends such a time as a JSON string.
func appendSpan(dst []byte, span time.Duration) []byte {
	dst = append(dst, '"')
	if span < 0 {
		dst = append(dst, '-')
	}
	dst = fmt.Appendf(dst, "%02d", int(span.Abs()/time.Hour))
	return time.Time{}.Add(span.Abs()).AppendFormat(dst, `:04:05.999999999"`)
}

// infinities has the numbers by which Debezium encodes PostgreSQL's infinite timestamps and dates.
var infinities = map[int64]string{
	9223372036825200000: `"infinity"`, -9223372036832400000: `"-infinity"`,
	9223372036825200: `"infinity"`, -9223372036832400: `"-infinity"`, // in milliseconds
	-2147472692: `"infinity"`, -2147472691: `"-infinity"`, // dates in changes
	-622191234: `"infinity"`, -625821272: `"-infinity"`, // and in snapshots
}

// withoutNanos removes the digits beyond microseconds from the text of a time.
func withoutNanos(text []byte) []byte {
	_, fraction, _ := bytes.Cut(text, []byte("."))
	rest := bytes.TrimLeft(fraction, "0123456789")
	if len(fraction)-len(rest) <= 6 {
		return text
	}
	return slices.Concat(text[:len(text)-len(fraction)+6], rest)
}

// rounded returns the text of a time with the nearest microsecond. It is nil if the text is invalid, or if the result
// would be out of range.
func (m *semantic) rounded(text []byte) []byte {
	layout := strings.Trim(layouts[m.typ.Kind], `"`)
	if m.typ.Kind == column.Timestamp {
		layout = time.RFC3339Nano
	}
	at, err := time.Parse(layout, string(text))
	near := at.Round(time.Microsecond)
	if err != nil || near.Year() > 9999 || m.typ.Kind == column.Time && near.Day() != at.Day() {
		return nil
	}
	return near.AppendFormat(nil, layout)
}

func (d *decoder) spellText(m *semantic, i int) int {
	text, i := d.prefixed(i)
	if i < 0 || !utf8.Valid(text) {
		return -1
	}
	switch m.typ.Kind {
	case column.JSON:
		if m.verbatim && json.Valid(text) {
			d.out = append(d.out, bytes.TrimSpace(text)...)
			return i
		}
		out := bytes.NewBuffer(d.out)
		if json.Compact(out, text) != nil {
			return -1
		}
		d.out = out.Bytes()
		return i
	case column.Date, column.Time, column.LocalTimestamp: // Debezium adds Z to values without a zone
		text = bytes.TrimSuffix(text, []byte("Z"))
	}
	if m.truncate {
		short := withoutNanos(text)
		zeros := bytes.Count(text, []byte("0")) - bytes.Count(short, []byte("0"))
		loses := len(text)-len(short) > zeros
		d.shortened = d.shortened || loses
		if loses && m.round {
			if near := m.rounded(text); near != nil {
				short = near
			}
		}
		text = short
	}
	d.out = column.AppendQuoted(d.out, text)
	return i
}

func (d *decoder) spellDecimal(s *schema, i int) int {
	scale := int64(s.semantic.scale)
	if s.kind == "record" {
		if scale, i = d.long(i); i < 0 {
			return -1
		}
	}
	unscaled, i := d.bytes(s, i)
	quote := ""
	if s.semantic.typ.Numeric {
		quote = `"`
	}
	out, ok := appendDigits(append(d.out, quote...), unscaled, scale)
	if i < 0 || !ok {
		return -1
	}
	d.out = append(out, quote...)
	return i
}
