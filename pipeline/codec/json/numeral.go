package json

import (
	"bytes"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

const (
	notNumber  = "not a number such as -1234.5"
	outOfRange = "out of range"
	tooPrecise = "too many decimal places; declare a wider type and run `twgd apply`, or set the column option round"
)

// numeral is a decimal number as text has it. Unlike JSON, it allows a plus sign, leading zeros and
// a point without digits on one side. Digit grouping is ambiguous and not allowed.
type numeral struct {
	negative        bool
	integer         bool // it has neither a point nor an exponent
	whole, fraction []byte
	exponent        int
}

func readNumeral(text []byte) (n numeral, ok bool) {
	s, i := scanner{text}, 0
	if c := s.at(0); c == '+' || c == '-' {
		n.negative, i = c == '-', 1
	}
	end := s.digits(i)
	n.whole, n.integer = text[i:end], end == len(text)
	if s.at(end) == '.' {
		i, end = end+1, s.digits(end+1)
		n.fraction = text[i:end]
	}
	if s.at(end)|0x20 == 'e' {
		from := end + 1
		if i = from; s.at(i) == '+' || s.at(i) == '-' {
			i++
		}
		if end = s.digits(i); end == i {
			return n, false
		}
		exponent, _ := strconv.ParseInt(string(text[from:end]), 10, 32) // saturates
		n.exponent = int(exponent)
	}
	ok = end == len(text) && len(n.whole)+len(n.fraction) > 0
	n.whole = bytes.TrimLeft(n.whole, "0")
	return n, ok
}

// digit returns digit i, counted from the first one written. All others are 0.
func (n numeral) digit(i int) byte {
	switch {
	case i < 0 || i >= len(n.whole)+len(n.fraction):
		return 0
	case i < len(n.whole):
		return n.whole[i] - '0'
	}
	return n.fraction[i-len(n.whole)] - '0'
}

// scaled returns the number times 10^scale as an integer, or the cause of a failure.
func (n numeral) scaled(scale int, round column.Rounding) (v column.Int128, cause string) {
	first, end := 0, len(n.whole)+len(n.fraction) // of the significant digits
	for first < end && n.digit(first) == 0 {
		first++
	}
	for first < end && n.digit(end-1) == 0 {
		end--
	}
	point := len(n.whole) + n.exponent + scale
	switch {
	case first == end:
		return v, ""
	case point-first > column.MaxPrecision:
		return v, outOfRange
	case end > point && (round == column.RoundNever || round == column.RoundNoise && !n.isNoise(end-first, point)):
		return v, tooPrecise
	}
	for i := first; i < point; i++ {
		v = v.Shift(n.digit(i))
	}
	if round != column.RoundDown && n.digit(point) >= 5 {
		if v.Low++; v.Low == 0 {
			v.High++
		}
	}
	if n.negative {
		v = v.Neg()
	}
	return v, ""
}

// isNoise reports whether the digits from a place on look like an error of floating-point arithmetic: the number
// has about as many significant digits as a double, and they continue with 0000 or 9999.
func (n numeral) isNoise(significant, from int) bool {
	next := [4]byte{n.digit(from), n.digit(from + 1), n.digit(from + 2), n.digit(from + 3)}
	return 12 <= significant && significant <= 17 && n.exponent >= minExponent && (next == [4]byte{} || next == [4]byte{9, 9, 9, 9})
}

// minExponent is that of the smallest double.
const minExponent = -324
