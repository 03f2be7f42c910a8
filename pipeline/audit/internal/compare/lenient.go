package compare

import (
	"math/big"
	"regexp"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// allowLenient adds the forms that decode.value.lenient gives a scalar. t is zero unless its column is declared.
func (f *field) allowLenient(t column.Type) {
	switch {
	case f.Kind != datum.Text && f.Kind != datum.Number, t.Kind == column.Text, t.Kind == column.Bytes, t.Kind == column.JSON:
	case f.Text == "":
		f.Or, f.optional = &datum.Value{Or: f.Or}, true
	case t.Kind == 0 || t.Kind == column.Int64 || t.Kind == column.Decimal:
		for _, text := range withoutNoise(strings.TrimSpace(f.Text)) {
			f.Or = &datum.Value{Kind: datum.Number, Text: text, Or: f.Or}
		}
	}
}

// gainedKinds are the types of a gained member that may respell its values.
var gainedKinds = []column.Kind{column.Bool, column.Int64, column.Float64, column.Date}

// gained returns an undeclared member of a struct with the forms that it has if the struct has gained it.
func gained(v datum.Value, loose bool) datum.Value {
	if v.Nested() || v.Kind == datum.Null {
		return v
	}
	f := field{Value: v}
	for _, kind := range gainedKinds {
		f.allow(column.Type{Kind: kind}, column.Conversion{})
	}
	f.allow(column.Type{Kind: column.Timestamp}, column.Conversion{Round: column.RoundDown})
	f.allow(column.Type{Kind: column.LocalTimestamp}, column.Conversion{Round: column.RoundDown})
	if loose {
		f.allowLoose()
	}
	f.allowLenient(column.Type{})
	return f.Value
}

var decimalNumber = regexp.MustCompile(`^[-+]?(\d*)\.?(\d*)(?:[eE][-+]?\d{1,3})?$`)

// withoutNoise returns what a number of 12 to 17 digits becomes at each scale at which rounding changes it by
// at most a ten-thousandth of the last place.
func withoutNoise(text string) (rounded []string) {
	const fewest, most = 12, 17
	if len(text) < fewest || !strings.Contains(text, "0000") && !strings.Contains(text, "9999") && !strings.Contains(text, "e-") && !strings.Contains(text, "E-") {
		return nil
	}
	m := decimalNumber.FindStringSubmatch(text)
	if m == nil {
		return nil
	}
	exact, ok := new(big.Rat).SetString(text)
	if n := len(strings.Trim(m[1]+m[2], "0")); !ok || n < fewest || n > most {
		return nil
	}
	tolerance := big.NewRat(1, 10_000)
	for scale := 0; scale <= column.MaxPrecision; scale++ {
		near, _ := new(big.Rat).SetString(exact.FloatString(scale))
		change := new(big.Rat).Sub(near, exact)
		if change.Sign() == 0 {
			break
		} else if change.Abs(change).Cmp(tolerance) <= 0 {
			rounded = append(rounded, near.FloatString(scale))
		}
		tolerance.Mul(tolerance, big.NewRat(1, 10))
	}
	return rounded
}
