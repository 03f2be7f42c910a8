package json

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// adapt applies the options that concern a top-level member.
func (f Format) adapt(name string, m *member) {
	f.adaptAll(m, slices.Contains(f.Loose, name))
	switch kind := m.typ.Kind; {
	case kind >= column.Int32 && kind <= column.Decimal:
		m.isCode = f.Codes[name]
	case (kind == column.Timestamp || kind == column.LocalTimestamp) && !m.strict && (m.loose || f.Times):
		m.cuts = m.how.Round == column.RoundNever
		if !m.cuts {
			m.how.Round = column.RoundDown
		}
	}
}

// adaptAll applies the options that also concern the members nested in m.
func (f Format) adaptAll(m *member, loose bool) {
	kind := m.typ.Kind
	m.how, m.loose = f.Conversions[m.path], loose && kind != column.Text && kind != column.Bytes && kind != column.JSON
	if f.Lenient {
		m.relax()
	}
	if m.item != nil {
		f.adaptAll(m.item, loose)
	}
	if m.object != nil {
		for _, below := range m.object.members {
			f.adaptAll(below, loose)
		}
	}
}

// relax applies the conversions of Format.Lenient.
func (m *member) relax() {
	switch m.typ.Kind {
	case column.Text, column.Bytes, column.JSON:
		return
	case column.Int32, column.Int64, column.Decimal:
		m.how.Round = cmp.Or(m.how.Round, column.RoundNoise)
	case column.Timestamp, column.LocalTimestamp:
		m.cuts = m.how.Round == column.RoundNever
	}
	m.how.EmptyIsNull = true
}

// appendShortened is Converter.Append for a time that is too fine for its column.
func (d *decoder) appendShortened(c *column.Column, value []byte, how column.Conversion) (cause string) {
	how.Round = column.RoundDown
	if cause = d.converter.Append(c, value, how); cause == "" {
		c.MarkShortened()
	}
	return cause
}

const losesCharacter = "a code such as 007 or +49 would lose a character; declare text and run `twgd apply`, or set the column option codes_as_numbers"

// code reports whether the well-formed value at i is one of m's Format.Codes.
func (d *decoder) code(m *member, i int) bool {
	if m.isCode == nil || d.at(i) != '"' {
		return false
	}
	text, _ := d.string(i)
	return m.isCode(bytes.TrimSpace(text))
}

// marker returns where the string at i ends if it is a null marker, and otherwise -1.
func (d *decoder) marker(i int) int {
	text, end := d.string(i)
	if end < 0 || !slices.Contains(d.markers, string(bytes.TrimSpace(text))) {
		return -1
	}
	return end
}

// spells is like keepsMeaning for the value at i of a column in Format.Loose.
func (d *decoder) spells(kind column.Kind, i int) bool {
	text, _ := d.string(i)
	if text = bytes.TrimSpace(text); kind == column.Bool {
		return oneOf(text, "true", "false")
	}
	digits := scanner{bytes.TrimLeft(text, "+-")}
	return len(text) > 0 && (digits.at(0) != '0' || digits.digits(0) == 1)
}
