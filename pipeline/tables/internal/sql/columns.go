package sql

import (
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Types of expressions. A Decimal without a precision is the result of a computation.
var (
	boolean     = column.Type{Kind: column.Bool}
	integer     = column.Type{Kind: column.Int32}
	bigint      = column.Type{Kind: column.Int64}
	double      = column.Type{Kind: column.Float64}
	anyNumeric  = column.Type{Kind: column.Decimal, Scale: varies}
	text        = column.Type{Kind: column.Text}
	bytea       = column.Type{Kind: column.Bytes}
	uuid        = column.Type{Kind: column.UUID}
	date        = column.Type{Kind: column.Date}
	clock       = column.Type{Kind: column.Time}
	timestamp   = column.Type{Kind: column.LocalTimestamp}
	timestamptz = column.Type{Kind: column.Timestamp}
	jsonText    = column.Type{Kind: column.JSON}
)

// These types exist only during evaluation, where their values are strings. No column has them.
var (
	interval = column.Type{Kind: firstTransient}
	inet     = column.Type{Kind: firstTransient + 1}
	cidr     = column.Type{Kind: firstTransient + 2}

	secretName = column.Type{Kind: firstTransient + 3} // the key itself is never a value
)

const firstTransient column.Kind = 128

// varies is the scale of a numeric whose values may have any number of fractional digits.
const varies = -1

func scaled(scale int) column.Type { return column.Type{Kind: column.Decimal, Scale: scale} }

func nested(t column.Type) bool { return t.Kind >= column.Struct && t.Kind < firstTransient }

// value makes a reference yield values. Lists, maps and structs have none.
func (c *compiler) value(e *expr) *expr {
	switch {
	case e.typ.Kind == secretName.Kind:
		syntax.Fail(e.pos, "a secret can only be the key of hmac: hmac(x, secret('NAME'), 'sha256')")
	case e.typ.Kind == column.List:
		syntax.Fail(e.pos, "a list cannot be used here; select one of its parts, search it with x = any (list), or convert it with to_json or array_to_string")
	case nested(e.typ):
		syntax.Fail(e.pos, "a %s cannot be used here; select one of its parts, or convert it with to_json", TypeName(e.typ))
	case !e.reference:
		return e
	case e.typ.Numeric:
		return apply1(c, anyNumeric, c.load(e, text), func(_ *frame, s string) (numeric.Value, error) { return numeric.Parse(s) })
	}
	return c.load(e, e.typ)
}

func (c *compiler) load(e *expr, t column.Type) *expr {
	out := new(vector)
	loaded := c.made(t, func(f *frame, rows []int32) *vector {
		loadColumn(out, e.eval(f, rows), f.n, rows)
		return out
	}, e)
	loaded.pos = e.pos
	return loaded
}

func loadColumn(out, ref *vector, n int, rows []int32) {
	switch c := ref.column; c.Type().Kind {
	case column.Bool:
		gather(out, ref, n, rows, func(i int32) int64 { return int64(c.Data()[i]) })
	case column.Int32, column.Date:
		gather(out, ref, n, rows, func(i int32) int64 { return int64(c.Int32s()[i]) })
	case column.Float32:
		gather(out, ref, n, rows, func(i int32) float64 { return float64(c.Float32s()[i]) })
	case column.Float64:
		gather(out, ref, n, rows, func(i int32) float64 { return c.Float64s()[i] })
	case column.Decimal:
		scale := c.Type().Scale
		gather(out, ref, n, rows, func(i int32) numeric.Value { return numeric.FromDecimal(c.Decimals()[i], scale) })
	case column.UUID:
		gather(out, ref, n, rows, func(i int32) string { return view(c.Value(int(i)).Bytes()) })
	case column.Text, column.Bytes, column.JSON:
		data, offsets := view(c.Data()), c.Offsets()
		gather(out, ref, n, rows, func(i int32) string { return data[offsets[i]:offsets[i+1]] })
	default:
		gather(out, ref, n, rows, func(i int32) int64 { return c.Int64s()[i] })
	}
}

func gather[T cell](out, ref *vector, n int, rows []int32, at func(int32) T) {
	dst, valid := fill[T](out, n), ref.column.Valid()
	for _, i := range rows {
		row := ref.rows[i]
		if out.null[i] = row < 0 || valid != nil && valid[row] == 0; !out.null[i] {
			dst[i] = at(row)
		}
	}
}

// valueAt returns what a reference points to in a row, or false if that is null.
func (v *vector) valueAt(i int32) (column.Value, bool) {
	value := v.column.Value(int(v.rows[i]))
	return value, v.rows[i] >= 0 && !value.Null()
}

// storedScale is the scale of a computed number whose own would leave too few digits before the point.
const storedScale = 18

// stored returns the type of the column for an expression's values.
func stored(t column.Type) column.Type {
	switch {
	case t.Kind == column.JSON:
		return jsonText
	case t.Kind != column.Decimal || t.Precision > 0:
		return t
	case t.Scale == varies:
		return column.Type{Kind: column.Text, Numeric: true}
	}
	return column.Type{Kind: column.Decimal, Precision: column.MaxPrecision, Scale: min(t.Scale, storedScale)}
}

// appendValues appends values that are known to fit the column.
func appendValues(to *column.Column, v *vector, rows []int32) {
	t := to.Type()
	var digits []byte
	for _, i := range rows {
		switch {
		case v.null[i]:
			to.AppendNull()
		case t.Numeric:
			digits = v.numbers[i].Append(digits[:0])
			to.AppendBytes(digits)
		case t.Kind == column.Text || t.Kind == column.Bytes || t.Kind == column.JSON:
			to.AppendBytes(bytesOf(v.texts[i]))
		case t.Kind == column.Decimal:
			d, _ := v.numbers[i].Decimal(t.Precision, t.Scale)
			to.AppendDecimal(d)
		case t.Kind == column.Float64:
			to.AppendFloat64(canonical(v.floats[i]))
		case t.Kind == column.Float32:
			to.AppendFloat32(float32(canonical(v.floats[i])))
		case t.Kind == column.Bool:
			to.AppendBool(v.ints[i] != 0)
		case t.Kind == column.Int32 || t.Kind == column.Date:
			to.AppendInt32(int32(v.ints[i]))
		case t.Kind == column.UUID:
			to.AppendUUID([16]byte(bytesOf(v.texts[i])))
		default:
			to.AppendInt64(v.ints[i])
		}
	}
}

// sizeOfValues returns an upper bound of what appendValues adds beyond the fixed size of a cell.
func sizeOfValues(t column.Type, v *vector, rows []int32) (bytes int64) {
	for _, i := range rows {
		switch {
		case v.null[i]:
		case t.Numeric:
			bytes += int64(v.numbers[i].MaxLength())
		case t.Kind == column.Text || t.Kind == column.Bytes || t.Kind == column.JSON:
			bytes += int64(len(v.texts[i]))
		default:
			return 0
		}
	}
	return bytes
}
