package sql

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// valueRules are the generated expressions of the later functions on scalar values and lists.
var valueRules = map[string][]string{
	"text": {`regexp_replace({text}, '\w', '*', 'g')`, `regexp_replace({text}, '[^[:alnum:]\s]', '', 'g')`, `regexp_replace({text}, '[[:upper:]]\W', '#', 'gi')`,
		`substring({text} from '[0-9]+')`, `substring({text}, '(a)?[[:lower:]]')`, "substring({text} for {small?})", `regexp_substr({text}, '(\S)\S')`,
		"initcap({text})", "translate({text}, 'aéba', {text?})", "reverse({text})", "chr({small} + 3)", "to_hex({int})", `({text} || E'\t\u00e9\\')`,
		"overlay({text} placing {text?} from {small?})", "overlay({text} placing '**' from 2 for {small?})", "concat_ws({text?}, {text}, null, {bool}, {num})",
		"{text}::varchar(3)::text", "(string_to_array({text}, {text?}))[{small?}]", "array_to_string(string_to_array({text}, ',', ''), '|')", "array_to_string(ns, {text?})",
		`array_to_string(regexp_split_to_array({text}, '\s*'), '|')`, "array_to_string(regexp_split_to_array({text}, 'A|,', 'i'), '|')",
		"array_to_string(array[d, {int}, null], ' ')", `('{ a, "b,\"c" , NULL}'::text[])[{small}]`},
	"int": {"ascii({text})«::bigint»", "character_length({text})«::bigint»", "regexp_count({text}, 'a*')«::bigint»", "{int}::smallint«::bigint»",
		"cardinality(string_to_array({text}, null))«::bigint»", "array_length(ns, 1)«::bigint»", "(array[i, j, 3])[{small?}]"},
	"bool": {`({text} ~ '^[[:alpha:] ]+$')`, `regexp_like({text}, '[[:punct:]]l', 'i')`, "({int} = any(array[1, 2, j]))", "({int} <> all('{0,1,null}'))", "({int} = any(ns))",
		"({num} > all(ns))", "({int} <= some(ns))", "({text} like any(array['a%', '%c']))", "({text} not ilike all(array['H%', '_']))", "({text} = any(string_to_array(s, ',')))",
		"({date} < any(array['2000-01-01', '2024-03-01']::date[]))", "({int} = any(array[]::bigint[]))"},
}

func init() {
	for kind, rules := range valueRules {
		addRules(kind, rules...)
	}
	laterals = append(laterals, lateral{", unnest(string_to_array(s, ',')) with ordinality as e(x, k)", "k", map[string][]string{"text": {"x"}}})
}

// valueOf returns the result of an expression over a column x, or the cause of its failure.
func valueOf(t *testing.T, version func(*Query) *Query, typ column.Type, value, expression string) string {
	t.Helper()
	in := rowsOf(typ, value)
	q, err := Parse("select "+expression+" as v from t", nil)
	if err != nil {
		return err.Error()
	}
	p, err := version(q).Compile(in.Values.Shape().Fields, false, nil)
	if err != nil {
		return err.Error()
	}
	got := run(t, p, in).byRecord()[0]
	if got == "{}" {
		return "null"
	}
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(got, "column v: "), `{"v":`), "}")
}

func current(q *Query) *Query { return q }

// The original results are those of release 0.2.0.
func TestRevisedResults(t *testing.T) {
	f := func(value, expression, original, want string) {
		t.Helper()
		if !must(Parse("select "+expression+" as v from t", nil)).Revised() {
			t.Errorf("%s does not get a new plan version", expression)
		}
		if got := valueOf(t, (*Query).Original, text, value, expression); got != original {
			t.Errorf("%s of %s was %s, and is now %s in a recorded plan", expression, value, original, got)
		}
		if got := valueOf(t, current, text, value, expression); got != want {
			t.Errorf("%s of %s is %s, want %s", expression, value, got, want)
		}
	}
	f("José Müller 山田", `regexp_replace(x, '\w', '*', 'g')`, `"***é *ü**** 山田"`, `"**** ****** **"`)
	f("José Müller", `regexp_replace(x, '[^[:alnum:]]', '', 'g')`, `"JosMller"`, `"JoséMüller"`)
	f("José Müller", `x ~ ('^[[:alpha:] ]+' || '$')`, "false", "true")
	f("a\u3000b", `(regexp_match(x, '\S+'))[1]`, "\"a\u3000b\"", `"a"`)
	f("ref 2026", "substring(x from '2026')", `""`, `"2026"`)
}

func TestUnchangedQueriesAreNotRevised(t *testing.T) {
	const query = `select substring(s from 2) as a, s ~ '^[a-z]\d\\w' as b, s::bigint as c, date '2026-01-01' as d from t`
	if must(Parse(query, nil)).Revised() {
		t.Error("the query gets a new plan version")
	}
}

func TestColumnNamedArray(t *testing.T) {
	in := newRows([]column.Field{field("array", column.ListOf(bigint))}, 1, func(c *column.Column, _, _ int) { appendSample(c, `["7"]`) })
	wantOutcomes(t, in, nil, "select array[1] as a, array[1, 2] as b from t", `{"a":7,"b":[1,2]}`)
}

func TestConfiguredFunctionHidesALaterBuiltIn(t *testing.T) {
	for _, name := range []string{"initcap", "cardinality"} {
		in := rowsOf(bigint, "42")
		p := must(compileFor(in, "select "+name+"(x).ones from t", nil,
			Function{Name: name, Takes: []column.Type{bigint}, Returns: structOf(field("tens", bigint), field("ones", bigint)), Caller: new(countingCaller)}))
		if got := run(t, p, in).byRecord()[0]; BuiltIn(name) || got != `{"ones":2}` {
			t.Errorf("%s gives %s", name, got)
		}
	}
}
