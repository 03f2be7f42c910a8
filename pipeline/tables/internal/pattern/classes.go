// Package pattern makes RE2 match as PostgreSQL does in a database with a UTF-8 locale. For example, the
// character classes of RE2 match only ASCII.
package pattern

import (
	"fmt"
	"strings"
	"sync"
	"unicode"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/unicode15"
)

// The definitions are those of the GNU C library, which PostgreSQL calls. It counts the digits of other
// scripts as letters, and the spaces that forbid a line break as punctuation.

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

// IsAlnum reports whether r is a letter or a digit of any script.
func IsAlnum(r rune) bool {
	return unicode15.In(r, unicode.L, unicode.Nd, unicode.Nl, unicode.Other_Alphabetic, unicode.Other_Lowercase, unicode.Other_Uppercase)
}

func isSpace(r rune) bool {
	return unicode.IsSpace(r) && r != 0x85 && r != 0xA0 && r != 0x2007 && r != 0x202F
}

func isPrint(r rune) bool {
	return unicode15.In(r, unicode.L, unicode.M, unicode.N, unicode.P, unicode.S, unicode.Zs, unicode.Cf, unicode.Co)
}

// class has the ranges of a class and those of its complement, as they are written between brackets.
type class func() (in, out string)

var classes = map[string]class{
	"alnum": classOf(IsAlnum),
	"alpha": classOf(func(r rune) bool { return IsAlnum(r) && !isDigit(r) }),
	"word":  classOf(func(r rune) bool { return IsAlnum(r) || r == '_' }),
	"upper": classOf(func(r rune) bool {
		return unicode15.In(r, unicode.Lu, unicode.Other_Uppercase) || unicode15.ToLower(r) != r
	}),
	"lower": classOf(func(r rune) bool {
		return unicode15.In(r, unicode.Ll, unicode.Other_Lowercase) || unicode15.ToUpper(r) != r
	}),
	"space": classOf(isSpace),
	"print": classOf(isPrint),
	"graph": classOf(func(r rune) bool { return isPrint(r) && !isSpace(r) }),
	"punct": classOf(func(r rune) bool { return isPrint(r) && !isSpace(r) && !IsAlnum(r) }),
	"cntrl": classOf(unicode.IsControl),
}

// Planes 4 to 13 have no characters.
const firstEmpty, afterEmpty = 0x40000, 0xE0000

func classOf(has func(rune) bool) class {
	return sync.OnceValues(func() (in, out string) {
		sides := map[bool]*strings.Builder{true: {}, false: {}}
		from, inside := rune(0), has(0)
		for r := rune(1); r <= unicode.MaxRune+1; r++ {
			if r == firstEmpty {
				r = afterEmpty
			}
			if r > unicode.MaxRune || has(r) != inside {
				fmt.Fprintf(sides[inside], `\x{%x}-\x{%x}`, from, r-1)
				from, inside = r, !inside
			}
		}
		return sides[true].String(), sides[false].String()
	})
}
