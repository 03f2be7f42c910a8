package scalar

import (
	"errors"
	"math"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/floats"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
)

var (
	errRoot      = errors.New("cannot take square root of a negative number")
	errLogarithm = errors.New("cannot take logarithm of zero or of a negative number")
	errPower     = errors.New("the power is undefined or complex")
	errDomain    = errors.New("input is out of range")
)

// Sqrt returns the square root.
func Sqrt(_ Memory, x float64) (float64, error) {
	if x < 0 {
		return 0, errRoot
	}
	return math.Sqrt(x), nil // which IEEE 754 defines exactly
}

// Ln returns the natural logarithm.
func Ln(_ Memory, x float64) (float64, error) {
	if x <= 0 {
		return 0, errLogarithm
	}
	return floats.Ln(x), nil
}

// Log returns the logarithm to a base.
func Log(_ Memory, base, x float64) (float64, error) {
	if x <= 0 || base <= 0 {
		return 0, errLogarithm
	} else if base == 1 {
		return 0, numeric.ErrDivision
	}
	return floats.Log(base, x), nil
}

// Power returns x to the power of y, which may be infinite.
func Power(x, y float64) (float64, error) {
	if x == 0 && y < 0 || x < 0 && y != math.Floor(y) && !math.IsNaN(y) {
		return 0, errPower
	}
	return floats.Pow(x, y), nil
}

// Within makes a function fail outside the range from -limit to limit.
func Within(limit float64, fn func(float64) float64) func(Memory, float64) (float64, error) {
	return func(_ Memory, x float64) (float64, error) {
		if math.IsNaN(x) {
			return x, nil
		} else if math.Abs(x) > limit {
			return 0, errDomain
		}
		return fn(x), nil
	}
}
