// Package sparksql evaluates the part of Spark SQL that is usual in the constraints, generated columns and defaults
// of Delta tables. It refuses whatever Spark could evaluate differently, except that the session's time zone is UTC.
//
// The dialect of derived tables is not used, since it differs in its literals, casts and names.
package sparksql

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// Column is a column that an expression reads.
type Column struct {
	ID      int
	Type    column.Type
	Default string // the expression for rows that lack the column; empty for null
}

// Resolve returns the column with a name, or why an expression cannot read it.
type Resolve func(name string) (Column, error)

// Condition compiles a constraint. A row for which it is null does not satisfy it.
func Condition(text string, resolve Resolve) (holds func(mapping.Row) bool, _ error) {
	e, err := parse(text, resolve)
	if err != nil {
		return nil, err
	}
	if e.kind != column.Bool {
		return nil, errors.New("it is not a condition")
	}
	return func(row mapping.Row) bool { return e.eval(row).isTrue() }, nil
}

// Generation compiles the expression of a generated column, which must be a date or an integer.
func Generation(text string, to column.Kind, resolve Resolve) (mapping.Generator, error) {
	e, err := parse(text, resolve)
	if err != nil {
		return nil, err
	}
	if !(e.kind == column.Date && to == column.Date || e.kind == column.Int32 && (to == column.Int32 || to == column.Int64)) {
		return nil, errors.New("only dates and their parts are supported, in columns of type date, integer or long")
	}
	return func(row mapping.Row) (int64, bool) { v := e.eval(row); return v.n, v.valid }, nil
}

// Default returns a literal as Iceberg spells the default of a column, or nil for NULL.
func Default(text string, t column.Type) (*string, error) {
	v, err := constantFor(text, t)
	if err != nil || !v.valid {
		return nil, err
	}
	switch t.Kind {
	case column.Bool:
		return new(strconv.FormatBool(v.isTrue())), nil
	case column.Int32, column.Int64, column.Decimal:
		digits, _ := v.rational().FloatPrec()
		if digits > int(t.Scale) {
			return nil, fmt.Errorf("it has more than %d decimal places", t.Scale)
		}
		return new(v.rational().FloatString(int(t.Scale))), nil
	case column.Float32, column.Float64:
		return new(strconv.FormatFloat(v.float, 'g', -1, 64)), nil
	case column.Date:
		return new(time.Unix(v.n*secondsPerDay, 0).UTC().Format(time.DateOnly)), nil
	case column.Timestamp:
		return new(time.UnixMicro(v.n).UTC().Format("2006-01-02T15:04:05.000000+00:00")), nil
	case column.LocalTimestamp:
		return new(time.UnixMicro(v.n).UTC().Format("2006-01-02T15:04:05.000000")), nil
	}
	return new(string(v.text)), nil
}

// constantFor returns the value that a literal has in a column.
func constantFor(text string, t column.Type) (value, error) {
	notLiteral := errors.New("only literals are supported")
	e, err := parse(text, func(string) (Column, error) { return Column{}, notLiteral })
	if err != nil || !e.literal {
		return value{}, notLiteral
	}
	if e, err = e.as(t.Kind); err != nil {
		return value{}, err
	}
	v := e.eval(nil)
	if t.Kind == column.Float32 {
		v.float = float64(float32(v.float))
	}
	return v, nil
}
