package sql

import (
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func compileWithRates(t *testing.T, in Rows, query string) (*Program, error) {
	rows := textRows([]column.Field{field("code", text), field("year", bigint), field("rate", money)},
		[]string{"DE", "2025", "0.19"}, []string{"DE", "2026", "0.20"}, []string{"FR", "2026", ""})
	rates, refused := NewLookup("rates", rows.Values, []int{0, 1})
	if refused != nil {
		t.Fatal(refused)
	}
	return must(Parse(query, nil)).Compile(in.Values.Shape().Fields, false, nil, rates)
}

func sales() Rows {
	return textRows([]column.Field{field("code", text), field("y", double), field("years", column.ListOf(column.Number()))},
		[]string{"DE", "2026", `["2025","2024","2026"]`}, []string{"FR", "2026", "[]"}, []string{"DE", "2025.5", ""}, []string{"", "2026", `["2026"]`})
}

func TestJoinsWithALookup(t *testing.T) {
	f := func(query string, filtered int, want ...string) {
		t.Helper()
		p, err := compileWithRates(t, sales(), query)
		if err != nil {
			t.Fatal(err)
		}
		if got, n := (chain{p}).derive(t, sales()); !slices.Equal(got, want) || n != filtered {
			t.Errorf("%s\n got: %d filtered, %q\nwant: %d filtered, %q", query, n, got, filtered, want)
		}
	}
	const on = " rates as r on r.code = s.code and y = year"
	f("select r.* from s left join"+on, 0, `{"code":"DE","year":2026,"rate":0.20}`, `{"code":"FR","year":2026}`, "{}", "{}")
	f("select rate from s join"+on, 2, `{"rate":0.20}`, "{}", "", "")
	f("select year from s left join"+on+" and rate > 0", 0, `{"year":2026}`, "{}", "{}", "{}")
	f("select y from s left join"+on+" where r.code is null", 2, "", "", `{"y":2025.5}`, `{"y":2026}`)
	f("select * from (select code, 2025 as year from s) as a inner join rates using (code, year) where code = 'DE'", 2,
		`{"code":"DE","year":2025,"rate":0.19}`, "", `{"code":"DE","year":2025,"rate":0.19}`, "")
	f("select rate + 1 as v from s, unnest(years) as e join rates as r on r.code = s.code and year = e", 2, `{"v":1.19,"_twg_index":0}{"v":1.20,"_twg_index":2}`, "", "", "")
	f("select rate + 1 as v from s join"+on+", unnest(years) as e where e > 2024", 3, `{"v":1.20,"_twg_index":0}{"v":1.20,"_twg_index":2}`, "", "", "")
	f("select (select sum(rate) from unnest(years) as e join rates as r on r.code = s.code and r.year = e) from s", 0, `{"sum":0.39}`, "{}", "{}", "{}")
	f("select rate from s left join rates as r on r.code = 'DE' and year = s.code::int", 0,
		"join: invalid input for type integer", "join: invalid input for type integer", "join: invalid input for type integer", "{}")
}

func TestJoinErrors(t *testing.T) {
	for query, want := range map[string]string{
		"select rate from s left join rates r on r.code = s.code":                  "write: on r.code = … and r.year = …",
		"select rate from s left join rates r on r.code = s.code or r.year = y":    "joined by its key",
		"select rate from s left join rates r on r.code = s.code and year = rate":  "joined by its key",
		"select rate from s left join rates r on r.code = y and year = y":          "the key of the lookup is text, and the value is double precision",
		"select code from s left join rates r on r.code = s.code and r.year = s.y": "is ambiguous",
		"select * from s left join rates r on r.code = s.code and r.year = s.y":    `two columns are named "code"`,
	} {
		if _, err := compileWithRates(t, sales(), query); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n got: %v\nwant: %s", query, err, want)
		}
	}
}

func TestPartsOfAKeyStayApart(t *testing.T) {
	rows := textRows([]column.Field{field("a", text), field("b", text)}, []string{"x;", "y"}, []string{"x", ";y"}, []string{"x", ""}, []string{"x;", "y"})
	if _, refused := NewLookup("l", rows.Values, []int{0, 1}); !slices.Equal(refused, []KeyError{{2, -1}, {3, 0}}) {
		t.Errorf("got %v", refused)
	}
}
