package sql

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/advice"
)

// valueRules are the generated expressions of the later functions on scalar values and lists.
var valueRules = map[string][]string{
	"text": {`regexp_replace({text}, '\w', '*', 'g')`, `regexp_replace({text}, '[^[:alnum:]\s]', '', 'g')`, `regexp_replace({text}, '[[:upper:]]\W', '#', 'gi')`,
		`substring({text} from '[0-9]+')`, `substring({text}, '(a)?[[:lower:]]')`, "substring({text} for {small?})", `regexp_substr({text}, '(\S)\S')`,
		`regexp_replace({text}, '\m\w', '*', 'g')`, `regexp_replace({text}, '\y', '|', 'g')`, `regexp_replace({text}, '\Y(.)\M', '<\1>', 'gi')`,
		`array_to_string(regexp_split_to_array({text}, '\M\W*'), '|')`, `regexp_replace({text}, '\x0e4|\x9', '#', 'g')`,
		"initcap({text})", "translate({text}, 'aéba', {text?})", "reverse({text})", "chr({small} + 3)", "to_hex({int})", `({text} || E'\t\u00e9\\')`,
		"overlay({text} placing {text?} from {small?})", "overlay({text} placing '**' from 2 for {small?})", "concat_ws({text?}, {text}, null, {bool}, {num})",
		"{text}::varchar(3)::text", "(string_to_array({text}, {text?}))[{small?}]", "array_to_string(string_to_array({text}, ',', ''), '|')", "array_to_string(ns, {text?})",
		`array_to_string(regexp_split_to_array({text}, '\s*'), '|')`, "array_to_string(regexp_split_to_array({text}, 'A|,', 'i'), '|')",
		"array_to_string(array[d, {int}, null], ' ')", `('{ a, "b,\"c" , NULL}'::text[])[{small}]`,
		"{span}::text", "{inet}::text", "host({inet})", "concat({inet}, {span})", "set_masklen({inet}::cidr, {small?} * 8)::text", "({tz}::time + {span})::text",
		"make_time({small}, {small?} * 7, d)::text", "to_char({tz}, 'FMDD FMMonth FMHH12 WW W D FF2 FMMS OF TZH:TZM FMDay FMYY')"},
	"bytes": {"sha384({bytes})", "sha512({bytes})"},
	// The last bit of a function depends on PostgreSQL's C library, so the result is rounded to a real.
	"float": {"sqrt({float})", "radians({float})", "degrees({float})", "({float} * pi())", "sign({float})", "sign({int})", "exp({float})::real::float8", "ln({float})::real::float8",
		"log({float})::real::float8", "log10({int})::real::float8",
		"power({float}, {float?})::real::float8", "pow({int}, {small?})::real::float8", "({float} ^ 2)::real::float8",
		"sin({float})::real::float8", "cos({float})::real::float8", "tan({float})::real::float8", "asin({float})::real::float8", "acos({float} / 100)::real::float8",
		"atan({float})::real::float8", "atan2({float}, {float?})::real::float8",
		"date_part('second', {tz})", "date_part('milliseconds', {span})", "date_part('epoch', {span})", "date_part('epoch', t)", "date_part('doy', {date})"},
	"num": {"sign({num})", "extract(epoch from {span})", "extract(day from {span})", "extract(hour from {span})", "extract(second from {span})", "extract(month from {span})",
		"extract(year from {span})", "extract(minute from {span})", "extract(epoch from {tz}::time)", "extract(minute from {ts}::time)"},
	"date": {"date({tz})", "make_date(2024, {small} + 3, {small?} * 4 + 1)", "date(to_char({date}, 'FMMonth FMDD, YYYY'))", "to_date({ts}::text, 'YYYY-MM-DD')",
		"to_date(to_char({date}, 'Day Month DD YY'), 'Day Month DD YY')", "to_char({tz}, 'YYYY/MM/DD HH24:MI')::date"},
	"ts": {"({ts} + {span})", "({date} - {span})", "({date} + {tz}::time)", "timezone(tz, {tz})", "{ts}::timestamp(2)", "make_timestamp(2026, {small}, 28, 23, 59, d)",
		"date_bin('36 hours', {ts}, timestamp '1900-01-01 00:10')", "to_char({ts}, 'Dy Mon DD HH12:MI:SS AM YYYY')::timestamp"},
	"tz": {"({tz} + {small} * interval '1 day')", "({span} + {tz})", "{tz}::timestamp(0) with time zone", "date_trunc('day', {tz}, tz)", "date_trunc('hour', {tz}, 'Asia/Kathmandu')",
		"date_trunc('month', {tz}, 'Europe/Berlin')", "make_timestamptz(2026, 10, 25, {small}, 30, 0.5, tz)", "date_bin(interval '15' minute, {tz}, '1900-01-01')",
		`to_char({ts}, 'YYYYMMDD"T"HH24MISS.US"Z"')::timestamptz`, `to_char({ts}, 'Dy, DD Mon YYYY HH24:MI:SS "-0330"')::timestamptz`, "(l::text || ' ' || tz)::timestamptz",
		"to_timestamp(to_char({ts}, 'Dy, DD Month YY HH12:MI AM'), 'Dy, DD Month YY HH12:MI AM')"},
	"int": {"ascii({text})«::bigint»", "character_length({text})«::bigint»", "regexp_count({text}, 'a*')«::bigint»", "{int}::smallint«::bigint»",
		"cardinality(string_to_array({text}, null))«::bigint»", "array_length(ns, 1)«::bigint»", "(array[i, j, 3])[{small?}]",
		"hashtext({text})«::bigint»", "({int} & {int?})", "({int} | {int?})", "({int} # {int?})", "({int} << 3)", "({int} >> {small?})", "masklen({inet})«::bigint»", "family({inet})«::bigint»"},
	"bool": {`({text} ~ '^[[:alpha:] ]+$')`, `regexp_like({text}, '[[:punct:]]l', 'i')`, "({int} = any(array[1, 2, j]))", "({int} <> all('{0,1,null}'))", "({int} = any(ns))",
		"({num} > all(ns))", "({int} <= some(ns))", "({text} like any(array['a%', '%c']))", "({text} not ilike all(array['H%', '_']))", "({text} = any(string_to_array(s, ',')))",
		"({date} < any(array['2000-01-01', '2024-03-01']::date[]))", "({int} = any(array[]::bigint[]))",
		"({span} > {span?})", "({span} in ('24 hours', '0'))", "({inet} << {inet?})", "({inet} <<= '10.0.0.0/8')", "({inet} >> {inet?})", "({inet} >>= {inet?})", "({inet} && {inet?})",
		"({inet} < {inet?})", "({inet} << any(array['10.0.0.0/8', '2001:db8::/32']::cidr[]))"},
}

// valueCauses are the causes of their failures.
var valueCauses = "the number is not that of a character|cannot take square root of a negative number|cannot take logarithm of zero or of a negative number|" +
	"the power is undefined or complex|input is out of range|invalid mask length|interval out of range|" + errTimeField.Error() + "|" + errTimeFormat.Error()

func init() {
	extended["span"] = kindRules{[]string{"(t - l)", "(j * interval '1 day')", "age(day, l)"}, []string{"interval '1.5 months -2h'", "interval 'P1Y2DT3M'", "interval '1 day 02:03:04.5 ago'"},
		[]string{"({tz} - {tz?})", "age({ts}, {ts?})", "({span} + {span?})", "({span?} - {span})", "(- {span})", "({span?} * ({small} / 7::float8))", "({span?} / {small})",
			"(j || '.25 weeks')::interval", "{span}::text::interval", "({tz}::time - {ts}::time)"}}
	extended["inet"] = kindRules{[]string{"('10.' || abs(j) || '.2.3')::inet", "('2001:db8::' || abs(j) || '/64')::inet", "('9.0.0.' || j || '/7')::inet"},
		[]string{"inet '10.2.0.0/15'", "cidr '::/0'::inet"}, []string{"network({inet})::inet", "set_masklen({inet}, {small} * 8)"}}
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
	f("Sun, 01 Mar 2026 09:30:00 GMT", "x::timestamptz", "invalid input for type timestamptz", `"2026-03-01T09:30:00Z"`)
	f("2026/03/01 09:30:00Z", "try_cast(x as date)", "null", `"2026-03-01"`)
	f("2026-03-01 09:30:00", "to_date(x, 'YYYY-MM-DD')", errTimeFormat.Error(), `"2026-03-01"`)
}

func TestUnchangedQueriesAreNotRevised(t *testing.T) {
	const query = `select substring(s from 2) as a, s ~ '^[a-z]\d\\w' as b, s::bigint as c, date '2026-01-01' as d,
		__kafka_timestamp::date as e, to_timestamp(i)::date + interval '1 day' as f from t`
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

// The digests are test case 2 of RFC 4231 and of RFC 2202.
func TestKeyedHash(t *testing.T) {
	keyed := func(q *Query) *Query { return q.WithSecrets(map[string]string{"k": "Jefe"}) }
	f := func(expression, want string) {
		t.Helper()
		if got := valueOf(t, keyed, text, "what do ya want for nothing?", expression); !strings.Contains(got, want) || strings.Contains(got, "Jefe") {
			t.Errorf("%s gives %s, want %s", expression, got, want)
		}
	}
	f("encode(hmac(x, secret('k'), 'sha256'), 'hex')", `"5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"`)
	f("encode(hmac(x::bytea, secret('k'), 'SHA1'), 'hex')", `"effcdf6ae5eb2fa2d27416d5f184df9c259a7c79"`)
	f("hmac(x, 'Jefe', 'sha256')", "must not be in the query")
	f("hmac(x, secret('Jefe'), 'sha256')", "no secret of this name")
	f("hmac(x, secret('k'), 'Jefe')", "unknown hash function")
	for _, leak := range []string{"secret('k')", "secret('k')::text", "md5(x || secret('k'))", "to_json(secret('k'))", "coalesce(secret('k'))", "array[secret('k')]",
		"json_build_array(secret('k'))", "to_jsonb(secret('k'))", "concat(secret('k'))"} {
		f(leak, "a secret can only be the key of hmac")
	}
}

func TestUnsupportedExpressionsSayWhatToWrite(t *testing.T) {
	f := func(expression, want string) {
		t.Helper()
		wantMistake(t, "select "+expression+" as v from orders", want)
	}
	f("s ‸similar to 'a%'", "use like, or a regular expression")
	f("s ‸not rlike 'a'", "s !~ 'pattern'")
	f(`s ‸collate "C"`, "lower(s) ignores case")
	f("s like 'a#%' ‸escape '#'", "remove escape")
	f("i ‸between symmetric 2 and 1", "least(a, b)")
	f("(i‸, j) = (1, 2)", "compare each value")
	f("‸[1, 2]", "array[a, b]")
	f("ns[1‸:2]", "use unnest with ordinality")
	f("i = any(‸'{{1},{2}}')", "with one dimension")
	f("s = any(‸doc)", "doc ? 'string'")
	f("s ‸like any(items.sku)", "use unnest")
	f("s‸::text[]", "use string_to_array")
	f("‸ns @> ns", "x = any (list)")
	f("make_interval(days ‸=> j)", "n * interval '1 day'")
	f("doc ‸@? '$.a'", "use #>>")
	f("i = ‸$1", "write the value")
	f("‸format('%s', s)", "concat")
	f("‸datediff(t, l)", "extract(epoch from later - earlier)")
	f("‸to_char(d, '999.99')", "round(x, 2)::text")
	f("‸frobnicate(s)", "a stream can add its own")
	f("s::‸char(3)", "use text")
	f(`s ~ ‸'a\Z'`, `write \z`)
	f(`s ~ ‸'\x7fffffff'`, "invalid escape")
	f("doc[‸1.0]", "must be an integer or text")
	f("doc[‸b]", "must be an integer or text")
	f("to_jsonb(‸orders)", "jsonb_build_object('a', a")
	f("to_jsonb(‸orders.*)", "jsonb_build_object('a', a")
	f("‸jsonb_to_record(doc)", "(i ->> 'qty')::int")
	wantMistake(t, "select x.a from orders, ‸jsonb_to_recordset(doc) as x(a int, b text)", "(i ->> 'qty')::int")
	wantMistake(t, "select x.a from orders, ‸json_populate_recordset(null, doc) as x", "(i ->> 'qty')::int")
	f("‸interval '1 day'", "extract(epoch from")
}

func TestAdviceIsOnlyForWhatIsMissing(t *testing.T) {
	for name := range advice.Functions {
		if slices.Contains(functionNames(), name) {
			t.Errorf("the function %s exists", name)
		}
	}
	for name, instead := range advice.Types {
		if _, ok := typeNames[strings.Fields(instead)[0]]; !ok || typeNames[name].Kind != 0 {
			t.Errorf("the type %s exists, or %s does not", name, instead)
		}
	}
}

// These are results of PostgreSQL that the generated queries do not reach, and differences from it.
func TestValues(t *testing.T) {
	f := func(value, expression, want string) {
		t.Helper()
		if got := valueOf(t, current, text, value, expression); got != want {
			t.Errorf("%s of %s is %s, want %s", expression, value, got, want)
		}
	}
	f("192.168.1.77", "set_masklen(x::cidr, 24)", `"192.168.1.0/24"`)
	f("192.168.1.77", "x::inet", `"192.168.1.77"`)
	f("192.168.1.77/24", "x::cidr", "invalid input for type cidr: the address has bits set beyond its mask")
	f("010.0.0.1", "try_cast(x as inet)", "null")
	f("2026-10-25 00:30Z", "date_trunc('hour', x::timestamptz, 'Europe/Berlin')", `"2026-10-25T00:00:00Z"`)
	f("1 day 1 day", "x::interval::text", `"2 days"`)
	f("200000000 years", "x::interval::text", "interval out of range")
	f("2000000000 days", "date '2026-01-01' + x::interval", errTimeRange.Error())
	f("1 month", "date_bin(x::interval, timestamp '2026-01-01', '2000-01-01')", errStride.Error())
	f("2026-03-01 and more", "to_date(x, 'YYYY-MM-DD')", errTimeFormat.Error())
	f("2026-03-01 09:30+02", "to_timestamp(x, 'YYYY-MM-DD HH24:MI')", errTimeFormat.Error())
	f("1.1", "power(x::numeric, 2)", "1.2100000000000002")
	f("8", "log(2, x::int)", "3")
	f("", "overlay('ab' placing x from null for -1)", "null")
	f("", "make_timestamp(2026, 13, 1, 0, 0, nullif(x, '')::float8)", "null")
}

// TestResultsAreStable has the first version. These expressions compute with floats, and `make arm64` runs
// them on another processor.
func TestFloatResultsAreStable(t *testing.T) {
	rows, hash := newTable(6, 200), sha256.New()
	for _, e := range []string{"sqrt(f)", "exp(f)", "ln(f)", "log(d, f)", "d ^ f", "sin(f) * cos(d) + tan(n)", "asin(f / 1e6)", "acos(1 / d)", "atan2(f, r)", "degrees(f) + radians(d)",
		"((t - l) * f)::text", "(interval '1 month 1 day 1 sec' / d)::text", "(d || ' months')::interval::text", "date_part('epoch', age(t, l))", "date_part('second', t)",
		"make_time(1, 2, abs(f) % 60)", "hashtext(s)"} {
		fmt.Fprintln(hash, run(t, compileChain(t, rows.Rows, nil, "select "+e+" as v from orders")[0], rows.Rows).byRecord())
	}
	if got, want := fmt.Sprintf("%.8x", hash.Sum(nil)), "d261e007ee05e667"; got != want {
		t.Errorf("the digest of the results is %s, want %s", got, want)
	}
}
