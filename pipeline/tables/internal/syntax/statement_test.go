package syntax

import (
	"errors"
	"strings"
	"testing"
)

// unsupportedQueries have the place of their error at ‸, and a part of its advice.
var unsupportedQueries = [][2]string{
	{"select a from s ‸group by a", "from json_array_elements(items)"},
	{"select a from s where b ‸order by a", "sort when you query the sink"},
	{"select a from s ‸limit 1", "twgd sql --last"},
	{"select a from s ‸fetch first 1 row only", "twgd sql --last"},
	{"select ‸distinct on (a) a from s", "keep: latest"},
	{"select row_number() ‸over (order by a) from s", "with ordinality"},
	{"select a from s ‸union all select a from t", "give each query a table"},
	{"select a from s ‸except select a from t", "one where"},
	{"select a from s ‸intersect select a from t", "one where"},
	{"select a from s ‸right join t on true", "use left join"},
	{"select a from s ‸full outer join t on true", "use left join"},
	{"select a from s ‸natural join t", "on or using"},
	{"select a from s, ‸t", "declared in lookups"},
	{"select a from s join ‸other-stream on true", "declared in lookups"},
	{"with t as (select a from s) select a from s join ‸t on true", "declared in lookups"},
	{"select a from s cross join lateral ‸(select a + 1 as b) as t", "with a as (select"},
	{"select a from s ‸lateral view explode(b) t as c", "unnest(items)"},
	{"select a from ‸public.s", "there are no schemas"},
	{"select a from ‸unnest(b)", "must come first"},
	{"select a from (‸values (1)) as v", "lookups"},
	{"with ‸recursive r as (select a from r) select a from r", "unnest each level"},
	{"with r‸(a) as (select b from s) select a from r", "with as"},
	{"with r as (select a from s), ‸r as (select a from s) select a from r", "two queries are named"},
	{"select a from s where a in (select b from ‸t)", "left join"},
	{"select (‸select 1) as a from s", "write the expression alone"},
	{"select (select a from unnest(b) as a limit ‸0) from s", "at least 1"},
	{"‸insert into t select a from s", "a select alone"},
	{"with a as (select x from s) ‸select x from " + strings.Repeat("(select x from ", MaxQueries-1) + "a" + strings.Repeat(")", MaxQueries-1), "more than 16 queries"},
}

func TestUnsupportedStatementsHaveAdvice(t *testing.T) {
	for _, c := range unsupportedQueries {
		before, after, _ := strings.Cut(c[0], "‸")
		_, err := Parse(before + after)
		if e, ok := errors.AsType[*Error](err); !ok || e.Column != len(before)+1 || !strings.Contains(e.Text, c[1]) {
			t.Errorf("%s\n got: %v\nwant: %s", c[0], err, c[1])
		}
	}
}

// Recorded queries may use the words of later clauses as names.
func TestWordsOfClausesRemainNames(t *testing.T) {
	for _, name := range strings.Fields("on using except exclude replace rename exists array filter natural lateral recursive count desc fetch") {
		query := strings.ReplaceAll("select #, #.a #, #(b) as c from s #, unnest(d) #", "#", name)
		if s, err := Parse(query); err != nil || s.Alias != name || s.Joins[0].Alias != name || s.Items[2].Kind != Call {
			t.Errorf("%s: %+v, %v", query, s, err)
		}
	}
}

// FuzzStatement checks that a query is refused with a place, or has a table and respects the limits.
func FuzzStatement(f *testing.F) {
	for _, c := range unsupportedQueries {
		f.Add(strings.Replace(c[0], "‸", "", 1))
	}
	f.Add(`with a as (select * except (b, "c") replace (md5(d) as d) rename e as f from my-t) select r.* from (select * from a) r`)
	f.Add("select 1 from s left join lateral json_each(a) with ordinality as e(k, v, n) on true join c using (k) left outer join d on d.k = v")
	f.Add("select (select string_agg(distinct a, ',' order by a desc nulls last) filter (where a > 1) from unnest(b) a), array(select a from unnest(b) a limit 2) " +
		"from s where not exists (select from unnest(b)) and c in (select a from unnest(b) a)")
	f.Fuzz(func(t *testing.T, source string) {
		s, err := Parse(source)
		if e, ok := errors.AsType[*Error](err); ok && e.Line > 0 && e.Column > 0 {
			return
		} else if err != nil {
			t.Fatal(err)
		}
		terms := 0
		s.Has(func(*Node) bool { terms++; return false })
		if chain := s.Chain(); len(chain) > MaxQueries || chain[0].From.Text == "" || terms > MaxTerms {
			t.Errorf("%q has %d queries and %d terms, and reads %q", source, len(chain), terms, chain[0].From.Text)
		}
	})
}
