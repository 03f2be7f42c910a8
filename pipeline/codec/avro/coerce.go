package avro

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// coercion stores values in a column of another type, deciding for each value whether it fits.
type coercion struct {
	from column.Kind
	// declared holds the options of a declared column, which rejects a value that does not fit. If it
	// is nil, only lossless conversions apply and other values are misfits.
	declared *column.Conversion
}

const inexact = "the conversion would change the value"

func isNumber(t column.Type) bool {
	return t.Kind >= column.Int32 && t.Kind <= column.Decimal || t.Numeric
}

func isFloat(k column.Kind) bool { return k == column.Float32 || k == column.Float64 }

// natural returns the type of a new column for a scalar. Its kind is 0 for nested types.
func (s *schema) natural() column.Type {
	if s.semantic != nil {
		return s.semantic.typ
	}
	return s.scalar()
}

// coercible reports whether an undeclared column can hold some values of a type with their meaning
// intact. Numbers and times never mix, because the unit would be a guess.
func coercible(from, to column.Type) bool {
	switch {
	case from.Kind == 0 || to.Kind >= column.Struct:
		return false
	case to.Kind == column.Text && !to.Numeric, from.Kind == column.Text && !from.Numeric:
		return true
	case to.Kind == column.Bool && (from.Kind == column.Int32 || from.Kind == column.Int64):
		return true // MySQL's BOOLEAN is an integer, and Debezium sends it as either type
	case from.Kind == column.Date && to.Kind == column.LocalTimestamp, from.Kind == column.LocalTimestamp && to.Kind == column.Date:
		return true // a date is its midnight
	}
	return from.Kind == to.Kind || isNumber(from) && isNumber(to) || isBit(from.Kind, to)
}

// isBit reports whether a column stores a boolean as the number 0 or 1.
func isBit(from column.Kind, to column.Type) bool {
	return from == column.Bool && isNumber(to) && !to.Numeric
}

func compileCoercion(w *schema, t column.Type, path string, declared *column.Conversion) op {
	switch from := w.natural(); {
	case w.kind == "string" && t.Kind == column.Text && !t.Numeric && declared == nil:
		return op{code: opText, path: path, writer: w}
	case declared != nil || coercible(from, t) || w.origin == zonedTimestamp && t.Kind == column.LocalTimestamp:
		return op{code: opCoerce, path: path, writer: w, to: t.Kind, coercion: &coercion{from.Kind, declared}}
	}
	return op{code: opMisfit, path: path, writer: w}
}

func (d *decoder) coerce(o *op, c *column.Column, i int) int {
	from := len(d.out)
	d.shortened = false
	end := d.spell(o, o.writer, i)
	if end < 0 {
		return -1
	}
	cause := d.store(o, c, i, d.out[from:])
	d.out = d.out[:from]
	switch {
	case cause == "":
		if how := o.coercion.declared; d.shortened && (how == nil || how.Round == column.RoundNever) {
			c.MarkShortened()
		}
	case o.coercion.declared != nil:
		return d.refuse(o, codec.Unfit, "cannot convert to "+c.Type().Declared()+": "+cause)
	default:
		d.misfit = true
		c.AppendNull()
	}
	return end
}

// store appends the well-formed value at i, whose JSON is text, or returns why it does not fit.
func (d *decoder) store(o *op, c *column.Column, i int, text []byte) (cause string) {
	from, declared := o.coercion.from, o.coercion.declared
	switch {
	case declared != nil && declared.EmptyIsNull && string(text) == `""`:
		c.AppendNull()
		return ""
	case from == column.Bytes || o.to == column.Bytes:
		return d.storeBinary(o, c, i)
	case from == 0 && o.to == column.Text:
		c.AppendBytes(text)
		return ""
	case from == column.Float64 && o.to == column.Float32 && declared == nil:
		return narrow(c, d.float(from, i))
	case from == column.Timestamp && o.to == column.LocalTimestamp && declared == nil:
		text = bytes.Replace(text, []byte(`Z"`), []byte(`"`), 1) // any other offset would be lost, so it does not fit
	case isFloat(from) && text[0] != '"' && isNumber(c.Type()):
		d.digits = appendPositional(d.digits[:0], d.float(from, i), from)
		text = d.digits
	case isBit(from, c.Type()):
		d.digits = append(d.digits[:0], '0'+d.b[i])
		text = d.digits
	}
	if declared != nil {
		return d.converter.Append(c, text, *declared)
	}
	return d.storeExact(c, text)
}

func (d *decoder) storeBinary(o *op, c *column.Column, i int) (cause string) {
	if !o.writer.isBinary() && o.writer.kind != "string" {
		return "found Avro type " + o.writer.kind
	}
	switch v, _ := d.bytes(o.writer, i); {
	case o.to == column.Bytes, o.to == column.Text && utf8.Valid(v) && bytes.IndexByte(v, 0) < 0:
		c.AppendBytes(v)
	case o.to == column.UUID && len(v) == 16:
		c.AppendUUID([16]byte(v))
	default:
		return "found binary data"
	}
	return ""
}

// storeExact accepts only spellings that lose nothing: "007" is a code, not the number 7.
func (d *decoder) storeExact(c *column.Column, text []byte) (cause string) {
	bare := bytes.Trim(text, `"`)
	switch t := c.Type(); {
	case t.Kind == column.Bool && string(bare) != "true" && string(bare) != "false" && string(text) != "0" && string(text) != "1",
		isNumber(t) && (len(bytes.Trim(bare, "-.0123456789")) > 0 || !json.Valid(bare)):
		return inexact
	case isFloat(t.Kind):
		return storeFloat(c, bare, t.Kind)
	}
	return d.converter.Append(c, text, column.Conversion{})
}

// storeFloat appends a number if the float reads back as the same digits.
func storeFloat(c *column.Column, number []byte, kind column.Kind) (cause string) {
	if bytes.IndexByte(number, '.') >= 0 {
		number = bytes.TrimSuffix(bytes.TrimRight(number, "0"), []byte("."))
	}
	f, err := strconv.ParseFloat(string(number), 64)
	var buffer [32]byte
	switch {
	case err != nil || !bytes.Equal(appendPositional(buffer[:0], f, column.Float64), number):
		return inexact
	case kind == column.Float32: // sinks widen it to a double, which shows any rounding
		return narrow(c, f)
	default:
		c.AppendFloat64(f)
	}
	return ""
}

func narrow(c *column.Column, f float64) (cause string) {
	if float64(float32(f)) != f && !math.IsNaN(f) {
		return inexact
	}
	c.AppendFloat32(float32(f))
	return ""
}

func (d *decoder) float(kind column.Kind, i int) float64 {
	if kind == column.Float32 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(d.b[i:])))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(d.b[i:]))
}

func floatBits(kind column.Kind) int {
	if kind == column.Float32 {
		return 32
	}
	return 64
}

// appendPositional appends the shortest digits that identify a float, without an exponent. Whole
// numbers in the range of a long get all their digits, because they may be ids.
func appendPositional(dst []byte, f float64, kind column.Kind) []byte {
	if f == math.Trunc(f) && math.Abs(f) <= 1<<63 {
		return strconv.AppendFloat(dst, f, 'f', 0, 64)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, floatBits(kind))
}
