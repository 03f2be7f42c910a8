package unicode15

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"testing"
	"unicode"
)

// The digests in this file were computed directly from package unicode of Go 1.26, which follows Unicode 15.0.
// If a test fails with a newer Go, Unicode has changed another character, and StandIn needs a case for it.

func TestCaseMappingsAreThoseOfUnicode15(t *testing.T) {
	hash := sha256.New()
	for r := range rune(unicode.MaxRune + 1) {
		upper, lower := ToUpper(r), ToLower(r)
		if upper != r || lower != r {
			fmt.Fprintln(hash, r, upper, lower)
		}
	}
	if got, want := fmt.Sprintf("%.8x", hash.Sum(nil)), "3fec45bddbf60603"; got != want {
		t.Errorf("the digest of the case mappings is %s, want %s", got, want)
	}
}

func TestPropertiesAreThoseOfUnicode15_Slow(t *testing.T) {
	standIns := make([]rune, unicode.MaxRune+1)
	for r := range standIns {
		standIns[r] = StandIn(rune(r))
	}
	check := func(kind string, tables map[string]*unicode.RangeTable, want string) {
		hash := sha256.New()
		for _, name := range slices.Sorted(maps.Keys(tables)) {
			table, inside := tables[name], false
			for r, standIn := range standIns {
				if r > 0 && standIn == standIns[r-1] { // most code points are unassigned
					continue
				}
				if unicode.Is(table, standIn) != inside {
					inside = !inside
					fmt.Fprintln(hash, name, r)
				}
			}
		}
		if got := fmt.Sprintf("%.8x", hash.Sum(nil)); got != want {
			t.Errorf("the digest of the %s is %s, want %s", kind, got, want)
		}
	}
	check("categories", unicode.Categories, "7f6a5abae3cef441")
	check("scripts", unicode.Scripts, "19964ba56faf0c02")
	check("properties", map[string]*unicode.RangeTable{"Other_Alphabetic": unicode.Other_Alphabetic, "Other_Lowercase": unicode.Other_Lowercase,
		"Other_Uppercase": unicode.Other_Uppercase, "White_Space": unicode.White_Space}, "567e074fdf1a544c")
}
