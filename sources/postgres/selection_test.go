package postgres

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

func FuzzPatternsMatchLikeRegularExpressions(f *testing.F) {
	for _, entry := range []string{"a.b", "a.*", "*.b", "*.*", "a*a", "a**b", "*a*a*", "a.[b]"} {
		for _, name := range []string{"a", "aa", "a.b", "a.bc", "ba.b", "a.[b]"} {
			f.Add(entry, name)
		}
	}
	f.Fuzz(func(t *testing.T, entry, name string) {
		want, err := regexp.MatchString("(?s)^"+strings.ReplaceAll(regexp.QuoteMeta(entry), `\*`, ".*")+"$", name)
		if err == nil && utf8.ValidString(name) && matches(entry, name) != want {
			t.Errorf("matches(%q, %q) is not %v", entry, name, want)
		}
	})
}

func TestExcludedColumnsAreFoundInOlderAndNewerChanges(t *testing.T) {
	f := columnFilter{entries: []string{"s.t.card", "*.*.*_token"}}
	table := catalog.Table{Name: "s.t", Columns: []catalog.Column{{Name: "id", Published: true}, {Name: "generated"}, {Name: "card", Excluded: true}, {Name: "note", Published: true}}}
	for columns, want := range map[string][]int{"id card note a_token new": {1, 3}, "id renamed note": {1}, "id note": nil, "id dropped card": {2}} {
		var r pgoutput.Relation
		for name := range strings.FieldsSeq(columns) {
			r.Columns = append(r.Columns, pgoutput.Column{Name: name})
		}
		if got := f.positions(&table, &r); !slices.Equal(got, want) {
			t.Errorf("%s: omits %v, want %v", columns, got, want)
		}
	}
}
