package sidecar

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/result"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// convert appends value i of an array to a column, or returns why the row is rejected.
type convert func(i int) error

// cellSize is what a value is taken to need beside its bytes.
const cellSize = 8

// converter returns an error if the array's type does not fit the column's. place names the array.
func (a *answer) converter(to *column.Column, from arrow.Array, place string) (convert, error) {
	var c convert
	var err error
	switch values := from.(type) {
	case array.ExtensionArray:
		return a.converter(to, values.Storage(), place)
	case *array.Dictionary:
		entry, err := a.converter(to, values.Dictionary(), place)
		if err != nil {
			return nil, err
		}
		c = func(i int) error { return entry(values.GetValueIndex(i)) }
	case *array.Null:
	default:
		if c, err = a.typed(to, from, place); c == nil && err == nil {
			err = fmt.Errorf("%s has the Arrow type %v, but the function returns %s", place, from.DataType(), sql.TypeName(to.Type()))
		}
	}
	nullSize := cellSize * to.Type().Width()
	return func(i int) error {
		switch a.bytes += cellSize; {
		case a.bytes > maxAnswer:
			return sql.ErrTooLarge
		case c == nil || from.IsNull(i):
			a.bytes += nullSize
			to.AppendNull()
			return nil
		}
		return c(i)
	}, err
}

// typed returns nil if the types differ.
func (a *answer) typed(to *column.Column, from arrow.Array, place string) (convert, error) {
	t := to.Type()
	switch {
	case t.Kind == column.Struct:
		return a.fields(to, from, place)
	case t.Kind == column.List:
		return a.elements(to, from, place)
	case t.Kind == column.Float32 || t.Kind == column.Float64:
		if get := floats(from); get != nil {
			return func(i int) error { result.Float(to, get(i)); return nil }, nil
		}
	}
	if get := wholeNumbers(t.Kind, from); get != nil {
		return func(i int) error { return result.Int(to, get(i)) }, nil
	}
	if get := bytesOf(t, from); get != nil {
		return func(i int) error {
			b := get(i)
			a.bytes += min(len(b), sql.MaxValue)
			return result.Bytes(to, b)
		}, nil
	}
	return nil, nil
}

// fields matches fields by name, and ignores those that the function does not declare.
func (a *answer) fields(to *column.Column, from arrow.Array, place string) (convert, error) {
	values, ok := from.(*array.Struct)
	if !ok {
		return nil, nil
	}
	var all []convert
	for n, f := range to.Type().Fields {
		at, ok := values.DataType().(*arrow.StructType).FieldIdx(f.Name)
		if !ok {
			return nil, fmt.Errorf("%s has no field %s", place, f.Name)
		}
		c, err := a.converter(to.Child(n), values.Field(at), place+"."+f.Name)
		if all = append(all, c); err != nil {
			return nil, err
		}
	}
	return func(i int) error {
		for _, c := range all {
			if err := c(i); err != nil {
				return err
			}
		}
		to.End()
		return nil
	}, nil
}

func (a *answer) elements(to *column.Column, from arrow.Array, place string) (convert, error) {
	lists, ok := from.(array.ListLike)
	if !ok {
		return nil, nil
	}
	element, err := a.converter(to.Child(0), lists.ListValues(), place+"[]")
	return func(i int) error {
		for at, end := lists.ValueOffsets(i); at < end; at++ {
			if err := element(int(at)); err != nil {
				return err
			}
		}
		to.End()
		return nil
	}, err
}

// The remaining functions return nil unless the array has such values.

func widen[T int8 | int16 | int32 | int64 | uint8 | uint16 | uint32](from arrow.Array) func(int) int64 {
	values := from.(interface{ Value(int) T })
	return func(i int) int64 { return int64(values.Value(i)) }
}

func integers(from arrow.Array) func(int) int64 {
	if get := map[arrow.Type]func(arrow.Array) func(int) int64{arrow.INT8: widen[int8], arrow.INT16: widen[int16], arrow.INT32: widen[int32],
		arrow.INT64: widen[int64], arrow.UINT8: widen[uint8], arrow.UINT16: widen[uint16], arrow.UINT32: widen[uint32]}[from.DataType().ID()]; get != nil {
		return get(from)
	}
	return nil
}

func floats(from arrow.Array) func(int) float64 {
	switch values := from.(type) {
	case *array.Float32:
		return func(i int) float64 { return float64(values.Value(i)) }
	case *array.Float64:
		return values.Value
	}
	if get := integers(from); get != nil {
		return func(i int) float64 { return float64(get(i)) }
	}
	return nil
}

func wholeNumbers(kind column.Kind, from arrow.Array) func(int) int64 {
	var get func(int) int64
	var fits bool
	switch values := from.(type) {
	case *array.Boolean:
		fits, get = kind == column.Bool, func(i int) int64 {
			if values.Value(i) {
				return 1
			}
			return 0
		}
	case *array.Date32:
		fits, get = kind == column.Date, func(i int) int64 { return int64(values.Value(i)) }
	case *array.Time64:
		unit := values.DataType().(*arrow.Time64Type).Unit
		fits, get = kind == column.Time, func(i int) int64 { return micros(int64(values.Value(i)), unit) }
	case *array.Timestamp:
		t := values.DataType().(*arrow.TimestampType)
		fits = kind == column.Timestamp && t.TimeZone != "" || kind == column.LocalTimestamp && t.TimeZone == ""
		get = func(i int) int64 { return micros(int64(values.Value(i)), t.Unit) }
	default:
		fits, get = kind == column.Int32 || kind == column.Int64, integers(from)
	}
	if !fits {
		return nil
	}
	return get
}

// micros rounds down. An overflow yields a time that is out of range.
func micros(n int64, unit arrow.TimeUnit) int64 {
	if unit == arrow.Nanosecond {
		return time.Unix(0, n).UnixMicro()
	}
	if product, ok := numeric.Multiply(n, unit.Multiplier().Microseconds()); ok {
		return product
	}
	return math.MaxInt64
}

func bytesOf(t column.Type, from arrow.Array) func(int) []byte {
	switch {
	case t.Kind == column.Decimal || t.Numeric:
		return digits(from)
	case t.Kind == column.Text || t.Kind == column.JSON:
		return texts(from)
	}
	if values, ok := from.(interface{ Value(int) []byte }); ok && (t.Kind == column.Bytes || t.Kind == column.UUID) {
		return values.Value
	}
	return nil
}

func digits(from arrow.Array) func(int) []byte {
	if values, ok := from.(*array.Decimal128); ok {
		scale := int(values.DataType().(*arrow.Decimal128Type).Scale)
		if scale < 0 || scale > column.MaxPrecision {
			return nil
		}
		return func(i int) []byte {
			return column.Int128{Low: values.Value(i).LowBits(), High: values.Value(i).HighBits()}.Append(nil, scale)
		}
	}
	if get := integers(from); get != nil {
		return func(i int) []byte { return strconv.AppendInt(nil, get(i), 10) }
	}
	return texts(from)
}
