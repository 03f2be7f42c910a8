package scalar

import (
	"errors"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/pattern"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/unicode15"
)

// Initcap makes the first letter of each word upper case, and the others lower case.
func Initcap(m Memory, s string) (string, error) {
	inWord := false
	return copied(m, strings.Map(func(r rune) rune {
		change := unicode15.ToUpper
		if inWord {
			change = unicode15.ToLower
		}
		inWord = pattern.IsAlnum(r)
		return change(r)
	}, s))
}

// Translator keeps the table of its last call. The zero value is ready for use.
type Translator struct {
	from, to string
	table    map[rune]rune
}

// Translate replaces each character of from by the one at its place in to, or removes it if there is none.
func (t *Translator) Translate(m Memory, s, from, to string) (string, error) {
	if from != t.from || to != t.to {
		*t = Translator{strings.Clone(from), strings.Clone(to), map[rune]rune{}}
		targets := []rune(to)
		for i, r := range slices.Backward([]rune(from)) { // the first occurrence counts
			if t.table[r] = -1; i < len(targets) {
				t.table[r] = targets[i]
			}
		}
	}
	return copied(m, strings.Map(func(r rune) rune {
		if other, ok := t.table[r]; ok {
			return other
		}
		return r
	}, s))
}

// Reverse reverses the characters.
func Reverse(m Memory, s string) (string, error) {
	return build(m, len(s), func(b []byte) []byte {
		for s != "" {
			_, size := utf8.DecodeLastRuneInString(s)
			b, s = append(b, s[len(s)-size:]...), s[:len(s)-size]
		}
		return b
	})
}

// ASCII returns the code point of the first character, or 0.
func ASCII(_ Memory, s string) (int64, error) {
	for _, r := range s {
		return int64(r), nil
	}
	return 0, nil
}

var errCodePoint = errors.New("the number is not that of a character")

// Chr returns the character of a code point.
func Chr(m Memory, n int64) (string, error) {
	if n < 1 || n > unicode.MaxRune || !utf8.ValidRune(rune(n)) {
		return "", errCodePoint
	}
	return build(m, utf8.UTFMax, func(b []byte) []byte { return utf8.AppendRune(b, rune(n)) })
}
