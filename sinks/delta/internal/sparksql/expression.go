package sparksql

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// value is null unless it is valid. Its expression's kind says which field has it.
type value struct {
	valid bool
	n     int64    // a boolean, an integer, days or microseconds
	exact *big.Rat // a decimal; nil if n has it
	float float64
	text  []byte
}

func truth(b bool) value {
	if b {
		return value{valid: true, n: 1}
	}
	return value{valid: true}
}

func (v value) isTrue() bool  { return v.valid && v.n != 0 }
func (v value) isFalse() bool { return v.valid && v.n == 0 }

func decimal(unscaled *big.Int, scale int) value {
	return value{valid: true, exact: new(big.Rat).SetFrac(unscaled, decimal128.GetScaleMultiplier(scale).BigInt())}
}

func (v value) rational() *big.Rat {
	if v.exact != nil {
		return v.exact
	}
	return big.NewRat(v.n, 1)
}

// expression is safe for concurrent use. The kind of NULL is 0.
type expression struct {
	kind    column.Kind
	literal bool
	eval    func(mapping.Row) value
}

var null = literal(0, value{})

func literal(kind column.Kind, v value) expression {
	return expression{kind, true, func(mapping.Row) value { return v }}
}

func condition(eval func(mapping.Row) value) expression {
	return expression{kind: column.Bool, eval: eval}
}

func isExact(k column.Kind) bool {
	return k == column.Int32 || k == column.Int64 || k == column.Decimal
}
func isFloat(k column.Kind) bool { return k == column.Float32 || k == column.Float64 }

var timeKinds = []column.Kind{column.Date, column.Timestamp, column.LocalTimestamp}

// read returns the expression for a column.
func read(c Column) (_ expression, err error) {
	var absent value
	if c.Default != "" {
		if absent, err = constantFor(c.Default, c.Type); err != nil {
			return null, fmt.Errorf("it reads a column with a default, of which %w", err)
		}
	}
	return expression{kind: c.Type.Kind, eval: func(row mapping.Row) value {
		if v, present := row(c.ID); present {
			return valueOf(v)
		}
		return absent
	}}, nil
}

// valueOf returns a decoded value as its column stores it.
func valueOf(v column.Value) value {
	if v.Null() {
		return value{}
	}
	switch t := v.Type(); t.Kind {
	case column.Bool:
		return truth(v.Bool())
	case column.Int32, column.Int64, column.Time, column.Date, column.Timestamp, column.LocalTimestamp:
		return value{valid: true, n: v.Int()}
	case column.Decimal:
		return decimal(decimal128.New(v.Decimal().High, v.Decimal().Low).BigInt(), int(t.Scale))
	case column.Float32, column.Float64:
		return value{valid: true, float: v.Float()}
	}
	return value{valid: true, text: mapping.TextOf(v)}
}

var errTypes = errors.New("it combines types that twgd does not convert")

// as converts a literal to a kind. Any other expression must have a kind that compares with it.
func (e expression) as(kind column.Kind) (expression, error) {
	switch {
	case e.kind == kind, e.kind == 0 && e.literal, isExact(e.kind) && isExact(kind), isFloat(e.kind) && isFloat(kind):
		return e, nil
	case e.literal && isExact(e.kind) && isFloat(kind):
		f, _ := e.eval(nil).rational().Float64()
		return literal(kind, value{valid: true, float: f}), nil
	case e.literal && e.kind == column.Text && slices.Contains(timeKinds, kind):
		v, err := timeValue(string(e.eval(nil).text), kind)
		return literal(kind, v), err
	}
	return null, errTypes
}

const secondsPerDay = 24 * 60 * 60

func timeValue(text string, kind column.Kind) (value, error) {
	at, ok := txlog.ParseTime(text)
	_, offset := at.Zone()
	switch {
	case !ok, kind == column.Date && len(text) != len(time.DateOnly), kind == column.LocalTimestamp && offset != 0:
		return value{}, unsupported(text)
	case kind == column.Date:
		return value{valid: true, n: at.Unix() / secondsPerDay}, nil
	}
	return value{valid: true, n: at.UnixMicro()}, nil
}

// orders has the results of a comparison for which each operator is true.
var orders = map[string][]int{"=": {0}, "==": {0}, "<=>": {0}, "<>": {-1, 1}, "!=": {-1, 1}, "<": {-1}, "<=": {-1, 0}, ">": {1}, ">=": {0, 1}}

func compare(operator string, a, b expression) (_ expression, err error) {
	if a.literal && !b.literal {
		a, err = a.as(b.kind)
	} else {
		b, err = b.as(a.kind)
	}
	order, accepted := orderOf(a.kind), orders[operator]
	if err != nil || order == nil || isRounded(a) || isRounded(b) {
		return null, cmp.Or(err, errTypes)
	}
	return condition(func(row mapping.Row) value {
		switch x, y := a.eval(row), b.eval(row); {
		case x.valid && y.valid:
			return truth(slices.Contains(accepted, order(x, y)))
		case operator == "<=>":
			return truth(x.valid == y.valid)
		}
		return value{}
	}), nil
}

// isRounded reports whether a float cannot hold a literal. Spark's settings decide in which precision it is compared.
func isRounded(e expression) bool {
	return e.literal && e.kind == column.Float32 && float64(float32(e.eval(nil).float)) != e.eval(nil).float
}

// orderOf returns nil for a kind that cannot be compared.
func orderOf(kind column.Kind) func(a, b value) int {
	switch {
	case kind == column.Text:
		return func(a, b value) int { return bytes.Compare(a.text, b.text) }
	case isFloat(kind):
		return func(a, b value) int {
			if math.IsNaN(a.float) || math.IsNaN(b.float) { // Spark sorts it last, and Go first
				a, b = b, a
			}
			return cmp.Compare(a.float, b.float)
		}
	case isExact(kind), kind == column.Bool, slices.Contains(timeKinds, kind):
		return func(a, b value) int {
			if a.exact == nil && b.exact == nil {
				return cmp.Compare(a.n, b.n)
			}
			return a.rational().Cmp(b.rational())
		}
	}
	return nil
}

func isNull(e expression) expression {
	return condition(func(row mapping.Row) value { return truth(!e.eval(row).valid) })
}

func not(e expression) (expression, error) {
	if e.kind != column.Bool {
		return null, errTypes
	}
	return condition(func(row mapping.Row) value {
		v := e.eval(row)
		return value{valid: v.valid, n: 1 - v.n}
	}), nil
}

func and(a, b expression) (expression, error) { return connect(a, b, value.isFalse) }
func or(a, b expression) (expression, error)  { return connect(a, b, value.isTrue) }

// connect returns a condition that has the value of an operand which decides it, and is otherwise null if one is.
func connect(a, b expression, decides func(value) bool) (expression, error) {
	if a.kind != column.Bool || b.kind != column.Bool {
		return null, errTypes
	}
	return condition(func(row mapping.Row) value {
		x := a.eval(row)
		if decides(x) {
			return x
		}
		if y := b.eval(row); decides(y) || x.valid {
			return y
		}
		return x
	}), nil
}

// function has one argument, and is null if that is.
type function struct {
	takes  []column.Kind
	result column.Kind
	eval   func(value, column.Kind) int64
}

func calendar(result column.Kind, part func(time.Time) int) function {
	return function{timeKinds, result, func(v value, kind column.Kind) int64 {
		if kind == column.Date {
			return int64(part(time.Unix(v.n*secondsPerDay, 0).UTC()))
		}
		return int64(part(time.UnixMicro(v.n).UTC()))
	}}
}

var toDate = calendar(column.Date, func(t time.Time) int { return int(t.Truncate(24*time.Hour).Unix() / secondsPerDay) })

var functions = map[string]function{
	"date": toDate, "to_date": toDate,
	"year":       calendar(column.Int32, time.Time.Year),
	"month":      calendar(column.Int32, func(t time.Time) int { return int(t.Month()) }),
	"day":        calendar(column.Int32, time.Time.Day),
	"dayofmonth": calendar(column.Int32, time.Time.Day),
	"hour":       calendar(column.Int32, time.Time.Hour),
	"length":     {[]column.Kind{column.Text}, column.Int32, func(v value, _ column.Kind) int64 { return int64(utf8.RuneCount(v.text)) }},
}

func call(name string, argument expression) (expression, error) {
	f := functions[name]
	if !slices.Contains(f.takes, argument.kind) {
		return null, fmt.Errorf("%s is not supported for the type of its argument", name)
	}
	return expression{kind: f.result, eval: func(row mapping.Row) value {
		v := argument.eval(row)
		if !v.valid {
			return v
		}
		return value{valid: true, n: f.eval(v, argument.kind)}
	}}, nil
}
