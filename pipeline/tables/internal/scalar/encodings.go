package scalar

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// ToHex writes a number in two's complement.
func ToHex(m Memory, n int64) (string, error) {
	return build(m, 16, func(b []byte) []byte { return strconv.AppendUint(b, uint64(n), 16) })
}

// EncodeHex writes two digits for each byte.
func EncodeHex(m Memory, s string) (string, error) {
	return build(m, 2*len(s), func(b []byte) []byte { return hex.AppendEncode(b, Bytes(s)) })
}

// EncodeBase64 ends each full line of 76 characters with a newline, as PostgreSQL does.
func EncodeBase64(m Memory, s string) (string, error) {
	const line = 57
	return build(m, base64.StdEncoding.EncodedLen(len(s))+len(s)/line, func(b []byte) []byte {
		for ; len(s) >= line; s = s[line:] {
			b = append(base64.StdEncoding.AppendEncode(b, Bytes(s[:line])), '\n')
		}
		return base64.StdEncoding.AppendEncode(b, Bytes(s))
	})
}

// Decoders ignore white space.
var (
	DecodeHex    = decoding(errors.New("invalid hexadecimal data"), appendUnhexed)
	DecodeBase64 = decoding(errors.New("invalid base64 data"), func(dst, src []byte) ([]byte, error) {
		if bytes.ContainsAny(src, " \t") { // package base64 skips only line breaks
			src = slices.DeleteFunc(slices.Clone(src), func(c byte) bool { return c == ' ' || c == '\t' })
		}
		return base64.StdEncoding.AppendDecode(dst, src)
	})
)

var errUTF8 = errors.New("invalid byte sequence for UTF8")

// appendUnhexed allows white space between pairs of digits.
func appendUnhexed(dst, src []byte) (_ []byte, err error) {
	for pairs := range bytes.FieldsFuncSeq(src, func(r rune) bool { return r == ' ' || r == '\t' || r == '\n' || r == '\r' }) {
		if dst, err = hex.AppendDecode(dst, pairs); err != nil {
			break
		}
	}
	return dst, err
}

func decoding(invalid error, decode func(dst, src []byte) ([]byte, error)) func(Memory, string) (string, error) {
	return func(m Memory, s string) (string, error) {
		b, err := m.Buffer(int64(len(s)))
		if err != nil {
			return "", err
		}
		if b, err = decode(b, Bytes(s)); err != nil {
			return "", invalid
		}
		return View(b), nil
	}
}

// ValidText returns bytes that are UTF-8 without a NUL.
func ValidText(_ Memory, s string) (string, error) {
	if !utf8.ValidString(s) || strings.Contains(s, "\x00") {
		return "", errUTF8
	}
	return s, nil
}
