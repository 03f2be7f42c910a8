//go:build e2e

package sql

import (
	"strings"
	"testing"
	"unicode"
)

// The C library may follow another version of Unicode. The test therefore takes the characters that both
// know, and allows for the few whose properties have changed.
func TestClassesAgreeWithPostgres_Long(t *testing.T) {
	var characters strings.Builder
	for r := rune(1); r < 0x20000; r++ {
		if unicode.IsGraphic(r) || unicode.In(r, unicode.Z, unicode.Cc, unicode.Cf) {
			characters.WriteRune(r)
		}
	}
	db, known := startOracle(t), ""
	if err := db.QueryRow(t.Context(), `select regexp_replace($1, '[^[:print:][:cntrl:][:space:]]', '', 'g')`, characters.String()).Scan(&known); err != nil {
		t.Fatal(err)
	}
	for _, class := range strings.Fields(`\w \W \s \S \d [[:alnum:]] [[:alpha:]] [[:upper:]] [[:lower:]] [[:punct:]] [[:graph:]] [[:print:]] [[:cntrl:]] [[:blank:]]`) {
		var want string
		if err := db.QueryRow(t.Context(), `select regexp_replace($1, $2, '', 'g')`, known, class).Scan(&want); err != nil {
			t.Fatal(err)
		}
		in := rowsOf(text, known)
		got := run(t, compileChain(t, in, nil, "select regexp_replace(x, '"+class+"', '', 'g') as v from t")[0], in).Values.Column(0).Value(0).Bytes()
		different := map[rune]bool{}
		for _, r := range string(got) + want {
			if different[r] = !different[r]; !different[r] {
				delete(different, r)
			}
		}
		t.Logf("%s: %d of %d characters differ", class, len(different), len([]rune(known)))
		for r := range different {
			if len(different) > 20 || r < 0x500 {
				t.Errorf("%s differs for %U", class, r)
			}
		}
	}
}
