package floats

import (
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
)

// The expected values were computed with mpmath at 3,000 bits.
func TestResultsAreTheNearestFloats(t *testing.T) {
	f := func(call string, got, want float64) {
		t.Helper()
		if got != want {
			t.Errorf("%s is %v, want %v", call, got, want)
		}
	}
	f("Exp(1)", Exp(1), 2.718281828459045)
	f("Exp(-700.5)", Exp(-700.5), 5.980196118639791e-305)
	f("Exp(709.7)", Exp(709.7), 1.6549840276802644e+308)
	f("Exp(1e-09)", Exp(1e-09), 1.000000001)
	f("Ln(2)", Ln(2), 0.6931471805599453)
	f("Ln(0.9999999)", Ln(0.9999999), -1.0000000494736474e-07)
	f("Ln(5e-324)", Ln(5e-324), -744.4400719213812)
	f("Ln(1e+308)", Ln(1e+308), 709.1962086421661)
	f("Sin(1)", Sin(1), 0.8414709848078965)
	f("Sin(3.141592653589793)", Sin(3.141592653589793), 1.2246467991473532e-16)
	f("Sin(-1e+22)", Sin(-1e+22), 0.8522008497671888)
	f("Sin(1.7e+308)", Sin(1.7e+308), -0.5952560848632077)
	f("Cos(1.5707963267948966)", Cos(1.5707963267948966), 6.123233995736766e-17)
	f("Cos(-5)", Cos(-5), 0.28366218546322625)
	f("Cos(1073741824.5)", Cos(1073741824.5), 0.9863625014361829)
	f("Tan(1.5707963267948966)", Tan(1.5707963267948966), 1.633123935319537e+16)
	f("Tan(-2)", Tan(-2), 2.185039863261519)
	f("Tan(1e+100)", Tan(1e+100), -0.4116229628832498)
	f("Asin(0.5)", Asin(0.5), 0.5235987755982989)
	f("Asin(-0.9999999999)", Asin(-0.9999999999), -1.5707821846586878)
	f("Asin(1)", Asin(1), 1.5707963267948966)
	f("Acos(0.5)", Acos(0.5), 1.0471975511965979)
	f("Acos(0.9999999999)", Acos(0.9999999999), 1.4142136208911564e-05)
	f("Acos(-1)", Acos(-1), 3.141592653589793)
	f("Pow(1.05, 30)", Pow(1.05, 30), 4.321942375150668)
	f("Pow(2, 0.5)", Pow(2, 0.5), 1.4142135623730951)
	f("Pow(1.0000001, 1000000000.0)", Pow(1.0000001, 1000000000.0), 2.6881038582144647e+43)
	f("Pow(-3, -5)", Pow(-3, -5), -0.00411522633744856)
	f("Pow(7, 300)", Pow(7, 300), 3.38385702007491e+253)
	f("Log(10, 1000)", Log(10, 1000), 3.0)
	f("Log(2, 8)", Log(2, 8), 3.0)
	f("Log(10, 2)", Log(10, 2), 0.3010299956639812)
	f("Atan2(1, 1)", Atan2(1, 1), 0.7853981633974483)
	f("Atan2(-3, -4)", Atan2(-3, -4), -2.498091544796509)
	f("Atan2(1e-300, -1)", Atan2(1e-300, -1), 3.141592653589793)
	f("Atan2(1e+300, 1e-300)", Atan2(1e+300, 1e-300), 1.5707963267948966)
	f("Pow(10, 23)", Pow(10, 23), 1e23)
	f("Pow(2, 1e300)", Pow(2, 1e300), math.Inf(1))
	f("Exp(-Inf)", Exp(math.Inf(-1)), 0)
}

// `make arm64` runs this test on another processor. If it fails, plans have new results.
func TestResultsAreStable(t *testing.T) {
	dice, hash := rand.New(rand.NewPCG(1, 2)), sha256.New()
	random := func(twos int) float64 { return math.Ldexp(float64(dice.Int64()-1<<62), dice.IntN(2*twos)-twos-62) }
	for n := range 3000 {
		twos := []int{2, 10, 1000}[n%3]
		x, y := random(twos), random(twos)
		unit := math.Mod(x, 1)
		fmt.Fprintln(hash, Exp(x), Ln(math.Abs(x)), Log(math.Abs(y), math.Abs(x)), Pow(math.Abs(x), y), Pow(x, float64(n%140-70)), math.Sqrt(math.Abs(x)),
			Sin(x), Cos(x), Tan(x), Asin(unit), Acos(unit), Atan2(y, x))
	}
	if got, want := fmt.Sprintf("%.8x", hash.Sum(nil)), "9ccb8dae07723a6a"; got != want {
		t.Errorf("the digest of the results is %s, want %s", got, want)
	}
}
