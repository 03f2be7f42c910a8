package floats

import "math"

var (
	expSeries = newSeries(22, inverseFactorial)
	// oddSeries is atanh(x) / x in x², and atan(x) / x in -x².
	oddSeries = newSeries(20, func(n int) wide { return of(1).div(of(float64(2*n + 1))) })

	ln2 = wide{0x1.62e42fefa39efp-1, 0x1.abc9e3b39803fp-56}
)

// beyondRange is an exponent of e whose power is not a finite float64, and whose inverse is 0.
const beyondRange = 1000

// Exp returns e to the power of x.
func Exp(x float64) float64 { return exp(of(x)) }

func exp(x wide) float64 {
	switch {
	case math.IsNaN(x.hi):
		return x.hi
	case x.hi > beyondRange:
		return math.Inf(1)
	case x.hi < -beyondRange:
		return 0
	}
	twos := math.RoundToEven(x.hi / ln2.hi)
	return math.Ldexp(expSeries.at(x.sub(ln2.mul(of(twos)))).hi, int(twos))
}

// log returns the natural logarithm of a positive, finite number.
func log(x float64) wide {
	fraction, twos := math.Frexp(x)
	if fraction < math.Sqrt2/2 {
		fraction, twos = fraction+fraction, twos-1
	}
	s := of(fraction - 1).div(sum(fraction, 1))
	return oddSeries.at(s.mul(s)).mul(s.add(s)).add(ln2.mul(of(float64(twos))))
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

// Ln returns the natural logarithm of a number that is positive or NaN.
func Ln(x float64) float64 {
	if !finite(x) {
		return x
	}
	return log(x).hi
}

// Log returns the logarithm of x to a base. Both are positive or NaN, and the base is not 1.
func Log(base, x float64) float64 {
	if !finite(base) || !finite(x) {
		return Ln(x) / Ln(base)
	}
	return log(x).div(log(base)).hi + 0 // adding 0 makes -0 positive
}

// Pow returns x to the power of y. Its special cases are those of math.Pow.
func Pow(x, y float64) float64 {
	whole := y == math.Trunc(y)
	switch {
	case x == 0 || y == 0 || x == 1 || !finite(x) || !finite(y) || x < 0 && !whole:
		return math.Pow(x, y) // these results are exact
	case x < 0 && math.Mod(y, 2) != 0:
		return -Pow(-x, y)
	case x < 0:
		return Pow(-x, y)
	case whole && math.Abs(y) <= 64:
		return wholePower(x, int(y))
	}
	ln := log(x)
	if rough := float64(ln.hi * y); math.Abs(rough) > beyondRange { // the exact product might overflow
		return Exp(rough)
	}
	return exp(ln.mul(of(y)))
}

// wholePower multiplies, which is exact for a result that is halfway between two floats, such as 10^23.
func wholePower(x float64, n int) float64 {
	fraction, twos := math.Frexp(x)
	power, square := of(1), of(fraction)
	for bits := max(n, -n); bits > 0; bits, square = bits>>1, square.mul(square) {
		if bits&1 != 0 {
			power = power.mul(square)
		}
	}
	if n < 0 {
		power = of(1).div(power)
	}
	return math.Ldexp(power.hi, n*twos)
}
