package syntax

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

var (
	escapeString = regexp.MustCompile(`^(?s)[eE]'((?:[^'\\]|''|\\.)*)'`)
	escape       = regexp.MustCompile(`(?s)''|\\(?:[0-7]{1,3}|x[[:xdigit:]]{1,2}|u[dD][89abAB][[:xdigit:]]{2}\\u[[:xdigit:]]{4}|u[[:xdigit:]]{4}|U[[:xdigit:]]{8}|.)`)
)

// escaped reads a string such as E'a\tb'.
func (l *lexer) escaped() string {
	pos, found := l.pos, escapeString.FindStringSubmatch(l.rest)
	if found == nil {
		Fail(pos, "the closing ' is missing")
	}
	l.take(len(found[0]))
	s := escape.ReplaceAllStringFunc(found[1], func(e string) string { return unescape(pos, e) })
	if !utf8.ValidString(s) || strings.Contains(s, "\x00") {
		Fail(pos, `the string is not valid UTF-8 text; write bytes as '\x00ff'::bytea`)
	}
	return s
}

func unescape(pos Pos, e string) string {
	value := func(digits string, base int) rune {
		n, _ := strconv.ParseUint(digits, base, 32) // without digits it is 0, which is refused
		return rune(n)
	}
	switch kind := e[1]; {
	case kind >= '0' && kind <= '7':
		return string([]byte{byte(value(e[1:], 8))})
	case kind == 'x' && len(e) > 2:
		return string([]byte{byte(value(e[2:], 16))})
	case kind == 'u' || kind == 'U':
		first, second, isPair := strings.Cut(e[2:], `\u`)
		r := value(first, 16)
		if isPair {
			r = utf16.DecodeRune(r, value(second, 16))
		}
		if r == 0 || !utf8.ValidRune(r) || isPair && r == utf8.RuneError {
			Fail(pos, `invalid Unicode escape; write \uXXXX or \UXXXXXXXX with the number of a character`)
		}
		return string(r)
	}
	if i := strings.IndexByte("bfnrt", e[1]); i >= 0 {
		return "\b\f\n\r\t"[i : i+1]
	}
	return e[1:]
}
