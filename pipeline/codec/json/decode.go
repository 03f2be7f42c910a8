package json

import (
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// decoder decodes values into columns. Like the scanner's, its methods return where a value ends.
// fault says why it is refused, if it is well formed.
type decoder struct {
	scanner
	ahead  []byte // the value, mostly with zeros behind it
	padded []byte // the buffer for that
	fault  codec.Error
	places int    // how many elements may still take in columns
	ignore bool   // members without a column are left out
	misfit bool   // something was met that no column takes, and that is not in rest yet
	sparse bool   // absent members get no null yet: see program.AppendSparse
	buffer []byte // a string without its escapes
	binary []byte // what a string in base 64 stands for
	rest

	byValue   bool     // as in Format
	lenient   bool     // likewise
	markers   []string // Format.NullMarkers
	converter Converter
}

// fields decodes the object at i into the children of a column. Producers write members in the same
// order again and again, so that the one that came next last time mostly does.
func (d *decoder) fields(o *object, c *column.Column, i int) int {
	rows, filled, next := c.Rows(), 0, &o.first
	i = d.space(i + 1)
	for more := d.at(i) != '}'; more; {
		from, m := i, next[0]
		value := i + len(m.label)
		if !m.isAt(d.ahead, i) {
			if m, value = d.member(o, next, i); value < 0 {
				return -1
			}
		}
		if d.at(value) <= ' ' {
			value = d.space(value)
		}
		if m == nil {
			i = d.skip(value)
			d.misfit = d.misfit || !d.ignore && d.at(value) != 'n'
			if o.rest >= 0 && i >= 0 {
				d.keep(span{from, i})
			}
			i, more = d.comma(i)
			continue
		}
		to := c.Child(m.at)
		if to.Rows() < rows { // AppendSparse has left out these nulls
			to.AppendNulls(rows - to.Rows())
		}
		if to.Rows() > rows { // of a name that comes twice the last one counts
			to.Truncate(rows)
			filled--
			if o.rest >= 0 {
				d.keep(span{from, from})
			}
		}
		filled++
		next = &m.next
		if i = d.short(m, to, value); i < 0 {
			if i = d.long(m, to, value); d.misfit && o.rest >= 0 && i >= 0 {
				d.keep(span{from, i})
			}
		}
		if d.at(i) == ',' && d.at(i+1) == '"' {
			i++
		} else {
			i, more = d.comma(i)
		}
	}
	if i < 0 || d.at(i) != '}' {
		return -1
	}
	if o.rest >= 0 {
		d.appendRest(c.Child(o.rest))
		filled++
	}
	if filled < len(o.members) && !d.sparse {
		for k := range o.members {
			if child := c.Child(k); child.Rows() == rows {
				child.AppendNull()
			}
		}
	}
	return i + 1
}

// member reads the name of the member at i. It returns the member, nil if it has no column, and
// where the colon behind the name ends.
func (d *decoder) member(o *object, next *guesses, i int) (m *member, value int) {
	for _, m := range next {
		if end := i + len(m.label); end <= len(d.b) && string(d.b[i:end]) == m.label {
			return m, end
		}
	}
	name, end := d.string(i)
	if end < 0 {
		return nil, -1
	}
	if end = d.space(end); d.at(end) != ':' {
		return nil, -1
	}
	if m = o.names[string(name)]; m != nil {
		next[0], next[1] = m, next[0]
	}
	return m, end + 1
}

// string reads a string. It is valid until the next one is read.
func (d *decoder) string(i int) ([]byte, int) {
	end, plain := d.quote(i)
	if end < 0 {
		return nil, -1
	}
	if plain {
		return d.b[i+1 : end-1], end
	}
	d.buffer = d.unescape(d.buffer[:0], i, end)
	return d.buffer, end
}

// value decodes the value at i into c.
func (d *decoder) value(m *member, c *column.Column, i int) int {
	if end := d.short(m, c, i); end >= 0 {
		return end
	}
	return d.long(m, c, i)
}

// long decodes values of all kinds.
func (d *decoder) long(m *member, c *column.Column, i int) int {
	first := d.at(i)
	if m.loose && first == '"' {
		if end := d.marker(i); end >= 0 {
			c.AppendNull()
			return end
		}
	}
	switch {
	case first == 'n':
		c.AppendNull()
		return d.literal(i, "null")
	case m.how.EmptyIsNull && first == '"' && d.at(i+1) == '"':
		c.AppendNull()
		return i + 2
	case m.typ.Kind == column.JSON:
		end := d.skip(i)
		if end >= 0 {
			c.AppendBytes(d.b[i:end])
		}
		return end
	case m.typ.Kind == column.Struct && first == '{':
		if i = d.fields(m.object, c, i); i >= 0 {
			c.End()
		}
		return i
	case m.typ.Kind == column.List && first == '[', m.typ.Kind == column.Map && first == '{':
		return d.elements(m, c, i)
	case first == '"':
		s, end := d.string(i)
		if end < 0 || d.text(m, c, s) {
			return end
		}
	case first == '-' || first >= '0' && first <= '9':
		end, whole := d.number(i)
		if end < 0 || number(m, c, d.b[i:end], whole) {
			return end
		}
	case m.typ.Kind == column.Bool && first == 't':
		c.AppendBool(true)
		return d.literal(i, "true")
	case m.typ.Kind == column.Bool && first == 'f':
		c.AppendBool(false)
		return d.literal(i, "false")
	}
	return d.convert(m, c, i)
}

// convert handles a value that is not in the usual spelling of its column's type. If the column
// cannot hold it, a declared column rejects the record and any other is null.
func (d *decoder) convert(m *member, c *column.Column, i int) int {
	end := d.skip(i)
	if end >= 0 && (m.strict || d.byValue && keepsMeaning(m.typ.Kind, d.b[i:end]) || m.loose && d.spells(m.typ.Kind, i)) {
		cause := losesCharacter
		if !d.code(m, i) {
			cause = d.converter.Append(c, d.b[i:end], m.how)
		}
		if m.cuts && cause == tooFine {
			cause = d.appendShortened(c, d.b[i:end], m.how)
		}
		if cause == "" {
			return end
		}
		if m.strict && !d.lenient {
			d.fault = codec.Error{Reason: codec.Unfit, Path: m.path, Detail: "cannot convert to " + m.typ.Declared() + ": " + cause}
			return -1
		}
	}
	c.AppendNull()
	d.misfit = true
	return end
}

// key is the member for the keys of maps.
var key = member{typ: column.Type{Kind: column.Text}}

// elements decodes the array at i into a List, or the object at i into a Map.
func (d *decoder) elements(m *member, c *column.Column, i int) int {
	values, end := c.Child(0), byte(']')
	if m.typ.Kind == column.Map {
		values, end = c.Child(1), '}'
	}
	i = d.space(i + 1)
	for more := d.at(i) != end; more; {
		if d.places -= m.width; d.places < 0 {
			d.fault = codec.Error{Reason: codec.Unfit, Path: m.path, Detail: "too many elements for this number of nested columns"}
			return -1
		}
		if end == '}' {
			end := d.value(&key, c.Child(0), i)
			if end < 0 || d.b[i] != '"' {
				return -1
			}
			if end = d.space(end); d.at(end) != ':' {
				return -1
			}
			i = d.space(end + 1)
		}
		i, more = d.comma(d.value(m.item, values, i))
	}
	if i < 0 || d.at(i) != end {
		return -1
	}
	c.End()
	return i + 1
}
