package recast

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// This file chooses the types that messages advise for `twgd columns retype`.

// Common returns a type that a retype accepts, and that holds all values of a column and of a writer's field. It returns
// the column's own type if there is none.
func Common(have, writer column.Type) column.Type {
	haveDigits, writerDigits := wholeDigits(have), wholeDigits(writer)
	scale := max(have.Scale, writer.Scale)
	precision := max(haveDigits, writerDigits) + scale
	either := func(k column.Kind) bool { return have.Kind == k || writer.Kind == k }
	switch {
	case have.Kind == column.Text && !have.Numeric && writer.Kind == column.Bytes:
		return column.Type{Kind: column.Bytes}
	case either(column.Bytes): // json would not tell text from base64
		return have
	case have.Kind >= column.JSON || writer.Kind >= column.JSON:
		return column.Type{Kind: column.JSON}
	case hasDate(have.Kind) && hasDate(writer.Kind) && (!either(column.Timestamp) || writer.Fallback != nil):
		return column.Type{Kind: column.LocalTimestamp} // only Debezium's instants fit it; its types have a fallback
	case have.Kind > column.Decimal || writer.Kind > column.Decimal:
	case either(column.Float32) || either(column.Float64):
		if precision <= doubleDigits {
			return column.Type{Kind: column.Float64}
		}
	case !either(column.Decimal):
		return column.Type{Kind: column.Int64}
	case precision <= column.MaxPrecision:
		return column.Type{Kind: column.Decimal, Precision: precision, Scale: scale}
	}
	return column.Type{Kind: column.Text}
}

// doubleDigits is the number of decimal digits that a double always preserves.
const doubleDigits = 15

var integerDigits = map[column.Kind]int{column.Bool: 1, column.Int32: 10, column.Int64: 19}

// wholeDigits returns how many digits an exact number has before its point, and 0 for other types.
func wholeDigits(t column.Type) int { return cmp.Or(integerDigits[t.Kind], t.Precision-t.Scale) }

func hasDate(k column.Kind) bool {
	return k == column.Date || k == column.Timestamp || k == column.LocalTimestamp
}

// Misfits describes the values that a column does not hold. The zero value has none.
type Misfits struct {
	Type       column.Type // holds them all
	Schemaless bool        // some were decoded without a schema
}

// With describes the values of both.
func (m Misfits) With(other Misfits) Misfits {
	return Misfits{widen(m.Type, other.Type), m.Schemaless || other.Schemaless}
}

// Holding returns the name of a type for the misfits and the values of their column, or "" if no other type holds both.
func (m Misfits) Holding(have column.Type) string {
	t := widen(have, m.Type)
	switch {
	case have.Takes(t):
		return ""
	case have.Kind == column.Bool && m.Schemaless && t.Kind <= column.Decimal: // only a schema's booleans fit a number
		t = column.Type{Kind: column.Text}
	case t.Kind == column.Decimal: // later values may be larger
		t.Precision = column.MaxPrecision
	}
	return t.Declared()
}

// widen is like Common, but returns have if that suffices, and ignores a zero type.
func widen(have, value column.Type) column.Type {
	switch {
	case have.Kind == 0:
		return value
	case value.Kind == 0 || have.Takes(value):
		return have
	}
	return Common(have, value)
}

var kindsOfValues = map[datum.Kind]column.Kind{
	datum.Bool: column.Bool, datum.Float32: column.Float32, datum.Float64: column.Float64, datum.Text: column.Text, datum.Bytes: column.Bytes,
	datum.UUID: column.UUID, datum.Date: column.Date, datum.Time: column.Time, datum.Timestamp: column.Timestamp,
	datum.LocalTimestamp: column.LocalTimestamp, datum.JSON: column.JSON, datum.List: column.JSON, datum.Object: column.JSON,
}

// TypeOf returns a type that holds a value. It is zero for null.
func TypeOf(v datum.Value) column.Type {
	if v.Kind != datum.Number {
		return column.Type{Kind: kindsOfValues[v.Kind]}
	}
	if _, err := strconv.ParseInt(v.Text, 10, 64); err == nil {
		return column.Type{Kind: column.Int64}
	}
	if strings.ContainsAny(v.Text, "eE") {
		return column.Type{Kind: column.Float64}
	}
	whole, fraction, _ := strings.Cut(strings.TrimPrefix(v.Text, "-"), ".")
	return column.Type{Kind: column.Decimal, Precision: len(whole) + len(fraction), Scale: len(fraction)}
}
