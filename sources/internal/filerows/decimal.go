package filerows

import (
	"errors"
	"math/big"
	"regexp"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
)

var (
	decimalText = regexp.MustCompile(`^[+-]?\d{0,80}\.?\d{0,80}([eE][+-]?\d{1,2})?$`)
	errDecimal  = errors.New("not a decimal of this precision and scale")
)

// AppendDecimal parses a number. Unlike Arrow's parser, it fails instead of rounding.
func AppendDecimal(b *array.Decimal128Builder, text string) error {
	if !decimalText.MatchString(text) {
		return errDecimal
	}
	t := b.Type().(*arrow.Decimal128Type)
	power := func(n int32) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }
	v, ok := new(big.Rat).SetString(text)
	if !ok || !v.Mul(v, new(big.Rat).SetInt(power(t.Scale))).IsInt() || v.Num().CmpAbs(power(t.Precision)) >= 0 {
		return errDecimal
	}
	b.Append(decimal128.FromBigInt(v.Num()))
	return nil
}
