package sql

import (
	"errors"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// wantMistake checks the error of a query over the samples. ‸ marks its place.
func wantMistake(t *testing.T, marked, want string) {
	t.Helper()
	before, after, _ := strings.Cut(marked, "‸")
	line, col := 1+strings.Count(before, "\n"), 1+len([]rune(before[strings.LastIndex(before, "\n")+1:]))
	_, err := compileFor(newTable(1, 0).Rows, before+after, nil)
	if e, ok := errors.AsType[*Error](err); !ok || e.Line != line || e.Column != col || !strings.Contains(e.Text, want) {
		t.Errorf("%.200s\n got: %v\nwant: line %d, column %d: %s", marked, err, line, col, want)
	}
}

func TestSyntaxErrors(t *testing.T) {
	f := func(query, want string) { t.Helper(); wantMistake(t, query, want) }
	f("‸", "expected select, found the end of the query")
	f("select i, ‸from orders", "expected an expression, found the keyword from")
	f("select i\nfrom orders\n\twhere s = 'ä' and i ‸== 1", "== is not an operator; use =")
	f("select ‸'a from orders", "the closing ' is missing")
	f("select ‸`i` from orders", `use ' for strings and " for names`)
	f("select i ‸/* a /* b */ */ from orders", "comments cannot be nested")
	f(`select ‸e'\xff' as v from orders`, "not valid UTF-8")
	f("select ‸1st from orders", "quote a name that begins with a digit")
	f("select (i + 1 ‸as v from orders", `expected ), found "as"`)
	f("select i ‸isnull from orders", "write is null")
	f("select case when b then 1 ‸from orders", "expected end")
	f("select i from orders; ‸select 1", "a table has one query")
	f("select i from orders, ‸other", "joins are not supported")
	f("select i from orders ‸group by i", "a row must depend on its own record only")
	f("select i from orders ‸limit 5", "limit is not supported")
	f("select ‸distinct i from orders", "distinct is not supported")
	f("select ‸count(*) from orders", "count(*) is not supported")
}

func TestNameErrors(t *testing.T) {
	f := func(query, want string) { t.Helper(); wantMistake(t, query, want) }
	f("select i,\n  ‸lables from orders", `table orders has no column "lables"; did you mean "labels"?`)
	f("select addr.‸ctiy from orders", `addr has no column "ctiy"; did you mean "city"?`)
	f("select item.‸amount from orders, unnest(items) as item", `there are ["sku" "qty" "price" "tags"]`)
	f(`select i from orders where s = ‸"pending"`, "strings take single quotes")
	f("select ‸uper(s) from orders", `unknown function "uper"; did you mean "upper"?`)
	f("select ‸now() as v from orders", "use __kafka_timestamp")
	f("select ‸current_date as v from orders", "use __kafka_timestamp")
	f("select ‸sum(i) from orders", "list_sum")
	f("select i from orders where ‸unnest(ns) > 0", "it belongs after from")
	f("select ‸__kafka_ofset as v from orders", `did you mean "__kafka_offset"?`)
	f("select ‸__kafka_headers as v from orders", "header('NAME')")
	f("select ‸_twg_index as v from orders", "only the rows below an unnest")
	f("select i::‸bigitn from orders", `did you mean "bigint"?`)
	f("select s::‸long from orders", "use bigint")
	f("select date_trunc(‸'huor', t) from orders", `did you mean "hour"?`)
	f("select t at time zone ‸'Europe/Berln' as v from orders", `did you mean "Europe/Berlin"?`)
	f("select t at time zone ‸'+02:00' as v from orders", "use UTC or a name such as Europe/Berlin")
	f("select ‸sku from orders, unnest(items) as a, unnest(items) as c", "is ambiguous")
	f("select 1 as v from orders, unnest(ns) as x, ‸unnest(items) as x", "already used")
}

func TestColumnErrors(t *testing.T) {
	f := func(query, want string) { t.Helper(); wantMistake(t, query, want) }
	f("select i ‸+ 1 from orders", "this column needs a name; add: as NAME")
	f("select i ‸in (1, 2) from orders", "this column needs a name")
	f("select *, ‸upper(s) as s from orders", `two columns are named "s"`)
	f("select ‸__kafka_offset from orders", "sinks add the column")
	f(`select ‸i as "_TWG_INDEX" from orders`, "sinks add the column")
	f("select ‸doc as _extra from orders", "reserved")
	f("select upper(addr‸.*) from orders", "* can only stand alone")
}

func TestTypeErrors(t *testing.T) {
	f := func(expression, want string) {
		t.Helper()
		wantMistake(t, "select "+expression+" as v from orders", want)
	}
	f("‸upper(i)", "upper does not accept (bigint); it takes (text). Convert values with ::")
	f("s ‸> 5", "> cannot combine text and integer; convert one of them with ::")
	f("i ‸|| j", "|| needs text on one side")
	f("b and ‸i", "expected boolean, found bigint")
	f("i = ‸'abc'", "invalid input for type bigint")
	f("i + 1 ‸/ 0", "division by zero")
	f("i‸::timestamptz", "to_timestamp converts seconds since 1970")
	f("t ‸- l", "use extract(epoch from")
	f("doc.‸a", "use ->> 'a'")
	f("labels.‸a", "use ['a']")
	f("doc ‸< doc", "extract text with ->>")
	f("coalesce(‸addr, addr)", "select one of its parts")
	f("list_sum(‸doc)", "json_elements turns a JSON array into a list")
	f("‸list_sum(items.sku)", "needs a list of numbers")
	f("items.tags.‸x", "unnest it first")
	f("‸nullif(i)", "nullif does not take 1 arguments")
	f("d::‸numeric(39,2)", "a precision from 1 to 38")
	f("t + ‸interval '1 fortnight'", "write numbers with units")
	f("extract(‸hour from day)", "a date has no hour")
	f("s ~ ‸s", "a pattern must be a constant string")
	f(`s ~ ‸'(a)\1'`, "without backreferences or lookaround")
	f("to_char(t, ‸'YYYY-MM-DDTHH24')", "put other letters in double quotes")
	f("to_date(s, ‸'DD.MM.YYYY Q')", "unknown or repeated pattern")
	f("to_date(s, ‸'DD.MM.')", "needs the pattern YYYY")
}

func TestRuleErrors(t *testing.T) {
	f := func(rule, want string) {
		t.Helper()
		_, err := compileFor(newTable(1, 0).Rows, "select d as gross from orders", map[string]string{"fine": "true", "positive": rule})
		if err == nil || err.Error() != want {
			t.Errorf("%s\n got: %v\nwant: %s", rule, err, want)
		}
	}
	f("gross >", "rule positive, line 1, column 8: expected an expression, found the end of the query")
	f("gross", "rule positive, line 1, column 1: expected boolean, found numeric(12,2); convert it with ::boolean")
	f("0 < d", `rule positive, line 1, column 5: a rule sees only the selected columns, and the result has no column "d"; there are ["gross"]`)
}

func TestFailureNamesItsPlace(t *testing.T) {
	f := func(query string, rules map[string]string, want string) {
		t.Helper()
		in := rowsOf(column.ListOf(text), `["1", "0", "secret"]`)
		if got, _ := compileChain(t, in, rules, query).derive(t, in); got[0] != want {
			t.Errorf("%s\n got: %s\nwant: %s", query, got[0], want)
		}
	}
	f("select x[3]::bigint as n from t", nil, "column n: invalid input for type bigint")
	f("select 1 as n from t where 1 / x[2]::int > 0", nil, "where: division by zero")
	f("select e::date from t, unnest(x) as e where e <> '1'", nil, "column e: invalid input for type date (element 1)")
	f("select e from t, unnest(json_elements(x[1]::json)) as e", nil, "unnest: the JSON value is not an array")
	f("select e from t, unnest(x) as e", map[string]string{"short": "length(e) < 3"}, "rule short: is false (element 2)")
	f("select x[4] as e from t", map[string]string{"set": "e <> ''"}, "rule set: is null")
	f("select x[3] as e from t", map[string]string{"number": "e::float8 > 0"}, "rule number: invalid input for type double precision")
}

// Failures go to the reject log, which forget does not erase. A cause that quotes a value differs from record
// to record, so a small vocabulary shows that none does.
func TestFailuresQuoteNoValue(t *testing.T) {
	causes := strings.Split(`division by zero|smallint out of range|bigint out of range|integer out of range|numeric out of range|real out of range|double precision out of range|`+
		`numeric value out of range|value out of range: overflow|value out of range: underflow|negative substring length not allowed|`+
		`field position must not be zero|invalid hexadecimal data|invalid byte sequence for UTF8|unknown time zone|the JSON value is not an array|`+
		`the time is outside the years 1 to 9999|the value is too large for numeric(10,3)|the value is too large for numeric(5,0)|`+
		`invalid input for type bytea; convert_to(text, 'UTF8') accepts backslashes|`+
		`a step of the path is null|`+valueCauses, "|")
	allowed := map[string]bool{}
	for _, cause := range append(causes, jsonCauses...) {
		allowed[cause] = true
	}
	for _, err := range []error{errSeveralRows, errObjectRows, errNullMember} {
		allowed[err.Error()] = true
	}
	for _, t := range typeNames {
		allowed["invalid input for type "+TypeName(t)] = true
	}
	g, rows, seen := newGenerator(3), newTable(3, 50), map[string]bool{}
	for range cases(1000) {
		q := g.query()
		p := compileChain(t, rows.Rows, nil, q.String())[0]
		misfit := "the value does not fit " + TypeName(p.Fields()[0].Type) + "; round it, or convert it to another type"
		for _, failure := range run(t, p, rows.Rows).Failures {
			if seen[failure.Cause] = true; !allowed[failure.Cause] && failure.Cause != misfit {
				t.Fatalf("%s: %s", q, failure)
			}
		}
	}
	if len(seen) < 25 {
		t.Errorf("only %d causes occurred: %v", len(seen), seen)
	}
}
