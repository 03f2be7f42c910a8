package sql

import (
	"math/rand/v2"
	"regexp"
	"strings"
)

// grammar has the expressions of each type. {x} is an expression of type x that uses a column, and {x?}
// may also be a constant. Text in «» is only for PostgreSQL, and text in ‹› only for twgd: PostgreSQL
// has no list functions, and computes with 32-bit integers unless it is told otherwise.
var grammar = map[string]struct{ columns, constants, rules []string }{
	"int": {[]string{"i", "j", "j"}, []string{"0", "1", "2", "-3", "10", "4294967296"}, []string{
		"({int} + {int?})", "({int} - {int?})", "({int} * {int?})", "({int} / {int?})", "({int?} % {int})", "j + j * {int} - 7 / j", "(- {int})", "abs({int})", "mod({int}, {int?})",
		"length({text})«::bigint»", "octet_length({text})«::bigint»", "strpos({text}, {text?})«::bigint»", "position('a' in {text})«::bigint»", "({date} - {date?})«::bigint»",
		"{num}::bigint", "{float}::bigint", "cast({text} as bigint)", "{int}::integer«::bigint»", "{bool}::integer«::bigint»",
		"‹list_length›«cardinality»(ns)«::bigint»", "ns[{small}]", "‹list_sum(ns)›«(select sum(x) from unnest(ns) x)::bigint»",
		"‹list_min(ns)›«(select min(x) from unnest(ns) x)»", "‹list_max(ns)›«(select max(x) from unnest(ns) x)»"}},
	"small": {[]string{"j«::int»"}, []string{"0", "1", "2", "-1", "4"}, []string{"({int} % 9)«::int»"}},
	"num": {[]string{"d", "n"}, []string{"1.2", "0.0", "-0.75", "100.000", "1e2", "'2.50'::numeric"}, []string{
		"({num} + {num?})", "({num} - {int?})", "({num} * {num?})", "({int} * {num?})", "({num} / {num?})", "({int} / {num?})", "({num} % {num?})", "(- {num})", "abs({num})",
		"round({num})", "round({num}, {small?})", "round({int}, 2)", "trunc({num}, {small?})", "floor({num})", "ceil({num})", "{num}::numeric(10,3)", "{num}::decimal(5)", "{int}::numeric",
		"«finite»({float})::numeric", "{text}::numeric", "extract(epoch from {tz})", "extract(second from {ts})", "extract(milliseconds from {tz})", "extract(week from {date})",
		"extract(isodow from {tz})", "extract(dow from {ts})", "extract(doy from {tz})", "extract(quarter from {date})", "extract(isoyear from {ts})", "extract(hour from {tz})"}},
	"float": {[]string{"f"}, []string{"2.5::float8", "'1e10'::float8", "0::double precision"}, []string{
		"({float} + {float?})", "({float} - {num?})", "({float} * {float?})", "({float} / {int?})", "({num} * {float})", "({float?} / {float})", "(- {float})", "abs({float})",
		"round({float})", "floor({float})", "ceil({int})", "trunc({float})", "{num}::float8", "{int}::float8", "{text}::float8", "{float}::real::float8"}},
	"text": {[]string{"s"}, []string{"'a'", "''", "','", "'abc'", "'ß'", "'it''s'"}, []string{
		"({text} || {text?})", "({text} || {int})", "({num} || {text})", "({text} || {bool})", "upper({text})", "lower({text})", "trim({text})", "ltrim({text}, 'a ')", "rtrim({text})",
		"trim(both 'ac' from {text})", "trim(leading from {text})", "substr({text}, {small?})", "substr({text}, {small?}, {small?})", "substring({text} from {small?} for {small?})",
		"left({text}, {small?})", "right({text}, {small?})", "replace({text}, {text?}, {text?})", "split_part({text}, {text?}, {small?})", "concat({text}, {int}, {bool}, {date}, null)",
		"repeat({text}, {small?})", "lpad({text}, {small?} * 3, {text?})", "rpad({text}, {small?})", "md5({text})", "encode(sha256(convert_to({text}, 'UTF8')), 'hex')",
		"encode(convert_to({text}, 'UTF8'), 'base64')", "convert_from(decode(encode(convert_to({text}, 'UTF8'), 'base64'), 'base64'), 'UTF8')", "decode(md5({text}), 'hex')::text",
		`regexp_replace({text}, '([a-c])(.?)', '\2<\1\&>', 'g')`, `regexp_replace({text}, '\s+', {text?})`, `regexp_replace({text}, 'L+', '_', 'gi')`,
		`(regexp_match({text}, '(\d+)(?:-(\d+))?'))[{small?}]`, `(regexp_match({text}, '[a-z]+'))[1]`,
		"{int}::text", "{num}::text", "{float}::text", "{bool}::text", "{date}::text", "{ts}::text", "{tz}::text", "{tz}::time::text", "{json}::text", "md5({text})::uuid::text",
		`to_char({tz}, 'YYYY-MM-DD"T"HH24:MI:SS.MS')`, "to_char({ts}, 'Dy DD Mon yy HH12 am US')", "to_char({date}, 'IYYY/IW/ID Q DDD Month DAY')",
		"({json} ->> 'a')", "({json} ->> 'c')", "({json} ->> {small?})"}},
	"json": {[]string{"doc"}, nil, []string{"({json} -> 'a')", "({json} -> 'b')", "({json} -> {small?})", "{text}::json"}},
	"bool": {[]string{"b"}, nil, []string{
		"({int} < {int?})", "({int} = {num?})", "({num} >= {num?})", "({float} <= {float?})", "({float} <> {int?})", "({text} < {text?})", "({text} = {text?})", "({tz} > {date?})", "({ts} != {tz?})",
		"({tz} < '2026-01-01')", "({int} = '7')", "({bool} and {bool})", "({bool} or {bool})", "(not {bool})", "({bool} or not {bool} and {bool})", "({bool} = {bool})", "(j <> 0 and 10 / j > 2)",
		"({text} is null)", "({num} is not null)", "({bool} is true)", "({bool} is not false)", "({int} is distinct from {int?})", "({text} is not distinct from {text?})",
		"({int} between {int?} and {int?})", "({num} not between 0 and 100)", "({int} in (1, 2, 7))", "({text} not in ('a', '12', null))", "({num} in (1, 1.5))",
		"({text} like 'a%')", "({text} like '%a%c')", `({text} like '%\%\_o__')`, "({text} not like '_')", "({text} ilike '%hELLO%')", "({text} ~ '^[a-z]+$')", "({text} !~* 'E.B')",
		"starts_with({text}, {text?})", "{text}::boolean", "‹list_contains(ns, j)›«coalesce(j = any(ns), false)»"}},
	"date": {[]string{"day"}, []string{"date '2026-01-15'"}, []string{"({date} + {small?})", "({date} - {small?})", "{tz}::date", "{ts}::date", "«iso»({text})::date"}},
	"ts": {[]string{"l"}, []string{"timestamp '2026-06-01 12:00'"}, []string{"({tz} at time zone 'Europe/Berlin')", "({tz} at time zone 'Asia/Kathmandu')", "{tz}::timestamp", "«iso»({text})::timestamp",
		"date_trunc('week', {ts})", "date_trunc('quarter', {ts})", "date_trunc('second', {ts})", "({date} + interval '1 month')", "({ts} - interval '1 year 2 months 3 days 4 hours')"}},
	"tz": {[]string{"t"}, []string{"timestamptz '2026-06-01T12:00:00Z'"}, []string{"({ts} at time zone 'Europe/Berlin')", "({ts} at time zone 'America/New_York')", "({ts} at time zone 'UTC')",
		"date_trunc('day', {tz})", "date_trunc('hour', {tz})", "date_trunc('month', {date})", "date_trunc('year', {tz})", "({tz} + interval '90 minutes')", "(interval '-1 month' + {tz})",
		"to_timestamp({int} % 4000000000)", "to_timestamp(d / 7)", "«iso»({text})::timestamptz", "{date}::timestamptz"}},
}

// forEachType are rules that every type but json and small has. {T} is that type.
var forEachType = []string{"coalesce({T}, {T?})", "nullif({T}, {T?})", "greatest({T}, {T?}, {T})", "least({T}, {T?})",
	"case when {bool} then {T?} when {bool} then {T} else {T} end", "case when {bool} then {T} end", "case {int} when 1 then {T} when {int} then {T?} end"}

var (
	hole         = regexp.MustCompile(`\{(\w+)(\??)\}`)
	onlyPostgres = regexp.MustCompile(`«([^»]*)»`)
	onlyTwgd     = regexp.MustCompile(`‹([^›]*)›`)
)

type generator struct{ *rand.Rand }

func newGenerator(seed uint64) generator { return generator{rand.New(rand.NewPCG(seed, 1))} }

func (g generator) one(of []string) string { return of[g.IntN(len(of))] }

func (g generator) expression(kind string, depth int) string {
	of := grammar[kind]
	if depth == 0 || g.IntN(8) == 0 {
		return g.one(of.columns)
	}
	rule := g.one(of.rules)
	if kind != "json" && kind != "small" && g.IntN(6) == 0 {
		rule = strings.ReplaceAll(g.one(forEachType), "{T", "{"+kind)
	}
	return "(" + hole.ReplaceAllStringFunc(rule, func(h string) string {
		m := hole.FindStringSubmatch(h)
		if constants := grammar[m[1]].constants; m[2] != "" && constants != nil && g.IntN(2) == 0 {
			return g.one(constants)
		}
		return g.expression(m[1], depth-1)
	}) + ")"
}

// query returns an expression and a condition.
func (g generator) query() (value, where string) {
	value = g.expression(g.one(strings.Fields("int int num num float text text text bool bool date ts tz json")), 1+g.IntN(3))
	if g.IntN(3) == 0 {
		return value, g.expression("bool", 2)
	}
	return value, "true"
}

func forTwgd(s string) string {
	return onlyTwgd.ReplaceAllString(onlyPostgres.ReplaceAllString(s, ""), "$1")
}
