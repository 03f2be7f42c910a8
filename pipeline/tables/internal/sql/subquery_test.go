package sql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/fieldname"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

func TestRowsOfJSON(t *testing.T) {
	in := textRows([]column.Field{field("id", bigint), field("x", jsonText)},
		[]string{"1", `["a\u00e4", null, {"b": 2}]`}, []string{"2", `[]`}, []string{"3", ""}, []string{"4", `{"kk":"v","a":1}`})
	f := func(query string, want ...string) { t.Helper(); wantOutcomes(t, in, nil, query, want...) }
	const texts, noArray = `{"e":"aä","_twg_index":0}{"_twg_index":1}{"e":"{\"b\": 2}","_twg_index":2}`, "unnest: the JSON value is not an array"
	f("select e from t, json_array_elements_text(x) as e", texts, "", "", noArray)
	f("select e from t, json_array_elements_text(x) as e where id < 4", texts, "", "", "")
	f("select json_array_elements_text(x) as e from t where id < 4", texts, "", "", "")
	f("select * except (x) from t, json_array_elements(x) with ordinality as e where id = 1 and e ->> 'b' = '2'",
		`{"id":1,"value":{"b": 2},"ordinality":3,"_twg_index":2}`, "", "", "")
	f("select id, n from t left join json_array_elements(x) with ordinality as e(v, n) on n > 1 where id < 4",
		`{"id":1,"n":2,"_twg_index":1}{"id":1,"n":3,"_twg_index":2}`, `{"id":2,"_twg_index":0}`, `{"id":3,"_twg_index":0}`, "")
	f("select id, n from t left join json_array_elements(x) with ordinality as e(v, n) on n > 3 where id = 1", `{"id":1,"_twg_index":0}`, "", "", "")
	f("select n from t join json_array_elements(x) with ordinality as e(v, n) on n = 2 where id < 4", `{"n":2,"_twg_index":1}`, "", "", "")
	f("select e.* from t, json_each_text(x) as e where id > 2", "", "", "", `{"key":"kk","value":"v","_twg_index":0}{"key":"a","value":"1","_twg_index":1}`)
	f("select jsonb_object_keys(x) from t where id > 2", "", "", "", `{"jsonb_object_keys":"a","_twg_index":0}{"jsonb_object_keys":"kk","_twg_index":1}`)
	wantOutcomes(t, rowsOf(column.ListOf(column.ListOf(bigint)), `[["1"],["2"]]`), nil, "select unnest(unnest(x)) * 2 as n from t", `{"n":2,"_twg_index":0}{"n":4,"_twg_index":1}`)
	wantOutcomes(t, rowsOf(column.MapOf(bigint), `{"a":"1"}`), nil, "select key, value from t, json_each(x)", `{"key":"a","value":1,"_twg_index":0}`)
}

func TestConfiguredFunctionHidesOneThatReturnsRows(t *testing.T) {
	const query = "select json_each(x) as v from t"
	if !must(Parse(query, nil)).Unnests() || must(Parse(query, nil, "json_each")).Unnests() {
		t.Error("only the built-in function returns rows")
	}
}

func TestSubqueries(t *testing.T) {
	in := rowsOf(jsonText, `[{"sku":"b","qty":2},{"sku":"a","qty":3}]`, `[]`, `[{"qty":"many"}]`)
	f := func(query string, rules map[string]string, want ...string) {
		t.Helper()
		wantOutcomes(t, in, rules, strings.ReplaceAll(query, "ITEMS", "from json_array_elements(x) as i"), want...)
	}
	const invalid = "invalid input for type integer"
	f("select (select sum((i ->> 'qty')::int) / 2 as half ITEMS) from t", nil, `{"half":2}`, "{}", "column half: "+invalid)
	f("select (select sum((i ->> 'qty')::int::bigint) / 2 ITEMS)::text as v from t", nil, `{"v":"2.5000000000000000"}`, "{}", "column v: "+invalid)
	f("select (select count(*) ITEMS), array(select i ->> 'sku' ITEMS order by 1) from t", nil,
		`{"count":2,"array":["a","b"]}`, `{"count":0,"array":[]}`, `{"count":1,"array":[null]}`)
	f("select (select i ->> 'qty' ITEMS) as v from t", nil, "column v: "+errSeveralRows.Error(), "{}", `{"v":"many"}`)
	f("select (select max(x) from json_array_elements_text('[1, 2]') as x) as v from t where exists (select 1 ITEMS)", nil, `{"v":"2"}`, "", `{"v":"2"}`)
	f("select x from t where x::text <> '[]'", map[string]string{"named": "(select bool_and(i ->> 'sku' is not null) from json_array_elements(x) as i)"},
		`{"x":[{"sku":"b","qty":2},{"sku":"a","qty":3}]}`, "", "rule named: is false")
	f("select (select count(*) ITEMS where i ->> 'qty' >= e ->> 'qty') as rank, (select count(*) ITEMS) as n from t, json_array_elements(x) as e", nil,
		`{"rank":2,"n":2,"_twg_index":0}{"rank":1,"n":2,"_twg_index":1}`, "", `{"rank":1,"n":1,"_twg_index":0}`)
}

func TestSubqueryOmitsPadding(t *testing.T) {
	in := rowsOf(column.ListOf(column.Number()), `["1","2"]`)
	f := func(item, want string) {
		t.Helper()
		q := must(Parse("select (select "+item+" from unnest(x) as e) as v from t", nil))
		if q.ShowsScale() {
			q = q.WithoutPadding()
		}
		if got := run(t, must(q.Compile(in.Values.Shape().Fields, false, nil)), in).byRecord()[0]; got != `{"v":`+want+"}" {
			t.Errorf("%s gives %s, want %s", item, got, want)
		}
	}
	f("sum(e)::text || max(e)", `"32"`)
	f("avg(e)", `"1.5"`)
	f("json_agg(e)", "[1, 2]")
}

func TestWorkOfSubqueriesIsLinear(t *testing.T) {
	const query = "select e, (select sum(length(i)) from json_array_elements_text(x) as i where i > x ->> 0) as n from t, json_array_elements_text(x) as e"
	work := func(elements int) int64 {
		in := rowsOf(jsonText, numbers(elements))
		p := must(compileFor(in, query, nil))
		if p.Work = MaxWork; run(t, p, in).Values.Rows() != elements {
			t.Fatalf("%d elements are rejected", elements)
		}
		return p.frame.worked[0]
	}
	if small, large := work(500), work(5000); large > 11*small {
		t.Errorf("ten times the elements take %d units of work instead of %d", large, small)
	}
}

func TestSubqueryLimits(t *testing.T) {
	const pairs = "select (select count(*) from unnest(x) as a, unnest(x) as b) as n from t"
	wantOutcomes(t, rowsOf(column.ListOf(bigint), numbers(400), numbers(3)), nil, pairs, "column n: "+errElements.Error(), `{"n":9}`)

	in := rowsOf(column.ListOf(bigint), numbers(100), numbers(3))
	p := must(compileFor(in, pairs, nil))
	p.Work = 10_000
	if got := run(t, p, in).byRecord(); !strings.Contains(got[0], "units of work") || got[1] != `{"n":9}` {
		t.Errorf("with a small budget: %q", got)
	}
}

func TestRowsErrors(t *testing.T) {
	f := func(query, want string) { t.Helper(); wantMistake(t, query, want) }
	value := func(expression, want string) { t.Helper(); f("select "+expression+" as v from orders", want) }
	f("select 1 as v from orders, ‸json_array_element(doc)", `did you mean "json_array_elements"?`)
	f("select 1 as v from orders, ‸unnest(ns, ns)", "takes one argument")
	f("select 1 as v from orders, ‸unnest(doc)", "write json_array_elements")
	f("select 1 as v from orders, ‸json_each(doc) as e(a, b, c)", "a position needs with ordinality")
	f("select 1 as v from orders, json_each(‸s)", "convert it with ::json")
	f("select unnest(ns), ‸json_each(doc) from orders", "only one function")
	value("(select sum(q) + ‸q from unnest(ns) as q)", "only inside one")
	value("(select sum(‸count(q)) from unnest(ns) as q)", "not inside another aggregate")
	value("(select q from unnest(ns) as q where ‸sum(q) > 0)", "belongs in the select list")
	value("(select ‸sum(q ->> 'qty') from json_array_elements(doc) as q)", "(i ->> 'qty')::numeric")
	value("(select max(‸q) from json_array_elements(doc) as q)", "cannot be ordered")
	value("(‸select q, q from unnest(ns) as q)", "must select one value")
	value("(‸select sum(q) from unnest(ns) as q order by 1)", "inside the aggregate")
	value("exists (‸select count(*) from unnest(ns))", "always has one row")
	value("(select ‸string_agg(q.sku) from unnest(items) as q)", "does not take 1 arguments")
	nested := "1"
	for i := range 9 {
		nested = fmt.Sprintf("(select %s from unnest(ns) as q%d)", nested, i)
		if i == 0 {
			nested = "‸" + nested
		}
	}
	value(nested, "nested more than 8 deep")
}

// The generator writes only valid subqueries. This test passes operands of any type to them.
func TestSubqueriesOfAnyOperands(t *testing.T) {
	operands := append(fieldname.Of(newTable(7, 0).Values.Shape().Fields), "null", "'1'", "1.5", "interval '1 day'", "'::1'::inet", "array[j, 1]", "doc::jsonb",
		"q", "q", "q", "q", "e", "e.tags", "d / 3", "_twg_index", "__kafka_key", "(select count(*) from unnest(e.tags) as w where w > s)")
	sources := []string{"unnest(ns) as q", "unnest(items) as q", "unnest(e.tags) as q", "unnest(array[1, 2]) as q", "jsonb_each(doc) as q", "json_array_elements(#) as q",
		"unnest(ns) as p left join unnest(e.tags) as q on p > j"}
	templates := []string{"(select # from @ limit 1)", "(select distinct # from @ order by # desc limit 1)", "array(select # from @ order by #)",
		"# in (select # from @)", "exists (select from @ where # is null)", "(select # from @).*", "unnest(array(select # from @))"}
	for _, name := range syntax.Aggregates {
		templates = append(templates, "(select "+name+"(#) from @)", "(select "+name+"(distinct #) filter (where b) from @)", "(select "+name+"(#, # order by #) from @)")
	}
	g, rows, ran := newGenerator(9), newTable(9, 5), 0
	for range cases(1000) {
		item := strings.Replace(g.one(templates), "@", g.one(sources), 1)
		for strings.Contains(item, "#") {
			item = strings.Replace(item, "#", g.one(operands), 1)
		}
		if !strings.HasSuffix(item, "*") {
			item += " as v"
		}
		if refusedOrRepeatable(t, rows.Rows, "select "+item+" from t, unnest(items) as e", "true") {
			ran++
		}
	}
	if ran < 200 {
		t.Errorf("only %d queries were valid", ran)
	}
}
