package sql

import "strings"

// Arrays and objects that every record has, if it has doc. The functions that return rows fail for other values.
const (
	someArray  = `(case when doc::text like '[%' then doc::text else '[' || doc::text || ', 1]' end)`
	someObject = `(case when doc::text like '{%' then doc::text else '{"z": 1, "a": ' || doc::text || '}' end)`
)

// The aliases in subqueries differ from all other names, so the holes may be filled with any expression. Only
// aggregates that do not depend on the order of their rows lack order by. PostgreSQL stops at the first match of
// exists, in and limit, and assigns an aggregate of only outer columns to the outer query; the rules avoid both.
func init() {
	documents := strings.NewReplacer("ARRAY", someArray, "OBJECT", someObject)
	add := func(kind string, rules ...string) {
		for _, rule := range rules {
			addRules(kind, documents.Replace(rule))
		}
	}
	add("int", "(select count(*) from unnest(ns) as q where q > j)", "(select count(distinct q) from unnest(ns) as q)",
		"(select max(q / {int}) from unnest(ns) as q)", "(select count(q) filter (where q > 1) - count(*) from unnest(ns) as q)",
		"(select sum(length(w) * 2) from json_array_elements_text(ARRAY::json) as w)", "(select count(*) from json_each({json}))",
		"(select count(*) from unnest(items) as q, unnest(q.tags) as g2 where g2 <> q.sku)",
		"(select count(*) + count(g2) from unnest(items) as q left join lateral unnest(q.tags) as g2 on g2 <> 'a')",
		"(select min((select count(*) from unnest(ns) as q2 where q2 > q.qty)) from unnest(items) as q)",
		"(select q from unnest(ns) as q order by q desc nulls last limit 1)", "(select q from unnest(ns) as q where q > 2)",
		"(array(select q + j from unnest(ns) as q order by 1))[2]", "(select array_agg(distinct q) from unnest(ns) as q)[{small?}]")
	add("num", "(select sum(q) from unnest(ns) as q)", "(select avg(q) from unnest(ns) as q)", "(select avg(q.price) from unnest(items) as q)",
		"(select coalesce(sum(q.qty * q.price + {num?}), 0) from unnest(items) as q)", "(select min(q.price) from unnest(items) as q where q.qty <> j)")
	add("float", "(select sum(q * r::float8) from unnest(ns) as q)", "(select avg(q::float8) from unnest(ns) as q)", "(select max(q + {float}) from unnest(ns) as q)")
	add("text", "(select string_agg(q.sku, {text?} order by q.qty desc, q.sku) from unnest(items) as q)",
		"(select string_agg(distinct q::text, ',') from unnest(ns) as q)", "(select max(q.sku || {text}) from unnest(items) as q)",
		"(select string_agg(q.key || '=' || q.value, ';' order by q.ordinality) from json_each_text(OBJECT::json) with ordinality as q)",
		"(select string_agg(q.key || q.value::text, ';' order by q.n2) from jsonb_each(OBJECT::jsonb) with ordinality as q(key, value, n2))",
		"(select string_agg(q.value, '|' order by q.ordinality desc) from jsonb_array_elements_text(ARRAY::jsonb) with ordinality as q)",
		"(select min(q) from jsonb_object_keys(OBJECT::jsonb) as q)", "(select max(value) from jsonb_each_text(OBJECT::jsonb))",
		"(select w ->> 'c' from json_array_elements(ARRAY::json) as w order by w ->> 'c' limit 1)",
		"(select jsonb_agg(q.price order by q.qty) from unnest(items) as q)::text",
		"(select jsonb_object_agg(q.sku, q.qty order by q.qty) from unnest(items) as q)::text")
	add("json", "(select json_agg(q order by q nulls first) from unnest(ns) as q)",
		"(select json_agg(q.value order by q.ordinality desc) from json_array_elements(ARRAY::json) with ordinality as q)",
		"(select json_object_agg(q, j order by q) from unnest(ns) as q)")
	add("bool", "exists (select 1 from unnest(ns) as q where q = j)", "(not exists (select from unnest(items) as q where q.sku > s))",
		"(j in (select q from unnest(ns) as q))", "(s not in (select q from json_object_keys(OBJECT::json) as q))",
		"(select bool_and(q > j) from unnest(ns) as q)", "(select bool_or(q.qty > 0) or every(q.sku <> '') from unnest(items) as q)")
	add("bool", "(j < all (select q from unnest(ns) as q))", "(s = any (select q.sku from unnest(items) as q))")
	add("text", "(select max((w - 'a')::text) from jsonb_array_elements(ARRAY::jsonb) as w where jsonb_typeof(w) = 'object')")
	add("text", "(select max(q * interval '20 hours' - interval '1 day') from unnest(ns) as q)::text")
	add("date", "(select max(day + (q % 9)«::int») from unnest(ns) as q)")

	for _, l := range []lateral{
		{", json_array_elements(doc) with ordinality as e(x, k)", "k", map[string][]string{"json": {"x"}, "text": {"(e.x ->> 'c')"}, "int": {"k"}}},
		{" cross join lateral json_array_elements_text(ARRAY::json) with ordinality as e", "ordinality", map[string][]string{"text": {"value", "e.value"}}},
		{" left join lateral json_each_text(OBJECT::json) with ordinality as e(x, y, k) on true", "k", map[string][]string{"text": {"x", "y"}, "int": {"k"}}},
		{" left join lateral unnest(items) with ordinality as item on true left join unnest(item.tags) with ordinality as g(tag, k) on true", "ordinality, k",
			map[string][]string{"int": {"qty", "k", "ordinality"}, "text": {"tag", "sku"}}},
		{" left join jsonb_object_keys(OBJECT::jsonb) with ordinality as e(x, k) on true", "k", map[string][]string{"text": {"x"}, "int": {"k"}}},
	} {
		position, _, _ := strings.Cut(l.order, ",")
		l.text, l.columns["guard"] = documents.Replace(l.text), []string{"coalesce(" + position + ", 1) > 0"}
		laterals = append(laterals, l)
	}
}
