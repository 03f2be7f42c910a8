package sql

import (
	"strings"
	"testing"
)

func TestJSONColumnsWorkLikeJSONB(t *testing.T) {
	f := func(document, expression, want string) {
		t.Helper()
		if !strings.HasPrefix(want, "column v") {
			want = `{"v":` + want + "}"
		}
		wantOutcomes(t, rowsOf(jsonText, document), nil, "select "+expression+" as v from t", want)
	}
	const order = `{"total":1.50,"card":"4111","tags":["a"]}`
	f(order, `(x - 'card' || '{"paid": true}')::text`, `"{\"paid\": true, \"tags\": [\"a\"], \"total\": 1.50}"`)
	f(order, `x -> 'tags' || ' and more'`, `"[\"a\"] and more"`)
	f(order, `x @> '{"total": 1.5}' and x ? 'card' and x['tags'][0] = '"a"'`, "true")
	f(order, `(x -> 'total')::integer`, "2")
	f(order, `(x -> 'card')::integer`, `column v: the JSON value is not a number; to convert a string or a JSON null, extract it with ->> or #>> '{}'`)
	f(order, `coalesce(x, '{}'::jsonb) #- '{tags,0}' #>> '{tags}'`, `"[]"`)
	f(`[1, "b"]`, `x[(x ->> 0)::numeric(38,18)]`, `"b"`)
	f(`[0.5]`, `x[(x ->> 0)::float8]`, "column v: "+errFraction.Error())
	f(`"a"`, `x::jsonb ->> 0`, `"a"`)
	f(`["\u0000"]`, `x::jsonb`, `column v: \u0000 cannot be converted to text`)
	f(strings.Repeat("[", 1001)+strings.Repeat("]", 1001), `json_build_array(x)`, "column v: the JSON value would be nested too deeply")
	f("["+strings.Repeat("1e900,", 20_000)+"0]", `x::jsonb`, "column v: "+errTooLong.Error())
}

func TestSelectedJSONBIsStoredAsJSON(t *testing.T) {
	in := rowsOf(jsonText, `[{"b":1,"a":2}]`)
	for _, query := range []string{"select x::jsonb as v from t", "select v from (select x::jsonb as v from t) as inner_query"} {
		if got := compileChain(t, in, nil, query)[0].Fields()[0].Type; TypeName(got) != "json" {
			t.Errorf("%s has the type %s", query, TypeName(got))
		}
	}
}

func TestRecordedPlanStillJoinsJSONAsText(t *testing.T) {
	in, q := rowsOf(jsonText, `{"a":1}`), must(Parse(`select x || '{}' as v from t`, nil))
	got := run(t, must(q.Original().Compile(in.Values.Shape().Fields, false, nil)), in).byRecord()[0]
	if want := `{"v":"{\"a\":1}{}"}`; !q.Revised() || got != want {
		t.Errorf("got %s, want %s; revised: %v", got, want, q.Revised())
	}
}
