package protobuf

import (
	"bytes"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// convertValue stores one value in a column that is JSON, declared or of another type. c is nil if the
// field has no column.
func (d *decoder) convertValue(o *op, c *column.Column, it item) bool {
	text := o.kind == protoreflect.StringKind
	switch {
	case c == nil:
		return d.misfit(o, c)
	case !d.normal && !isNormal(o.field, it):
		return false
	case o.declared != nil && o.declared.EmptyIsNull && (text || o.kind == protoreflect.BytesKind) && it.v == 0:
		c.AppendNull()
		return true
	case c.Type().Kind != column.JSON && o.kind == protoreflect.BytesKind, text && c.Type().Kind == column.Bytes:
		return d.storeBinary(o, c, it.bytes())
	}
	d.shortened = false
	ok := d.writeValue(o.field, it) && d.store(o, c, scalarType(o.field))
	if ok && d.shortened && (o.declared == nil || o.declared.Round == column.RoundNever) {
		c.MarkShortened()
	}
	return ok
}

// isNormal reports whether a value is known to be valid and in normal form.
func isNormal(f *field, it item) bool {
	if m := f.message; m != nil && (m.special == timestamp || m.special == bigDecimal) {
		_, ok := readParts(m, it)
		return ok
	}
	return f.message == nil && (f.kind != protoreflect.StringKind || utf8.Valid(it.bytes()))
}

// convertWhole is convertValue for all entries of a repeated field.
func (d *decoder) convertWhole(o *op, c *column.Column, entries []byte) bool {
	if c == nil {
		return d.misfit(o, c)
	}
	return d.writeField(o.field, entries) && d.store(o, c, column.Type{})
}

func (d *decoder) storeBinary(o *op, c *column.Column, b []byte) bool {
	switch t := c.Type(); {
	case t.Kind == column.Bytes, t.Kind == column.Text && !t.Numeric && utf8.Valid(b) && bytes.IndexByte(b, 0) < 0:
		c.AppendBytes(b)
	case t.Kind == column.UUID && len(b) == 16:
		c.AppendUUID([16]byte(b))
	default:
		return d.reject(o, c, "found binary data")
	}
	return true
}

// store moves the JSON in d.out to a column. own is the natural type of the value, if it is a scalar.
func (d *decoder) store(o *op, c *column.Column, own column.Type) bool {
	text, t := d.out, c.Type()
	d.out, d.maxOut = d.out[:0], d.maxOut-len(text)
	switch {
	case string(text) == "null":
		c.AppendNull()
	case t.Kind == column.JSON, t.Kind == column.Text && o.declared != nil && own.Kind == 0:
		c.AppendBytes(text)
	case o.declared != nil:
		if cause := d.converter.Append(c, text, *o.declared); cause != "" {
			return d.reject(o, c, cause)
		}
	case own.Kind == 0 || !d.storeLossless(c, text):
		return d.misfit(o, c)
	}
	return true
}

// storeLossless appends a scalar if it reads back unchanged: "007" is a code, not the number 7.
func (d *decoder) storeLossless(c *column.Column, text []byte) bool {
	kind, row := c.Type().Kind, c.Rows()
	// Sinks widen a float to a double, which shows digits that the value never had.
	if kind == column.Float32 || kind == column.Bytes || d.converter.Append(c, text, column.Conversion{}) != "" {
		return false
	}
	if kind == column.Text {
		return true
	}
	if kind == column.Float64 {
		d.scratch = appendFloat(d.scratch[:0], c.Value(row).Float(), 64)
	} else {
		d.scratch = c.Value(row).AppendJSON(d.scratch[:0])
	}
	if bytes.Equal(significant(d.scratch), significant(text)) {
		return true
	}
	c.Truncate(row)
	return false
}

// significant removes the quotes of a JSON scalar, and the trailing zeros of a plain fraction.
func significant(text []byte) []byte {
	text = bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(`"`)), []byte(`"`))
	if bytes.IndexByte(text, '.') >= 0 && !bytes.ContainsAny(text, "eE") {
		text = bytes.TrimSuffix(bytes.TrimRight(text, "0"), []byte("."))
	}
	return text
}

// reject handles a value that its column cannot hold.
func (d *decoder) reject(o *op, c *column.Column, cause string) bool {
	if o.declared == nil {
		return d.misfit(o, c)
	}
	return d.unfit(o.path, "cannot convert to "+c.Type().Declared()+": "+cause)
}
