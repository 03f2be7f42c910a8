package sql

import (
	"errors"
	"math"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/floats"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/scalar"
)

// All integers are computed as bigint and all floats as double, so that a result does not depend on
// whether a topic's column has been widened yet.

var (
	errBigint    = errors.New("bigint out of range")
	errOverflow  = errors.New("value out of range: overflow")
	errUnderflow = errors.New("value out of range: underflow")
)

func mathFunctions() map[string][]overload {
	remainder := []overload{fn2(bigint, bigint, bigint, modInts), numeric2(numeric.Mod, widerScale), fn2(double, double, double, modFloats)}
	ceil := rounding(numeric.Ceil, math.Ceil)
	return map[string][]overload{
		"+": {fn2(bigint, bigint, bigint, addInts), numeric2(numeric.Add, widerScale), fn2(double, double, double, addFloats),
			with(first, bigint), with(first, anyNumeric), with(first, double)},
		"-": {fn2(bigint, bigint, bigint, subInts), numeric2(numeric.Sub, widerScale),
			fn2(double, double, double, func(f *frame, a, b float64) (float64, error) { return addFloats(f, a, -b) }),
			fn1(bigint, bigint, func(f *frame, a int64) (int64, error) { return subInts(f, 0, a) }), numeric1(numeric.Value.Neg),
			float1(func(a float64) float64 { return -a })},
		"*": {fn2(bigint, bigint, bigint, mulInts), numeric2(numeric.Mul, productScale), fn2(double, double, double, mulFloats)},
		"/": {fn2(bigint, bigint, bigint, divInts), numeric2(numeric.Div, func(int, int) int { return varies }), fn2(double, double, double, divFloats)},
		"%": remainder, "mod": remainder,
		"abs":   {fn1(bigint, bigint, absInt), numeric1(numeric.Value.Abs), float1(math.Abs)},
		"floor": rounding(numeric.Floor, math.Floor), "ceil": ceil, "ceiling": ceil,
		"round": append(rounding(numeric.Nearest, math.RoundToEven), toDigits(numeric.Nearest), floatToDigits(numeric.Nearest)),
		"trunc": append(rounding(numeric.Truncate, math.Trunc), toDigits(numeric.Truncate), floatToDigits(numeric.Truncate)),
	}
}

func first(_ *compiler, args []*expr) *expr { return args[0] }

func checked(n int64, ok bool) (int64, error) {
	if !ok {
		return 0, errBigint
	}
	return n, nil
}

func addInts(_ *frame, a, b int64) (int64, error) { return checked(numeric.Sum(a, b)) }
func subInts(_ *frame, a, b int64) (int64, error) { return checked(a-b, (a-b < a) == (b > 0)) }
func mulInts(_ *frame, a, b int64) (int64, error) { return checked(numeric.Multiply(a, b)) }
func absInt(_ *frame, a int64) (int64, error)     { return checked(max(a, -a), a != math.MinInt64) }

func divInts(_ *frame, a, b int64) (int64, error) {
	if b == 0 {
		return 0, numeric.ErrDivision
	}
	return checked(a/b, a != math.MinInt64 || b != -1)
}

func modInts(_ *frame, a, b int64) (int64, error) {
	if b == 0 {
		return 0, numeric.ErrDivision
	}
	return a % b, nil
}

func infinite(x float64) bool { return math.IsInf(x, 0) }

// canonical gives all NaNs the same bits, which differ between processors.
func canonical(x float64) float64 {
	if math.IsNaN(x) {
		return math.NaN()
	}
	return x
}

// inRange checks the result of an operation on a and b. zero says whether the result may be 0.
func inRange(result, a, b float64, zero bool) (float64, error) {
	switch {
	case infinite(result) && !infinite(a) && !infinite(b):
		return 0, errOverflow
	case result == 0 && !zero:
		return 0, errUnderflow
	}
	return result, nil
}

func addFloats(_ *frame, a, b float64) (float64, error) { return inRange(a+b, a, b, true) }

// mulFloats converts the product explicitly, which forbids the compiler to fuse it with a later addition.
func mulFloats(_ *frame, a, b float64) (float64, error) {
	return inRange(float64(a*b), a, b, a == 0 || b == 0)
}

func divFloats(_ *frame, a, b float64) (float64, error) {
	if b == 0 && !math.IsNaN(a) {
		return 0, numeric.ErrDivision
	}
	return inRange(a/b, a, 0, a == 0 || infinite(b))
}

func float1(fn func(float64) float64) overload {
	return fn1(double, double, func(_ *frame, a float64) (float64, error) { return fn(a), nil })
}

func numeric1(fn func(numeric.Value) numeric.Value) overload {
	return with(func(c *compiler, args []*expr) *expr {
		return apply1(c, scaled(args[0].typ.Scale), args[0], func(_ *frame, a numeric.Value) (numeric.Value, error) { return fn(a), nil })
	}, anyNumeric)
}

func numeric2(fn func(a, b numeric.Value) (numeric.Value, error), scale func(a, b int) int) overload {
	return with(func(c *compiler, args []*expr) *expr {
		return apply2(c, scaled(scale(args[0].typ.Scale, args[1].typ.Scale)), args[0], args[1],
			func(_ *frame, a, b numeric.Value) (numeric.Value, error) { return fn(a, b) })
	}, anyNumeric, anyNumeric)
}

func productScale(a, b int) int {
	if a == varies || b == varies {
		return varies
	}
	return a + b
}

// rounding returns a function that rounds to a whole number. As in PostgreSQL, an integer becomes a double.
func rounding(how numeric.Rounding, float func(float64) float64) []overload {
	return []overload{
		with(func(c *compiler, args []*expr) *expr { return c.convert(args[0], double) }, bigint),
		fn1(anyNumeric, scaled(0), func(_ *frame, a numeric.Value) (numeric.Value, error) { return a.Round(0, how) }),
		float1(float),
	}
}

func toDigits(how numeric.Rounding) overload {
	return with(func(c *compiler, args []*expr) *expr {
		t := anyNumeric
		if digits := args[1].constant; digits != nil {
			t = column.Type{Kind: column.Decimal, Scale: int(min(max(digits.ints[0], 0), numeric.MaxDigits))}
		}
		return apply2(c, t, args[0], args[1], func(_ *frame, a numeric.Value, digits int64) (numeric.Value, error) { return a.Round(digits, how) })
	}, anyNumeric, bigint)
}

// elementaryFunctions are roots, powers, logarithms and trigonometry, which are all computed as double, and
// the operators on bits.
func elementaryFunctions() map[string][]overload {
	unary := func(fn func(scalar.Memory, float64) (float64, error)) []overload {
		return []overload{scalar1(double, double, fn)}
	}
	within := func(limit float64, fn func(float64) float64) []overload { return unary(scalar.Within(limit, fn)) }
	bitwise := func(fn func(a, b int64) int64) []overload {
		return []overload{fn2(bigint, bigint, bigint, func(_ *frame, a, b int64) (int64, error) { return fn(a, b), nil })}
	}
	const radiansPerDegree = math.Pi / 180
	powers := []overload{fn2(double, double, double, power)}
	log10 := unary(func(m scalar.Memory, x float64) (float64, error) { return scalar.Log(m, 10, x) })
	return map[string][]overload{
		"sqrt": unary(scalar.Sqrt), "exp": {fn1(double, double, exponential)}, "ln": unary(scalar.Ln),
		"power": powers, "pow": powers, "^": powers,
		"log10": log10, "log": append(log10, scalar2(double, double, double, scalar.Log)),
		"sin": within(math.MaxFloat64, floats.Sin), "cos": within(math.MaxFloat64, floats.Cos), "tan": within(math.MaxFloat64, floats.Tan),
		"asin": within(1, floats.Asin), "acos": within(1, floats.Acos), "atan": {float1(func(x float64) float64 { return floats.Atan2(x, 1) })},
		"atan2":   {fn2(double, double, double, func(_ *frame, y, x float64) (float64, error) { return floats.Atan2(y, x), nil })},
		"radians": {fn1(double, double, func(f *frame, x float64) (float64, error) { return mulFloats(f, x, radiansPerDegree) })},
		"degrees": {fn1(double, double, func(f *frame, x float64) (float64, error) { return divFloats(f, x, radiansPerDegree) })},
		"pi":      {with(func(c *compiler, _ []*expr) *expr { return literal(c, double, math.Pi) })},
		"sign": {fn1(bigint, double, func(_ *frame, n int64) (float64, error) { return sign(float64(n)), nil }), float1(sign),
			fn1(anyNumeric, scaled(0), func(_ *frame, v numeric.Value) (numeric.Value, error) { return numeric.FromInt(int64(v.Sign())), nil })},
		"&": bitwise(func(a, b int64) int64 { return a & b }), "|": bitwise(func(a, b int64) int64 { return a | b }), "#": bitwise(func(a, b int64) int64 { return a ^ b }),
		"<<": bitwise(func(a, b int64) int64 { return a << (b & 63) }), ">>": bitwise(func(a, b int64) int64 { return a >> (b & 63) }),
	}
}

// sign is 0 for NaN, as in PostgreSQL.
func sign(x float64) float64 { return float64(fromBool(x > 0) - fromBool(x < 0)) }

func exponential(_ *frame, x float64) (float64, error) {
	return inRange(floats.Exp(x), x, 0, infinite(x))
}

func power(_ *frame, x, y float64) (float64, error) {
	result, err := scalar.Power(x, y)
	if err != nil {
		return 0, err
	}
	return inRange(result, x, y, x == 0 || infinite(x) || infinite(y))
}
