package postgres

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/pgtext"
)

// numeral is the number digits × 10^exponent. digits has no leading zeros, and is empty for 0.
type numeral struct {
	negative bool
	digits   []byte
	exponent int
}

// The limits of numeric, and the values of its sign field.
const (
	maxWholeDigits  = 131072
	maxScale        = 16383
	numericNegative = 0x4000
	numericNaN      = 0xc000
)

// parseNumeral parses a number in JSON syntax, and stores its digits in buffer.
func parseNumeral(buffer, s []byte) (numeral, mismatch) {
	n := numeral{digits: buffer[:0]}
	if !pgtext.IsNumber(s) {
		return n, badSyntax
	}
	fraction := 0
	for i, c := range s {
		switch c {
		case '-':
			n.negative = true
		case '.':
			fraction = 1
		case 'e', 'E':
			e, err := strconv.ParseInt(string(s[i+1:]), 10, 24)
			if err != nil {
				return n, outOfRange
			}
			n.exponent += int(e)
			return n, exact
		default:
			n.exponent -= fraction
			if c != '0' || len(n.digits) > 0 {
				n.digits = append(n.digits, c)
			}
		}
	}
	return n, exact
}

func numeralOf(buffer []byte, v column.Int128, scale int) numeral {
	digits := v.Append(buffer[:0], 0)
	if digits[0] == '-' || digits[0] == '0' {
		digits = digits[1:]
	}
	return numeral{v.High < 0, digits, -scale}
}

// trimmed returns n without trailing zeros.
func (n numeral) trimmed() numeral {
	digits := bytes.TrimRight(n.digits, "0")
	if len(digits) == 0 {
		return numeral{}
	}
	return numeral{n.negative, digits, n.exponent + len(n.digits) - len(digits)}
}

// within checks n against numeric(precision, scale).
func (n numeral) within(precision, scale int) mismatch {
	switch n = n.trimmed(); {
	case len(n.digits) == 0:
	case len(n.digits)+n.exponent > precision-scale:
		return outOfRange
	case -n.exponent > scale:
		return wouldRound
	}
	return exact
}

// integer returns n × 10^scale.
func (n numeral) integer(scale int) (int64, mismatch) {
	if m := n.within(19, scale); m != exact {
		return 0, m
	}
	n = n.trimmed()
	var v uint64
	for _, d := range n.digits {
		v = v*10 + uint64(d-'0')
	}
	for range n.exponent + scale {
		v *= 10
	}
	switch {
	case n.negative && v <= 1<<63:
		return -int64(v), exact
	case v > math.MaxInt64:
		return 0, outOfRange
	}
	return int64(v), exact
}

// append encodes n as numeric: the number of base-10,000 digits, the weight of the first, the sign, the
// display scale, and the digits.
func (n numeral) append(b []byte) []byte {
	place := len(n.digits) + n.exponent - 1 // the power of ten of the next digit
	weight, count, sign := 0, 0, 0
	if len(n.digits) > 0 {
		weight, count = place>>2, place>>2-n.exponent>>2+1
	}
	if n.negative {
		sign = numericNegative
	}
	b = binary.BigEndian.AppendUint32(b, uint32(8+2*count))
	for _, h := range [...]int{count, weight, sign, max(0, -n.exponent)} {
		b = binary.BigEndian.AppendUint16(b, uint16(h))
	}
	var group uint16
	for _, d := range n.digits {
		group += uint16(d-'0') * [...]uint16{1, 10, 100, 1000}[place&3]
		if place&3 == 0 || place == n.exponent {
			b, group = binary.BigEndian.AppendUint16(b, group), 0
		}
		place--
	}
	return b
}

// unscaled returns an integer or a Decimal as n × 10^-scale. An inferred number loses the trailing
// zeros that its type added.
func unscaled(v column.Value) (n column.Int128, scale int) {
	switch t, inferred := v.Type(), column.Number(); {
	case t.Kind != column.Decimal:
		return column.Int128From(v.Int()), 0
	case t.Scale == inferred.Scale && t.Precision == inferred.Precision:
		return trimScale(v.Decimal(), t.Scale)
	default:
		return v.Decimal(), t.Scale
	}
}

var scaleSteps = [...]struct {
	digits  int
	divisor uint64
}{{18, 1e18}, {16, 1e16}, {8, 1e8}, {4, 1e4}, {2, 1e2}, {1, 1e1}}

// trimScale removes the trailing zeros of the fraction.
func trimScale(n column.Int128, scale int) (column.Int128, int) {
	negative := n.High < 0
	if negative {
		n = n.Neg()
	}
	for _, step := range &scaleSteps {
		if step.digits > scale {
			continue
		}
		if low, rest := bits.Div64(uint64(n.High)%step.divisor, n.Low, step.divisor); rest == 0 {
			n, scale = column.Int128{Low: low, High: int64(uint64(n.High) / step.divisor)}, scale-step.digits
		}
	}
	if negative {
		n = n.Neg()
	}
	return n, scale
}

// fromUnscaled converts n × 10^-scale. The common cases need no decimal text.
func (c *converter) fromUnscaled(b []byte, t *valueType, n column.Int128, scale int) ([]byte, mismatch) {
	small := int64(n.Low)
	switch f := t.format; {
	case n != column.Int128From(small):
	case scale == 0 && f >= formatInt2 && f <= formatInt8:
		return appendIntInRange(b, f, small)
	case f == formatFloat8 && scale <= 22 && n.Fits(15): // both operands are exact, and a double keeps 15 digits
		return appendFloat(b, f, float64(small)/math.Pow10(scale)), exact
	}
	c.json = n.Append(c.json[:0], scale)
	return c.fromString(b, t, c.json)
}

func appendIntInRange(b []byte, f format, v int64) ([]byte, mismatch) {
	if f == formatInt2 && v != int64(int16(v)) || f == formatInt4 && v != int64(int32(v)) {
		return b, outOfRange
	}
	return appendInt(b, f, v), exact
}

func appendFloat(b []byte, f format, v float64) []byte {
	if f == formatFloat4 {
		return appendInt(b, formatInt4, int64(math.Float32bits(float32(v))))
	}
	return appendInt(b, formatInt8, int64(math.Float64bits(v)))
}

// fromNumber converts text for a column of any number type.
func (c *converter) fromNumber(b []byte, t *valueType, s []byte) ([]byte, mismatch) {
	n, m := parseNumeral(c.digits, s)
	c.digits = n.digits
	switch {
	case m == badSyntax:
		return nonFinite(b, t.format, s)
	case m != exact:
		return b, m
	case t.format == formatNumeric:
		return appendNumericInRange(b, t, n)
	case t.format == formatFloat4 || t.format == formatFloat8:
		return nearestFloat(b, t.format, s, n.trimmed())
	case t.format == formatMoney:
		cents, m := n.integer(2)
		return sized(b, t.format, func(b []byte) []byte { return column.Int128From(cents).Append(b, 2) }), m
	}
	v, m := n.integer(0)
	if m != exact {
		return b, m
	}
	return appendIntInRange(b, t.format, v)
}

func appendNumericInRange(b []byte, t *valueType, n numeral) ([]byte, mismatch) {
	if len(n.digits)+n.exponent > maxWholeDigits || -n.exponent > maxScale {
		return b, outOfRange
	}
	if t.precision > 0 {
		return n.append(b), n.within(t.precision, t.scale)
	}
	return n.append(b), exact
}

var nonFinites = map[string]float64{"NaN": math.NaN(), "Infinity": math.Inf(1), "-Infinity": math.Inf(-1)}

func nonFinite(b []byte, f format, s []byte) ([]byte, mismatch) {
	switch v, ok := nonFinites[string(s)]; {
	case !ok:
		return b, badSyntax
	case f == formatFloat4 || f == formatFloat8:
		return appendFloat(b, f, v), exact
	case f == formatNumeric && math.IsNaN(v):
		return appendInt(b, formatInt8, numericNaN<<16), exact
	}
	return b, outOfRange
}

// nearestFloat converts s, whose value is n, if the nearest float prints as n: in its shortest form, or
// with as many digits as n has.
func nearestFloat(b []byte, f format, s []byte, n numeral) ([]byte, mismatch) {
	size := 64
	if f == formatFloat4 {
		size = 32
	}
	v, err := strconv.ParseFloat(string(s), size)
	if err != nil {
		return b, outOfRange
	}
	var text, digits [32]byte
	for _, precision := range [...]int{-1, len(n.digits) - 1} {
		back, _ := parseNumeral(digits[:], strconv.AppendFloat(text[:0], v, 'e', precision, size))
		if back = back.trimmed(); back.exponent == n.exponent && bytes.Equal(back.digits, n.digits) {
			return appendFloat(b, f, v), exact
		}
	}
	return b, wouldRound
}
