package floats

import (
	"math"
	"math/big"
	"sync"
)

var (
	// These are sin(x) / x and cos(x), in -x².
	sinSeries = newSeries(14, func(n int) wide { return inverseFactorial(2*n + 1) })
	cosSeries = newSeries(14, func(n int) wide { return inverseFactorial(2 * n) })

	rightAngle = wide{0x1.921fb54442d18p+0, 0x1.1a62633145c07p-54}
)

// rightAngleRest is what π/2 has beyond rightAngle.
const rightAngleRest = -0x1.f1976b7ed8fbcp-110

// exactBits is enough to divide the largest float64 by π/2, and to keep 200 bits of the remainder.
const exactBits = 1280

// exactRightAngle is π/2 = 8 atan(1/5) - 2 atan(1/239), times 2^exactBits.
var exactRightAngle = sync.OnceValue(func() *big.Int {
	atan := func(factor, inverse int64) *big.Int {
		total, power := new(big.Int), new(big.Int).Lsh(big.NewInt(factor), exactBits)
		power.Quo(power, big.NewInt(inverse))
		for n := int64(1); power.Sign() != 0; n += 2 {
			total.Add(total, new(big.Int).Quo(power, big.NewInt(n)))
			power.Quo(power, big.NewInt(-inverse*inverse))
		}
		return total
	}
	return new(big.Int).Sub(atan(8, 5), atan(2, 239))
})

// reduce returns a finite angle as a number of right angles and a rest of at most half of one.
func reduce(x float64) (quarters int, rest wide) {
	if math.Abs(x) < 1<<30 {
		n := math.RoundToEven(x / rightAngle.hi)
		return int(n), of(x).sub(product(n, rightAngle.hi)).sub(product(n, rightAngle.lo)).sub(product(n, rightAngleRest))
	}
	unit := exactRightAngle()
	half := new(big.Int).Rsh(unit, 1)
	scaled, _ := new(big.Float).SetMantExp(big.NewFloat(x), exactBits).Int(nil)
	n, remainder := new(big.Int).DivMod(scaled.Add(scaled, half), unit, new(big.Int))
	exact := new(big.Float).SetInt(remainder.Sub(remainder, half))
	rest.hi, _ = exact.SetMantExp(exact, -exactBits).Float64()
	rest.lo, _ = exact.Sub(exact, big.NewFloat(rest.hi)).Float64()
	return int(n.Mod(n, big.NewInt(4)).Int64()), rest
}

func sine(quarters int, rest wide) wide {
	square := rest.mul(rest).neg()
	var y wide
	if quarters&1 == 0 {
		y = sinSeries.at(square).mul(rest)
	} else {
		y = cosSeries.at(square)
	}
	if quarters&2 != 0 {
		return y.neg()
	}
	return y
}

// tiny is so small that it equals its sine, its tangent and their inverses.
const tiny = 0x1p-60

// Sin returns the sine of a finite angle in radians.
func Sin(x float64) float64 {
	if math.Abs(x) < tiny {
		return x
	}
	return sine(reduce(x)).hi
}

// Cos returns the cosine of a finite angle in radians.
func Cos(x float64) float64 {
	quarters, rest := reduce(x)
	return sine(quarters+1, rest).hi
}

// Tan returns the tangent of a finite angle in radians.
func Tan(x float64) float64 {
	if math.Abs(x) < tiny {
		return x
	}
	quarters, rest := reduce(x)
	return sine(quarters, rest).div(sine(quarters+1, rest)).hi
}

// angle returns the direction of a point with y >= 0, whose larger coordinate is near 1.
func angle(y, x wide) wide {
	if x.hi < 0 {
		return rightAngle.add(rightAngle).sub(angle(y, x.neg()))
	} else if y.hi > x.hi {
		return rightAngle.sub(angle(x, y))
	}
	t := y.div(x)
	for range 2 { // halves the angle
		t = t.div(of(1).add(of(1).add(t.mul(t)).sqrt()))
	}
	return oddSeries.at(t.mul(t).neg()).mul(t).mul(of(4))
}

// Atan2 returns the direction of a point. Its special cases are those of math.Atan2.
func Atan2(y, x float64) float64 {
	switch {
	case x == 0 || y == 0 || !finite(x) || !finite(y):
		return math.Atan2(y, x) // these results are constants
	case x > 0 && math.Abs(y/x) < tiny:
		return y / x
	}
	_, twos := math.Frexp(max(math.Abs(x), math.Abs(y)))
	return math.Copysign(angle(of(math.Ldexp(math.Abs(y), -twos)), of(math.Ldexp(x, -twos))).hi, y)
}

// otherLeg returns the square root of 1 - x².
func otherLeg(x float64) wide { return sum(1, -x).mul(sum(1, x)).sqrt() }

// Asin returns the inverse sine of a number from -1 to 1.
func Asin(x float64) float64 {
	if math.Abs(x) < tiny {
		return x
	}
	return math.Copysign(angle(of(math.Abs(x)), otherLeg(x)).hi, x)
}

// Acos returns the inverse cosine of a number from -1 to 1.
func Acos(x float64) float64 { return angle(otherLeg(x), of(x)).hi }
