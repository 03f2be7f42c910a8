package numeric

import (
	"encoding/binary"
	"math"
	"math/big"
	"math/bits"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Parse reads a number such as -12.50 or 1e3.
func Parse(s string) (Value, error) {
	exponent := 0
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.Atoi(s[i+1:]); err != nil {
			return Value{}, ErrSyntax
		}
		s = s[:i]
	}
	sign := ""
	if s != "" && (s[0] == '-' || s[0] == '+') {
		sign, s = s[:1], s[1:]
	}
	whole, fraction, _ := strings.Cut(s, ".")
	digits := whole + fraction
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return Value{}, ErrSyntax
	}
	if len(digits) > 2*MaxDigits || exponent > MaxDigits || exponent < -MaxDigits {
		return Value{}, ErrOverflow
	}
	point := int32(len(fraction) - exponent)
	if len(digits) < len(powers) && point >= 0 && point <= MaxDigits {
		n, err := strconv.ParseInt(sign+digits, 10, 64)
		return Scaled(n, int(point)), err
	}
	n, _ := new(big.Int).SetString(sign+digits, 10) // the syntax was checked
	if point < 0 {
		n, point = n.Mul(n, power(-point)), 0
	}
	return fromBig(n, point, point)
}

// Append appends v with all digits of its scale, and without an exponent.
func (v Value) Append(dst []byte) []byte {
	var buffer [24]byte
	digits := strconv.AppendUint(buffer[:0], magnitude(v.small), 10)
	if v.large != nil {
		digits = new(big.Int).Abs(v.large).Append(nil, 10)
	}
	if v.Sign() < 0 {
		dst = append(dst, '-')
	}
	whole := len(digits) - int(v.point)
	if whole <= 0 {
		dst = append(dst, '0')
	}
	dst = append(dst, digits[:max(whole, 0)]...)
	if v.scale == 0 {
		return dst
	}
	dst = appendZeros(append(dst, '.'), -whole)
	return appendZeros(append(dst, digits[max(whole, 0):]...), int(v.scale-v.point))
}

func appendZeros(dst []byte, n int) []byte {
	for range n {
		dst = append(dst, '0')
	}
	return dst
}

// Float returns the nearest float64.
func (v Value) Float() (float64, error) {
	if v.large == nil && magnitude(v.small) < 1<<53 && int(v.point) < len(powers) { // both operands are exact
		return float64(v.small) / float64(powers[v.point]), nil
	}
	f, err := strconv.ParseFloat(string(v.Append(nil)), 64)
	if err != nil || f == 0 && v.Sign() != 0 {
		return 0, ErrOverflow
	}
	return f, nil
}

// FromFloat returns the first 15 significant digits of f, as PostgreSQL does.
func FromFloat(f float64) (Value, error) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return Value{}, ErrOverflow
	}
	return Parse(strconv.FormatFloat(f, 'g', 15, 64))
}

// Int returns the nearest integer, or false if it does not fit.
func (v Value) Int() (int64, bool) {
	v, err := v.Round(0, Nearest)
	return v.small, err == nil && v.large == nil
}

// FromDecimal returns the value of a decimal column.
func FromDecimal(d column.Int128, scale int) Value {
	v := Scaled(int64(d.Low), scale)
	if d.High == v.small>>63 {
		return v
	}
	m, sign := d, int64(1)
	if d.High < 0 {
		m, sign = d.Neg(), -1
	}
	for zeros := min(scale, len(powers)-1); zeros > 0 && uint64(m.High) < uint64(powers[zeros]); zeros -= 4 { // wide scales are mostly zeros
		if q, rest := bits.Div64(uint64(m.High), m.Low, uint64(powers[zeros])); rest == 0 && q <= math.MaxInt64 {
			v.small, v.point = sign*int64(q), int32(scale-zeros)
			return v
		}
	}
	v.small, v.large = 0, new(big.Int).SetBytes(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(m.High)), m.Low))
	if sign < 0 {
		v.large.Neg(v.large)
	}
	return v
}

// Decimal returns v for a decimal column, or false if that cannot hold it exactly.
func (v Value) Decimal(precision, scale int) (d column.Int128, ok bool) {
	if int(v.point) > scale {
		rounded, err := v.Round(int64(scale), Truncate)
		if err != nil || Compare(rounded, v) != 0 {
			return d, false
		}
		v = rounded
	}
	if shift := scale - int(v.point); v.large == nil && shift < len(powers) {
		high, low := bits.Mul64(magnitude(v.small), uint64(powers[shift]))
		d = column.Int128{Low: low, High: int64(high)}
	} else if n := v.bigAt(int32(scale)); n.BitLen() < 128 {
		var b [16]byte
		n.FillBytes(b[:])
		d = column.Int128{Low: binary.BigEndian.Uint64(b[8:]), High: int64(binary.BigEndian.Uint64(b[:]))}
	} else {
		return d, false
	}
	if v.Sign() < 0 {
		d = d.Neg()
	}
	return d, d.Fits(precision)
}

// MaxLength returns an upper bound of the bytes that Append adds.
func (v Value) MaxLength() int {
	if v.large != nil {
		return v.large.BitLen()/3 + int(v.scale) + 4
	}
	return 22 + int(v.scale)
}

// Allocated returns the bytes that v refers to.
func (v Value) Allocated() int64 {
	if v.large == nil {
		return 0
	}
	return 64 + int64(v.large.BitLen()/8)
}
