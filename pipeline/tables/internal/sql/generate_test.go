package sql

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

type kindRules struct{ columns, constants, rules []string }

// grammar has the expressions of each type. {x} is an expression of type x that uses a column, and {x?}
// may also be a constant. Text in «» is only for PostgreSQL, and text in ‹› only for twgd: PostgreSQL
// has no list functions, and computes with 32-bit integers unless it is told otherwise.
//
// It is the first version of the dialect, whose results TestResultsAreStable records. Extend it with addRules.
var grammar = map[string]kindRules{
	"int": {[]string{"i", "j", "j"}, []string{"0", "1", "2", "-3", "10", "4294967296"}, []string{
		"({int} + {int?})", "({int} - {int?})", "({int} * {int?})", "({int} / {int?})", "({int?} % {int})", "j + j * {int} - 7 / j", "(- {int})", "abs({int})", "mod({int}, {int?})",
		"length({text})«::bigint»", "octet_length({text})«::bigint»", "strpos({text}, {text?})«::bigint»", "position('a' in {text})«::bigint»", "({date} - {date?})«::bigint»",
		"{num}::bigint", "{float}::bigint", "cast({text} as bigint)", "{int}::integer«::bigint»", "{bool}::integer«::bigint»",
		"‹list_length›«cardinality»(ns)«::bigint»", "ns[{small}]", "‹list_sum(ns)›«(select sum(x) from unnest(ns) x)::bigint»",
		"‹list_min(ns)›«(select min(x) from unnest(ns) x)»", "‹list_max(ns)›«(select max(x) from unnest(ns) x)»",
		"‹element_at(ns, j)›«ns[j]»", "items[{small?}].qty", "‹list_sum(items.qty)›«(select sum(qty) from unnest(items))::bigint»", "‹list_length›«cardinality»(items[1].tags)«::bigint»",
		"‹list_length(labels)›«(select count(*) from jsonb_object_keys(labels) having labels is not null)»", "char_length({text})«::bigint»", "length({bytes})«::bigint»",
		"{text}::int«::bigint»", "‹try_cast›«try_bigint»({text}‹ as bigint›)", "(+ {int})", "__kafka_offset"}},
	"small": {[]string{"j«::int»"}, []string{"0", "1", "2", "-1", "4"}, []string{"({int} % 9)«::int»"}},
	"num": {[]string{"d", "d", "n", "wide"}, []string{"1.2", "0.0", "-0.75", "100.000", "1e2", "'2.50'::numeric"}, []string{
		"({num} + {num?})", "({num} - {int?})", "({num} * {num?})", "({int} * {num?})", "({num} / {num?})", "({int} / {num?})", "({num} % {num?})", "(- {num})", "abs({num})",
		"round({num})", "round({num}, {small?})", "round({int}, 2)", "trunc({num}, {small?})", "floor({num})", "ceil({num})", "{num}::numeric(10,3)", "{num}::decimal(5)", "{int}::numeric",
		"«finite»({float})::numeric", "«finite»({text})::numeric", "extract(epoch from {tz})", "extract(second from {ts})", "extract(milliseconds from {tz})", "extract(week from {date})",
		"extract(isodow from {tz})", "extract(dow from {ts})", "extract(doy from {tz})", "extract(quarter from {date})", "extract(isoyear from {ts})", "extract(hour from {tz})",
		"extract(epoch from {date})", "extract(year from {ts})", "extract(month from {tz})", "extract(day from {date})", "extract(minute from {ts})", "extract(microseconds from {ts})",
		"ceiling({num})", "trunc({num})", "mod({num}, {num?})", "items[{small?}].price", "‹list_sum(items.price)›«(select sum(price) from unnest(items))»",
		"‹list_max(items.price)›«(select max(price) from unnest(items))»", "‹try_cast›«try_decimal»({num}‹ as numeric(4,1)›)"}},
	"float": {[]string{"f", "f", "r::float8", "«(»addr«)».geo.lat"}, []string{"2.5::float8", "'1e10'::float8", "0::double precision"}, []string{
		"({float} + {float?})", "({float} - {num?})", "({float} * {float?})", "({float} / {int?})", "({num} * {float})", "({float?} / {float})", "(- {float})", "abs({float})",
		"round({float})", "floor({float})", "ceil({int})", "trunc({float})", "{num}::float8", "{int}::float8", "{text}::float8", "{float}::real::float8", "{text}::real::float8", "({float} * {float} + {float})"}},
	"text": {[]string{"s", "s", "s", "(addr).city"}, []string{"'a'", "''", "','", "'abc'", "'ß'", "'it''s'"}, []string{
		"({text} || {text?})", "({text} || {int})", "({num} || {text})", "({text} || {bool})", "upper({text})", "lower({text})", "trim({text})", "ltrim({text}, 'a ')", "rtrim({text})",
		"trim(both 'ac' from {text})", "trim(leading from {text})", "substr({text}, {small?})", "substr({text}, {small?}, {small?})", "substring({text} from {small?} for {small?})",
		"left({text}, {small?})", "right({text}, {small?})", "replace({text}, {text?}, {text?})", "split_part({text}, {text?}, {small?})", "concat({text}, {int}, {bool}, {date}, null)",
		"repeat({text}, {small?})", "lpad({text}, {small?} * 3, {text?})", "rpad({text}, {small?})", "md5({text})", "encode(sha256(convert_to({text}, 'UTF8')), 'hex')",
		"encode(convert_to({text}, 'UTF8'), 'base64')", `convert_from(decode(encode(convert_to({text}, 'UTF8'), 'base64'), 'base64'), 'UTF8')« collate "default"»`, "decode(md5({text}), 'hex')::text",
		`regexp_replace({text}, '([a-c])(.?)', '\2<\1\&>', 'g')`, `regexp_replace({text}, '\s+', {text?})`, `regexp_replace({text}, 'L+', '_', 'gi')`,
		`(regexp_match({text}, '(\d+)(?:-(\d+))?'))[{small?}]`, `(regexp_match({text}, '[a-z]+'))[1]`,
		"{int}::text", "{num}::text", "{float}::text", "{bool}::text", "{date}::text", "{ts}::text", "{tz}::text", "{tz}::time::text", "{json}::text", "md5({text})::uuid::text",
		`to_char({tz}, 'YYYY-MM-DD"T"HH24:MI:SS.MS')`, "to_char({ts}, 'Dy DD Mon yy HH12 am US')", "to_char({date}, 'IYYY/IW/ID Q DDD Month DAY')",
		"({json} ->> 'a')", "({json} ->> 'c')", "({json} ->> {small?})",
		"({json} ->> {text})", "btrim({text}, {text?})", "items[{small?}].sku", "items[1].tags[{small?}]", "‹list_min(items.sku)›«(select min(sku) from unnest(items))»",
		"‹labels['a']›«labels ->> 'a'»", "‹labels[s]›«labels ->> s»", "{bytes}::text", "encode({bytes}, 'base64')", "md5({bytes})", `convert_from({bytes}, 'UTF8')« collate "default"»`, "{uuid}::text",
		`regexp_replace({text}, 'a*', '<\&>', 'g')`, `regexp_replace({text}, ' *$|^1', '#', 'g')`, `regexp_replace({text}, 'a.*?c', '')`, `regexp_replace({text}, 'a|ab|abc', '-')`,
		`(regexp_match({text}, '^(h)?(.*)$', 'i'))[2]`, "to_char({tz}, 'IDDD SSSS HH PM mon')", "concat({num}, {float}, {tz}, {uuid})"}},
	"bytes": {[]string{"bin"}, []string{`'\x6162'::bytea`}, []string{"({bytes} || {bytes?})", "sha256({bytes})", "convert_to({text}, 'UTF8')", "{text}::bytea", "decode({text}, 'hex')",
		"decode(encode({bytes}, 'hex'), 'hex')"}},
	"uuid": {[]string{"u"}, []string{"uuid '550e8400-e29b-41d4-a716-446655440000'"}, []string{"{text}::uuid", "md5({text})::uuid"}},
	"json": {[]string{"doc"}, nil, []string{"({json} -> 'a')", "({json} -> 'b')", "({json} -> {small?})", "{text}::json", "to_json({num})", "to_json({int})", "to_json({bool})", "to_json(ns)"}},
	"bool": {[]string{"b"}, nil, []string{
		"({int} < {int?})", "({int} = {num?})", "({num} >= {num?})", "({float} <= {float?})", "({float} <> {int?})", "({text} < {text?})", "({text} = {text?})", "({tz} > {date?})", "({ts} != {tz?})",
		"({tz} < '2026-01-01')", "({int} = '7')", "({bool} and {bool})", "({bool} or {bool})", "(not {bool})", "({bool} or not {bool} and {bool})", "({bool} = {bool})", "(j <> 0 and 10 / j > 2)",
		"({text} is null)", "({num} is not null)", "({bool} is true)", "({bool} is not false)", "({int} is distinct from {int?})", "({text} is not distinct from {text?})",
		"({int} between {int?} and {int?})", "({num} not between 0 and 100)", "({int} in (1, 2, 7))", "({text} not in ('a', '12', null))", "({num} in (1, 1.5))",
		"({text} like 'a%')", "({text} like '%a%c')", `({text} like '%\%\_o__')`, "({text} not like '_')", "({text} ilike '%hELLO%')", "({text} ~ '^[a-z]+$')", "({text} !~* 'E.B')",
		"starts_with({text}, {text?})", "{text}::boolean", "‹list_contains(ns, j)›«coalesce(j = any(ns), false)»",
		"json_valid({text})", "({text} ~* 'l+o')", "({text} !~ '[0-9]{2}')", "({bytes} < {bytes?})", "({uuid} >= {uuid?})", "({tz}::time < '12:00')", "({float} in (0, 2.5, 'NaN'))",
		"({int} in ({int}, 2, {int?}))", "({date} between {date?} and '2030-01-01')", "({bool} is false)", "(items is null)", "({json} is null)", "(r > {float})",
		"‹list_contains(items.sku, s)›«exists(select from unnest(items) where sku = s)»", "‹list_contains(ns, d)›«coalesce(d = any(ns), false)»"}},
	"date": {[]string{"day"}, []string{"date '2026-01-15'"}, []string{"({date} + {small?})", "({date} - {small?})", "{tz}::date", "{ts}::date", "«iso»({text})::date", "to_date(to_char({date}, 'DD Mon YYYY'), 'DD Mon YYYY')"}},
	"ts": {[]string{"l"}, []string{"timestamp '2026-06-01 12:00'"}, []string{"({tz} at time zone 'Europe/Berlin')", "({tz} at time zone 'Asia/Kathmandu')", "({tz} at time zone tz)", "({date} at time zone tz)", "{tz}::timestamp", "«iso»({text})::timestamp",
		"date_trunc('week', {ts})", "date_trunc('quarter', {ts})", "date_trunc('second', {ts})", "({date} + interval '1 month')", "({ts} - interval '1 year 2 months 3 days 4 hours')"}},
	"tz": {[]string{"t"}, []string{"timestamptz '2026-06-01T12:00:00Z'"}, []string{"({ts} at time zone 'Europe/Berlin')", "({ts} at time zone 'America/New_York')", "({ts} at time zone 'UTC')", "({ts} at time zone tz)",
		`to_timestamp(to_char({ts}, 'DD.MM.YYYY HH24:MI:SS.US'), 'DD.MM.YYYY HH24:MI:SS.US')`, `to_timestamp(to_char({ts}, 'YYYYMMDD"T"HH24MISS.Q') || ' -03:30', 'YYYYMMDD"T"HH24MISS.MS TZH:TZM')`,
		"date_trunc('day', {tz})", "date_trunc('hour', {tz})", "date_trunc('month', {date})", "date_trunc('year', {tz})", "({tz} + interval '90 minutes')", "(interval '-1 month' + {tz})",
		"to_timestamp({int} % 4000000000)", "to_timestamp(d / 7)", "«iso»({text})::timestamptz", "{date}::timestamptz"}},
}

// extended is grammar with the syntax of later versions.
var extended = maps.Clone(grammar)

// addRules adds expressions to a type of extended. Call it from init.
func addRules(kind string, rules ...string) {
	of := extended[kind]
	of.rules = slices.Concat(of.rules, rules)
	extended[kind] = of
}

var unordered = []string{"json", "jsonb", "path", "small"}

// forEachType are rules that every type has, except the unordered ones. {T} is that type.
var forEachType = []string{"coalesce({T}, {T?})", "nullif({T}, {T?})", "greatest({T}, {T?}, {T})", "least({T}, {T?})",
	"case when {bool} then {T?} when {bool} then {T} else {T} end", "case when {bool} then {T} end", "case {int} when 1 then {T} when {int} then {T?} end"}

var (
	hole         = regexp.MustCompile(`\{([a-z]+)(\??)\}`)
	onlyPostgres = regexp.MustCompile(`«([^»]*)»`)
	onlyTwgd     = regexp.MustCompile(`‹([^›]*)›`)
)

// lateral is what follows the table after from.
type lateral struct {
	text    string
	order   string              // PostgreSQL's order of the elements
	columns map[string][]string // that it adds, by type; "guard" has a true condition that keeps where after the joins
}

var laterals = []lateral{
	{", unnest(ns) with ordinality as e(x, k)", "k", map[string][]string{"int": {"x", "e.x", "k"}}},
	{" cross join lateral unnest(items) with ordinality as item", "ordinality", map[string][]string{"int": {"qty", "item.ordinality"}, "num": {"item.price"}, "text": {"item.sku", "item.tags[1]"}}},
	{", unnest(items) with ordinality as item, unnest(item.tags) with ordinality as g(tag, k)", "ordinality, k", map[string][]string{"int": {"qty", "k"}, "num": {"price"}, "text": {"tag", "sku"}}},
	{", unnest(ns) with ordinality as e(x, k), unnest(orders.items) with ordinality as item", "k, ordinality", map[string][]string{"int": {"x", "qty"}, "num": {"price"}}},
	{", ‹unnest(json_elements(doc))›«json_array_elements(nullif(doc::text, 'null')::json)» with ordinality as e(x, k)", "k", map[string][]string{"json": {"x"}, "text": {"(x ->> 'c')"}, "int": {"k"}}},
	{", unnest(regexp_match(s, '(.)(a)?(.)')) with ordinality as e(x, k)", "k", map[string][]string{"text": {"x"}}},
}

type generator struct {
	*rand.Rand
	lateral
	grammar  map[string]kindRules
	laterals []lateral
}

func newGenerator(seed uint64) generator {
	return generator{Rand: rand.New(rand.NewPCG(seed, 1)), grammar: extended, laterals: laterals}
}

// firstLaterals is the number of laterals that the first version has.
const firstLaterals = 6

// original returns a generator of the first version's queries.
func (g generator) original() generator {
	g.grammar, g.laterals = grammar, laterals[:firstLaterals]
	return g
}

func (g generator) one(of []string) string { return of[g.IntN(len(of))] }

func (g generator) expression(kind string, depth int) string {
	of := g.grammar[kind]
	if depth == 0 || g.IntN(8) == 0 {
		return g.one(slices.Concat(of.columns, g.lateral.columns[kind], g.lateral.columns[kind]))
	}
	rule := g.one(of.rules)
	if !slices.Contains(unordered, kind) && g.IntN(6) == 0 {
		rule = strings.ReplaceAll(g.one(forEachType), "{T", "{"+kind)
	}
	return "(" + hole.ReplaceAllStringFunc(rule, func(h string) string {
		m := hole.FindStringSubmatch(h)
		if constants := g.grammar[m[1]].constants; m[2] != "" && constants != nil && g.IntN(2) == 0 {
			return g.one(constants)
		}
		return g.expression(m[1], depth-1)
	}) + ")"
}

// generated is a query with one column.
type generated struct {
	value, where string
	lateral
}

func (g generator) query() generated {
	if g.IntN(3) == 0 {
		g.lateral = g.laterals[g.IntN(len(g.laterals))]
	}
	q := generated{g.expression(g.one(strings.Fields("int int int num num num float float text text text text bool bool bool date ts tz json bytes uuid")), 1+g.IntN(3)), "true", g.lateral}
	if g.IntN(3) == 0 {
		q.where = strings.Join(append(slices.Clip(g.lateral.columns["guard"]), g.expression("bool", 2)), " and ")
	}
	return q
}

func (q generated) String() string {
	return forTwgd("select " + q.value + " as v from orders" + q.text + " where " + q.where)
}

func forTwgd(s string) string {
	return onlyTwgd.ReplaceAllString(onlyPostgres.ReplaceAllString(s, ""), "$1")
}
