package sql

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// An inferred number is a numeric(38,18) or a double, depending on the configuration and on the first
// value. This file makes queries treat the two alike, where PostgreSQL would not.

// ShowsScale reports whether the query or a rule may show the scale of a number: by converting it to
// text, in a quotient, or in an aggregate.
func (q *Query) ShowsScale() bool {
	return q.has(func(n *syntax.Node) bool { return makesText(n) || divides(n) || n.Kind == syntax.Aggregate })
}

// WithoutPadding returns a query that omits the trailing zeros of numeric(38,18) columns, and of what it
// computes from them, wherever it shows their scale.
func (q *Query) WithoutPadding() *Query {
	out := *q
	out.trims = true
	return &out
}

func makesText(n *syntax.Node) bool {
	return n.Kind == syntax.Cast && typeNames[n.Type.Name].Kind == column.Text ||
		n.Kind == syntax.Call && (n.Text == "||" || n.Text == "concat" || n.Text == "concat_ws" || n.Text == "array_to_string" || n.Text == "to_json" || jsonBuilders[n.Text].build != nil)
}

func divides(n *syntax.Node) bool { return n.Kind == syntax.Call && n.Text == "/" }

// setsScale reports whether the query chooses the scale of a node's result.
func setsScale(n *syntax.Node) bool {
	return n.Kind == syntax.Cast && len(n.Type.Args) > 0 || n.Kind == syntax.Call && (n.Text == "round" || n.Text == "trunc")
}

// isPadded reports whether the scale of e comes from an inferred column, and so says nothing about its values.
func isPadded(e *expr) bool {
	inferred := column.Number()
	return e.padded || e.reference && e.typ.Precision == inferred.Precision && e.typ.Scale == inferred.Scale
}

// unpadded is operation, and removes the padding if the query asks for that.
func (c *compiler) unpadded(n *syntax.Node, args []*expr) *expr {
	if !c.trims || !slices.ContainsFunc(args, isPadded) {
		return c.operation(n, args)
	}
	for i, a := range args {
		if makesText(n) && isPadded(a) {
			args[i] = c.trimmed(a)
		}
	}
	e := c.operation(n, args)
	if e.typ.Kind != column.Decimal || setsScale(n) {
		return e
	}
	if e.typ.Scale == varies { // such a number is stored as text
		e = c.trimmed(e)
	}
	out := *e
	out.padded = true
	return &out
}

func (c *compiler) trimmed(e *expr) *expr {
	out := apply1(c, anyNumeric, c.value(e), func(_ *frame, v numeric.Value) (numeric.Value, error) { return v.Trimmed(), nil })
	out.name = e.name
	return out
}

// narrowing is the cost of passing a number where an integer or a numeric is needed. It exceeds that of
// any implicit conversions, so it never changes which overload a call has without it.
const narrowing = 1000

// argumentCost is like distance, and also allows narrowing.
func argumentCost(from, to column.Kind) int {
	switch {
	case isFloat(from) && to == column.Decimal:
		return narrowing
	case (isFloat(from) || from == column.Decimal) && isInt(to):
		return narrowing + 1
	}
	return distance(from, to)
}

var errFraction = errors.New("the number has a fraction, but a whole number is needed; round it")

// argument is like coerce, and also narrows a number. One with a fraction is not an integer.
func (c *compiler) argument(e *expr, to column.Type) *expr {
	switch e = c.value(e); {
	case argumentCost(e.typ.Kind, to.Kind) < narrowing:
		return c.coerce(e, to)
	case to.Kind == column.Decimal:
		return c.convert(e, anyNumeric)
	case e.typ.Kind == column.Decimal:
		return c.convert(apply1(c, e.typ, e, func(_ *frame, v numeric.Value) (numeric.Value, error) {
			if v.Trimmed().Scale() > 0 {
				return v, errFraction
			}
			return v, nil
		}), to)
	}
	return c.convert(apply1(c, e.typ, e, func(_ *frame, x float64) (float64, error) {
		if x != math.Trunc(x) {
			return x, errFraction
		}
		return x, nil
	}), to)
}

// floatToDigits rounds a double as it is printed, so that 2.675 gives 2.68, as it does in a numeric.
func floatToDigits(how numeric.Rounding) overload {
	return fn2(double, bigint, double, func(_ *frame, x float64, digits int64) (float64, error) {
		if math.IsNaN(x) || infinite(x) {
			return x, nil
		}
		v, err := numeric.Parse(strconv.FormatFloat(x, 'g', -1, 64))
		if err == nil && digits < int64(v.Scale()) {
			v, err = v.Round(digits, how)
		}
		if err != nil {
			return 0, err
		}
		return v.Float()
	})
}

func modFloats(_ *frame, a, b float64) (float64, error) {
	if b == 0 {
		return 0, numeric.ErrDivision
	}
	return math.Mod(a, b) + 0, nil // adding 0 makes -0 positive
}
