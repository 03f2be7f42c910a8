// Package unicode15 gives characters the properties that they have in Unicode 15.0. The standard library
// follows a later version, but a stored query must return the same rows in every release.
package unicode15

import (
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

var assigned = rangetable.Assigned("15.0.0")

// noncharacter is a code point that no version of Unicode assigns.
const noncharacter = 0xFFFF

// StandIn returns a character whose category, script and other properties in package unicode are those that r
// has in Unicode 15.0. That is r itself, unless a later version has added r or changed its properties.
func StandIn(r rune) rune {
	switch {
	case r < 0x0295: // no character before this one has changed
		return r
	case r == 0x0295: // no longer a lowercase letter
		return 0x0296
	case r >= 0x0363 && r <= 0x036F, r >= 0x1DD3 && r <= 0x1DE6: // combining marks that have become alphabetic
		return 0x0362
	case r == 0x1171E: // has become a spacing mark
		return 0x1171D
	case !unicode.Is(assigned, r):
		return noncharacter
	}
	return r
}

// In reports whether r is a member of one of the tables of package unicode.
func In(r rune, tables ...*unicode.RangeTable) bool { return unicode.In(StandIn(r), tables...) }

// ToUpper maps r to upper case.
func ToUpper(r rune) rune { return ifPaired(r, unicode.ToUpper(r)) }

// ToLower maps r to lower case.
func ToLower(r rune) rune { return ifPaired(r, unicode.ToLower(r)) }

// ifPaired returns other if Unicode 15.0 has both characters, and otherwise r. Unicode never makes or breaks a
// case pair of characters that it has already assigned.
func ifPaired(r, other rune) rune {
	if other == r || unicode.Is(assigned, r) && unicode.Is(assigned, other) {
		return other
	}
	return r
}
