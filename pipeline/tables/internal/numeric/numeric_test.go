package numeric

import (
	"math/big"
	"testing"
)

func exact(v Value) *big.Rat {
	r, _ := new(big.Rat).SetString(string(v.Append(nil)))
	return r
}

// FuzzArithmetic compares with math/big, above all where 64 bits overflow. The comparison with PostgreSQL
// in package sql covers the scales.
func FuzzArithmetic(f *testing.F) {
	edges := []string{"0", "-0.50", "1e-18", "9223372036854775807", "-9223372036854775808", "3037000500", "0.9999999999999999995", "-1e19", "99999999999999999999.999999999999999999"}
	for _, a := range edges {
		for _, b := range edges {
			f.Add(a, b)
		}
	}
	f.Fuzz(func(t *testing.T, first, second string) {
		a, errA := Parse(first)
		b, errB := Parse(second)
		if errA != nil || errB != nil {
			return
		}
		x, _ := new(big.Rat).SetString(first)
		y, _ := new(big.Rat).SetString(second)
		check := func(what string, want *big.Rat) func(Value, error) {
			return func(v Value, err error) {
				if err != nil && len(first)+len(second) < 100 && a.Scale()+b.Scale() < 100 && x.Num().BitLen()+y.Num().BitLen() < 1000 {
					t.Errorf("%s of %s and %s: %v", what, first, second, err)
				}
				rounded, _ := new(big.Rat).SetString(want.FloatString(v.Scale())) // halves away from zero
				if what != "quotient" && what != "rounding" {
					rounded = want
				}
				if err == nil && (exact(v).Cmp(rounded) != 0 || len(v.Append(nil)) > v.MaxLength()) {
					t.Errorf("%s of %s and %s is %s", what, first, second, v.Append(nil))
				}
			}
		}
		check("sum", new(big.Rat).Add(x, y))(Add(a, b))
		check("difference", new(big.Rat).Sub(x, y))(Sub(a, b))
		check("product", new(big.Rat).Mul(x, y))(Mul(a, b))
		check("rounding", x)(a.Round(int64(len(second)), Nearest))
		if y.Sign() != 0 {
			check("quotient", new(big.Rat).Quo(x, y))(Div(a, b))
		}
		if d, ok := a.Decimal(38, 18); ok {
			check("decimal", x)(FromDecimal(d, 18), nil)
		}
		if Compare(a, b) != x.Cmp(y) {
			t.Errorf("comparing %s and %s gives %d", first, second, Compare(a, b))
		}
	})
}
