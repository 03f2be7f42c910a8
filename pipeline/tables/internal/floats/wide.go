// Package floats computes elementary functions with the same result on every processor. Package math does
// not: it has assembly for some processors, and the compiler fuses multiplications with additions on others.
//
// Only operations that IEEE 754 defines exactly are used, and every product is converted explicitly, which
// forbids fusing it. Intermediate values have about 100 bits, so a result is almost always the float64 nearest
// to the exact one. A change to any result needs a new plan version.
package floats

import "math"

// wide is the sum of two floats. lo is at most half of the last place of hi.
type wide struct{ hi, lo float64 }

func of(x float64) wide { return wide{hi: x} }

// sum is exact.
func sum(a, b float64) wide {
	s := a + b
	part := s - a
	return wide{s, (a - (s - part)) + (b - part)}
}

// product is exact.
func product(a, b float64) wide {
	p := float64(a * b)
	return wide{p, math.FMA(a, b, -p)}
}

func (a wide) neg() wide { return wide{-a.hi, -a.lo} }

func (a wide) add(b wide) wide {
	high, low := sum(a.hi, b.hi), sum(a.lo, b.lo)
	high = sum(high.hi, high.lo+low.hi)
	return sum(high.hi, high.lo+low.lo)
}

func (a wide) sub(b wide) wide { return a.add(b.neg()) }

func (a wide) mul(b wide) wide {
	p := product(a.hi, b.hi)
	return sum(p.hi, math.FMA(a.lo, b.hi, math.FMA(a.hi, b.lo, p.lo)))
}

func (a wide) div(b wide) wide {
	q := float64(a.hi / b.hi)
	return sum(q, float64(a.sub(b.mul(of(q))).hi/b.hi))
}

func (a wide) sqrt() wide {
	if a.hi == 0 {
		return a
	}
	root := math.Sqrt(a.hi)
	return sum(root, float64(a.sub(product(root, root)).hi/(root+root)))
}

// series is the coefficients of a polynomial, beginning with the constant.
type series []wide

func newSeries(terms int, coefficient func(n int) wide) (s series) {
	for n := range terms {
		s = append(s, coefficient(n))
	}
	return s
}

func (s series) at(x wide) (y wide) {
	for n := len(s) - 1; n >= 0; n-- {
		y = y.mul(x).add(s[n])
	}
	return y
}

func inverseFactorial(n int) wide {
	v := of(1)
	for ; n > 1; n-- {
		v = v.div(of(float64(n)))
	}
	return v
}
