package scalar

import (
	"encoding/hex"
	"errors"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// AppendFloat appends the shortest text that reads back as x.
func AppendFloat(b []byte, x float64) []byte {
	switch size := math.Abs(x); {
	case math.IsInf(x, 1):
		return append(b, "Infinity"...)
	case math.IsInf(x, -1):
		return append(b, "-Infinity"...)
	case size != 0 && size < 1e-4 || size >= 1e15:
		s := strconv.FormatFloat(x, 'e', -1, 64)
		for digits := 0; size >= 1<<53 && size < 1e41 && !nearestOnly(s, x); digits++ { // no tie is that short elsewhere
			s = strconv.FormatFloat(x, 'e', digits, 64)
		}
		return append(b, s...)
	}
	return strconv.AppendFloat(b, x, 'f', -1, 64)
}

// nearestOnly reports whether a number is nearer to x than to any other float64. PostgreSQL does not
// print one that is halfway, such as 1e23.
func nearestOnly(number string, x float64) bool {
	exact, _ := new(big.Rat).SetString(number)
	nearest, same := exact.Float64()
	return nearest == x && (same || new(big.Float).SetPrec(54).SetRat(exact).Acc() != big.Exact)
}

// ParseBool accepts the unique prefixes of the words for true and false.
func ParseBool(s string) (int64, bool) {
	if len(s) == 0 || len(s) > len("false") {
		return 0, false
	}
	s = strings.ToLower(s)
	begins := func(word string) bool { return strings.HasPrefix(word, s) }
	yes, no := slices.ContainsFunc([]string{"true", "yes", "on", "1"}, begins), slices.ContainsFunc([]string{"false", "no", "off", "0"}, begins)
	if yes {
		return 1, !no
	}
	return 0, no
}

// ParseFloat refuses the forms that only Go has, and a number that is too small for the type.
func ParseFloat(s string, bits int) (float64, error) {
	if strings.ContainsAny(s, "_xX") {
		return 0, strconv.ErrSyntax
	}
	x, err := strconv.ParseFloat(s, bits)
	if err == nil && x == 0 {
		if mantissa, _, _ := strings.Cut(strings.ToLower(s), "e"); strings.ContainsAny(mantissa, "123456789") {
			return 0, strconv.ErrRange
		}
	}
	return x, err
}

// ParseUUID returns the 16 bytes of a UUID.
func ParseUUID(s string) (string, bool) {
	if len(s) > 2 && s[0] == '{' && s[len(s)-1] == '}' {
		s = s[1 : len(s)-1]
	}
	if len(s) > 40 {
		return "", false
	}
	for group := range strings.SplitSeq(s, "-") {
		if group == "" || len(group)%4 != 0 {
			return "", false
		}
	}
	id, err := hex.DecodeString(strings.ReplaceAll(s, "-", ""))
	return View(id), err == nil && len(id) == 16
}

var errBytea = errors.New(`invalid input for type bytea; convert_to(text, 'UTF8') accepts backslashes`)

// ParseBytes reads the hex format, and text without escapes.
func ParseBytes(m Memory, s string) (string, error) {
	if digits, ok := strings.CutPrefix(s, `\x`); ok {
		return DecodeHex(m, digits)
	}
	if strings.Contains(s, `\`) {
		return "", errBytea
	}
	return s, nil
}
