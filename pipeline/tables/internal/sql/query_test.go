package sql

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func wantOutcomes(t *testing.T, in Rows, rules map[string]string, query string, want ...string) {
	t.Helper()
	if got, _ := compileChain(t, in, rules, strings.Split(query, ";")...).derive(t, in); !slices.Equal(got, want) {
		t.Errorf("%s\n got: %q\nwant: %q", query, got, want)
	}
}

func TestColumnsOfResult(t *testing.T) {
	in := newRows([]column.Field{field("orderId", integer), field("price", money), field("addr", address), field("items", column.ListOf(line))}, 0, nil)
	f := func(query, want string) {
		t.Helper()
		var got []string
		for _, f := range compileChain(t, in, nil, query)[0].Fields() {
			got = append(got, f.Name+" "+TypeName(f.Type))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s\n got: %s\nwant: %s", query, strings.Join(got, ", "), want)
		}
	}
	f("select * from t", "orderId integer, price numeric(12,2), addr struct, items list")
	f(`SELECT ORDERID, o.price::text, Addr.Geo.Lat, upper(addr.city), items.sku, 1 "One" FROM t AS o`, "orderId integer, price text, lat double precision, upper text, sku list, One integer")
	f("select addr.* from t", "city text, geo struct")
	f("select i.*, i.ordinality as n from t, unnest(items) with ordinality as i", "sku text, qty bigint, price numeric(12,2), tags list, n bigint, _twg_index integer")
	f("select orderid + 1 as a, price * 1.2 as b, price / 3 as c, round(price / 3, 2) as d, null as e from t", "a bigint, b numeric(38,3), c numeric, d numeric(38,2), e text")
}

func TestMetadata(t *testing.T) {
	in := rowsOf(bigint, "1", "2")
	in.Records[0] = record.Record{Key: []byte("k"), Value: []byte("<a/>"), Offset: 7, Timestamp: 1500, Headers: []record.Header{{Key: "h", Value: []byte("1")}, {Key: "h", Value: []byte("2")}}}
	in.Records[1] = record.Record{Value: []byte{}, Offset: 9, Timestamp: -1}
	wantOutcomes(t, in, nil, "select * from t", `{"x":1}`, `{"x":2}`)
	wantOutcomes(t, in, nil, `select x from t; select __kafka_topic as t, __kafka_partition as p, __kafka_offset as o, __kafka_timestamp as at, __kafka_key::text as k,
		convert_from(__kafka_value, 'UTF8') as v, header('h')::text as h, __kafka_tombstone as d from t`,
		`{"t":"orders","p":2,"o":7,"at":"1970-01-01T00:00:01.5Z","k":"\\x6b","v":"<a/>","h":"\\x32","d":false}`, `{"t":"orders","p":2,"o":9,"v":"","d":false}`)
}

func TestTombstone(t *testing.T) {
	in := rowsOf(column.ListOf(bigint), `["1"]`, `["-1"]`)
	in.Values.AppendNull()
	in.Records = append(in.Records, record.Record{Key: []byte("k")})
	const first, second = `{"n":1}`, `{"n":-1}`
	wantOutcomes(t, in, nil, "select x[1] as n from t; select * from t", first, second, "null")
	wantOutcomes(t, in, nil, "select x[1] as n from t where x[1] > 0", first, "", "")
	wantOutcomes(t, in, nil, "select x[1] as n from t where x[1] > 0 or __kafka_tombstone", first, "", "null")
	wantOutcomes(t, in, map[string]string{"positive": "n > 0"}, "select x[1] as n from t", first, "rule positive: is false", "null")
	wantOutcomes(t, in, nil, "select n from t, unnest(x) as n", `{"n":1,"_twg_index":0}`, `{"n":-1,"_twg_index":0}`, "")

	r := run(t, compileChain(t, in, nil, "select __kafka_key as k, __kafka_value as v from t")[0], in)
	if key := r.Values.Column(0).Value(2); string(key.Bytes()) != "k" || !r.Values.Column(1).Value(2).Null() {
		t.Errorf("the tombstone has the key %q, or a value", key.Bytes())
	}
}

func TestIndexes(t *testing.T) {
	in := rowsOf(column.ListOf(line), `[{"sku":"a","tags":["p","q"]},{"sku":"b"},{"sku":"c","tags":["r"]}]`, `[]`, `[{"sku":"d","tags":["s"]}]`)
	f := func(query, first, last string) { t.Helper(); wantOutcomes(t, in, nil, query, first, "", last) }
	f("select sku from t, unnest(x) where sku <> 'a'", `{"sku":"b","_twg_index":1}{"sku":"c","_twg_index":2}`, `{"sku":"d","_twg_index":0}`)
	f("select sku from t, unnest(x); select * from t where _twg_index <> 1", `{"sku":"a","_twg_index":0}{"sku":"c","_twg_index":2}`, `{"sku":"d","_twg_index":0}`)
	const firstTags, lastTags = `{"g":"p","_twg_index":0}{"g":"r","_twg_index":2}`, `{"g":"s","_twg_index":0}`
	f("select g from t, unnest(x) as i, unnest(i.tags) as g where g <> 'q'", firstTags, lastTags)
	f("select tags from t, unnest(x); select g from t, unnest(tags) as g where g <> 'q'", firstTags, lastTags)
}

// These are the differences from PostgreSQL, and the cases that the generated queries do not reach.
func TestExpressions(t *testing.T) {
	f := func(typ column.Type, value, expression, want string) {
		t.Helper()
		if !strings.HasPrefix(want, "column v") {
			want = `{"v":` + want + "}"
		}
		wantOutcomes(t, rowsOf(typ, value), nil, "select "+expression+" as v from t", strings.Replace(want, `"v":null`, "", 1))
	}
	f(integer, "2147483647", "x + x", "4294967294")
	f(float32Type, "0.1", "x::text", `"0.10000000149011612"`)
	f(double, "NaN", "x::numeric", "column v: numeric value out of range")
	f(double, "1e23", "x::text", `"9.999999999999999e+22"`)
	f(double, "0.1", "x * 10::float8 - 1", "0") // 5.55e-17 with a fused multiply-add
	f(column.Number(), "0.000000000000000001", "x * 0.5", "column v: the value does not fit numeric(38,18); round it, or convert it to another type")
	f(text, "0", "try_cast(1 / x::int as text)", "column v: division by zero")
	f(text, "x", "try_cast(x as date)", "null")
	f(text, "1/8/1999", "x::date", "column v: invalid input for type date")
	f(date, "9999-12-31", "x + 1", "column v: the time is outside the years 1 to 9999")
	f(address, "{}", "x is null", "false")
	f(jsonText, "null", "json_elements(x)", "null")
	f(text, "NaN", "json_valid(x)", "false")
	f(text, `{"a": "\ud800"}`, "x::json", "column v: invalid input for type json")
	f(jsonText, `["\u0000"]`, "x ->> 0", `column v: \u0000 cannot be converted to text`)
	f(line, `{"sku":"a","price":"1.50","tags":[null]}`, "to_json(x)", `{"sku":"a","price":1.50,"tags":[null]}`)
	f(text, "ä b", `regexp_replace(x, '\b\w', '#')`, `"# b"`)
	f(column.ListOf(bigint), numbers(3*elementChunk+1), "list_sum(x)", "769")
	f(column.ListOf(column.Type{Kind: column.Text, Numeric: true}), `["1`+strings.Repeat("0", 400)+`"]`, "list_contains(x, 1::float8)", "column v: numeric value out of range")
	f(text, "3.2.2026 7:05", "to_timestamp(x, 'DD.MM.YYYY HH24:MI')", `"2026-02-03T07:05:00Z"`)
	f(text, "2026-02-03 -00:30", "to_timestamp(x, 'yyyy-mm-dd TZH:TZM')", `"2026-02-03T00:30:00Z"`)
	for _, wrong := range []string{"30.02.2026", "3-2-2026", "3.2.26", "3.2.2026 ", "3.13.2026", ""} {
		f(text, wrong, "to_date(x, 'DD.MM.YYYY')", "column v: "+errTimeFormat.Error())
	}
}

type countingCaller struct{ calls int }

func (c *countingCaller) Call(_ context.Context, args *column.Batch, result *column.Column) (map[int]string, error) {
	c.calls++
	for row := range args.Rows() {
		n := args.Column(0).Value(row).Int()
		result.Child(0).AppendInt64(n / 10)
		result.Child(1).AppendInt64(n % 10)
		result.End()
	}
	return nil, nil
}

func TestStarCallsAFunctionOnce(t *testing.T) {
	in, caller := rowsOf(bigint, "42"), new(countingCaller)
	p := must(compileFor(in, "select digits(x).* from t", nil,
		Function{Name: "digits", Takes: []column.Type{bigint}, Returns: structOf(field("tens", bigint), field("ones", bigint)), Caller: caller}))
	if got := run(t, p, in).byRecord()[0]; got != `{"tens":4,"ones":2}` || caller.calls != 1 {
		t.Errorf("%d calls give %s", caller.calls, got)
	}
}

func BenchmarkTypicalQuery(b *testing.B) {
	const rows = 5000
	fields := []column.Field{field("id", text), field("status", text), field("amount", money), field("created", timestamptz), field("addr", address), field("items", column.ListOf(bigint))}
	g := newGenerator(1)
	values := [][]string{{"550e8400-e29b-41d4-a716-446655440000"}, {"CREATED", "PAID", "SHIPPED", "RETURNED"}, {"1234.56", "789.00"}, {"2026-01-02 03:04:05"},
		{`{"city":"Hamburg"}`, `{"city":"Lyon"}`}, {numbers(1), numbers(3)}}
	in := newRows(fields, rows, func(c *column.Column, _, i int) { appendSample(c, g.one(values[i])) })
	p := compileChain(b, in, nil, `select id, lower(status) as status, amount * 1.2 as gross, upper(addr.city) as city, date_trunc('hour', created) as hour,
		list_length(items) as lines from t where status <> 'RETURNED' and amount >= 100`)[0]
	out := column.NewBatch(&column.Shape{Fields: p.Fields()})
	b.ReportAllocs()
	for b.Loop() {
		out.Truncate(0)
		must(p.Run(b.Context(), in, out))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*rows), "ns/record")
}
