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

func TestATableStopsIfItsValuesAreExcludedUnderAnotherName(t *testing.T) {
	table := func(oid uint32, name, column string, ancestors ...string) catalog.Table {
		return catalog.Table{OID: oid, Name: name, Ancestors: ancestors, Parts: []catalog.Part{{OID: oid}}, Columns: []catalog.Column{{Name: column, Published: true}}}
	}
	users := catalog.Table{Name: "s.users", Parts: []catalog.Part{{OID: 1}, {OID: 2}}, Columns: []catalog.Column{{Name: "ssn", Excluded: true}}}
	excluded := exclusions(nil).with([]catalog.Table{users}).with(nil)
	for name, c := range map[string]struct {
		entry string
		table catalog.Table
		stops bool
	}{
		"renamed":                  {"s.users.ssn", table(1, "s.t", "ssn"), true},
		"renamed with its column":  {"s.users.ssn", table(1, "s.t", "number"), true},
		"detached":                 {"*.users.ss*", table(2, "s.t", "ssn"), true},
		"a partition":              {"*.users.ssn", table(3, "s.t", "ssn", "s.users"), true},
		"misspelled":               {"s.tt.ssn", table(3, "s.t", "ssn"), true},
		"without the column":       {"s.tt.ssn", table(3, "s.t", "id"), false},
		"beside a dropped table":   {"s.users.ssn", table(3, "s.t", "ssn"), false},
		"beside an excluded table": {"s.tmp.ssn", table(3, "s.t", "ssn"), false},
		"no longer excluded":       {"*.*.token", table(1, "s.t", "ssn"), false},
	} {
		p := publication{config: &Config{ExcludeColumns: []string{c.entry}, ExcludeTables: []string{"s.tmp"}}, excluded: excluded, selected: []catalog.Table{c.table}}
		if err := p.problems()["s.t"]; (err != nil) != c.stops {
			t.Errorf("%s: the problem is %v", name, err)
		}
	}
}

func TestADroppedColumnStaysExcludedOnlyFromEarlierChanges(t *testing.T) {
	f := columnFilter{tables: []catalog.Table{{OID: 1, Name: "s.t"}}, omitted: map[uint32][]int{}, excluded: exclusions{"s.t": {Columns: []string{"card"}}}, began: 10}
	for commit, want := range map[pgoutput.LSN]int{9: 1, 10: 2} {
		r := &pgoutput.Relation{OID: 1, Columns: []pgoutput.Column{{Name: "id"}, {Name: "card"}}}
		f.apply(&pgoutput.Message{Kind: pgoutput.Begin, LSN: commit})
		f.apply(&pgoutput.Message{Kind: pgoutput.Describe, Relation: r})
		if len(r.Columns) != want {
			t.Errorf("the commit at %d has %v", commit, r.Columns)
		}
	}
}

func TestATableStopsIfAColumnIsRenamedOutOfAPattern(t *testing.T) {
	var excluded exclusions
	for i, step := range []struct {
		table, columns, entry string // the columns have the numbers from 1 on, and - is a dropped one
		stops                 bool
	}{
		{"s.t", "id password", "", false},
		{"s.t", "id hash password", "", true},
		{"s.t", "id hash password", "", true},
		{"s.u", "id hash password", "", true},
		{"s.u", "id hash password", "s.u.hash", false},
		{"s.u", "id hash password", "", false},
		{"s.u", "id hash password2", "", false},
		{"s.u", "id hash - pin", "", false},
	} {
		config := &Config{ExcludeColumns: append(strings.Fields(step.entry), "*.*.password*")}
		table := catalog.Table{OID: 1, Name: step.table, Parts: []catalog.Part{{OID: 1}}}
		for n, name := range strings.Fields(step.columns) {
			if hidden := matchesAny(config.ExcludeColumns, step.table+"."+name); name != "-" {
				table.Columns = append(table.Columns, catalog.Column{Number: n + 1, Name: name, Published: !hidden, Excluded: hidden})
			}
		}
		p := publication{config: config, excluded: excluded, selected: []catalog.Table{table}}
		if err := p.problems()[step.table]; (err != nil) != step.stops {
			t.Errorf("step %d: the problem is %v", i, err)
		}
		excluded = excluded.with(p.selected)
	}
}

func TestAPatternExcludesAnotherNameOfItsColumnFromEarlierChanges(t *testing.T) {
	table := catalog.Table{Name: "s.t", Columns: []catalog.Column{{Name: "id", Published: true}, {Name: "password", Excluded: true}}}
	for commit, want := range map[pgoutput.LSN][]int{9: {1}, 10: nil} {
		f := columnFilter{entries: []string{"*.*.password*"}, began: 10, commit: commit}
		if got := f.positions(&table, &pgoutput.Relation{Columns: []pgoutput.Column{{Name: "id"}, {Name: "hash"}}}); !slices.Equal(got, want) {
			t.Errorf("the commit at %d omits %v, want %v", commit, got, want)
		}
	}
}
