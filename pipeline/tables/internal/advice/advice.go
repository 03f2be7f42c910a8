// Package advice says what to write instead of the well-known functions and types that the dialect lacks.
package advice

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// byName turns lists of names into a table.
func byName(lists map[string]string) map[string]string {
	all := map[string]string{}
	for names, advice := range lists {
		for name := range strings.FieldsSeq(names) {
			all[name] = advice
		}
	}
	return all
}

const replay = "a replay would give another result; "

// Unrepeatable explains why there is no current time.
const Unrepeatable = replay + "use __kafka_timestamp for the time of the record"

// WholeRow explains what to write for the whole row of a table.
const WholeRow = "a whole row is not a value; name its fields in jsonb_build_object('a', a, 'b', b), drop fields with * except (…), " +
	"or use convert_from(__kafka_value, 'UTF8')::jsonb for a record that arrived as JSON"

// Functions explains functions of PostgreSQL and of other dialects.
var Functions = byName(map[string]string{
	"now clock_timestamp statement_timestamp transaction_timestamp getdate current_timestamp": Unrepeatable,
	"random rand":                           replay + "sample with abs(hashtext(id)) % 100 < 5, or use md5 of a column",
	"gen_random_uuid uuid_generate_v4 uuid": replay + "every row has _twg_record_id, and md5(x)::uuid derives an id from a value",
	"unnest":                                "it belongs after from: from orders, unnest(items) as i",
	"count sum min max avg bool_and bool_or every string_agg array_agg json_agg jsonb_agg json_object_agg jsonb_object_agg": "a row must depend on its own record only; " +
		"use list_sum, list_min or list_max, or a subquery over the record's own array: " +
		"(select sum((i ->> 'qty')::int) from json_array_elements(items) as i)",

	"json_array_elements json_array_elements_text json_each json_each_text json_object_keys " +
		"jsonb_array_elements jsonb_array_elements_text jsonb_each jsonb_each_text jsonb_object_keys": "it returns rows, so it belongs after from: " +
		"from orders, json_array_elements(items) as i, or exists (select 1 from json_array_elements(items) as i where …)",

	"json_to_record json_to_recordset json_populate_record json_populate_recordset " +
		"jsonb_to_record jsonb_to_recordset jsonb_populate_record jsonb_populate_recordset": syntax.Records,

	"ifnull nvl isnull": "use coalesce",
	"if iif iff":        "use case when",
	"row struct":        "build nested output with json_build_object",
	"pg_typeof typeof":  "`twgd sql` shows the type of each column, and json_typeof that of a JSON value",

	"format printf":                    "join the parts with concat or ||, and pad them with lpad or rpad",
	"quote_literal quote_ident":        "use replace to double the quotes, and || to add them",
	"len":                              "use length",
	"ucase lcase":                      "use upper or lower",
	"instr locate charindex":           "use strpos(s, part)",
	"contains":                         "use strpos(s, part) > 0",
	"ends_with endswith":               "use like '%suffix', or right(s, length(suffix)) = suffix",
	"split":                            "use string_to_array(s, separator)",
	"mask mask_left mask_right":        "use overlay(s placing '****' from 1), or regexp_replace",
	"unaccent":                         "use translate(s, 'äöü', 'aou')",
	"regexp_matches regexp_extract":    "use regexp_match for the groups of the first match, or substring(s from 'pattern')",
	"regexp_instr":                     "use strpos(s, regexp_substr(s, 'pattern'))",
	"regexp_split_to_table":            "after from, write unnest(regexp_split_to_array(s, 'pattern'))",
	"string_to_table explode":          "after from, write unnest(list), for example with string_to_array(s, ',')",
	"digest sha1 sha2 sha224 crypt":    "use md5, sha256, sha384 or sha512, or hmac with a secret",
	"hash crc32 murmur3 xxhash64":      "use hashtext for an integer, or md5",
	"hex unhex to_base64 from_base64":  "use encode and decode with 'hex' or 'base64'",
	"to_tsvector to_tsquery tsquery":   "search text with ilike or ~*",
	"to_number":                        "remove the separators and convert the rest: replace(s, ',', '')::numeric",
	"div":                              "use trunc(a / b)",
	"cbrt":                             "use power(x, 1.0 / 3)",
	"log2":                             "use log(2, x)",
	"cot":                              "use 1 / tan(x)",
	"sind cosd tand asind acosd atand": "convert with radians and degrees, as in sin(radians(x))",
	"sinh cosh tanh asinh acosh atanh": "write it with exp or ln",
	"width_bucket":                     "use floor((x - low) / width), or case",
	"trim_scale min_scale scale":       "choose the scale with round(x, digits) or ::numeric(p,s)",

	"make_interval":                                "multiply a unit: n * interval '1 day'",
	"dateadd date_add date_sub timestampadd":       "add an interval: t + n * interval '1 day'",
	"datediff date_diff timestampdiff":             "subtract the times: extract(epoch from later - earlier) gives seconds",
	"justify_days justify_hours justify_interval":  "use age(later, earlier), or extract(epoch from x)",
	"year month day hour minute second dayofweek":  "use extract(year from t), and likewise for other fields",
	"unix_timestamp epoch epoch_ms to_unixtime":    "use extract(epoch from t)",
	"from_unixtime timestamp_millis":               "use to_timestamp(seconds)",
	"date_format strftime format_timestamp":        "use to_char(t, 'YYYY-MM-DD')",
	"strptime str_to_date parse_timestamp":         "use to_timestamp(s, 'YYYY-MM-DD')",
	"convert_tz from_utc_timestamp":                "use t at time zone 'Europe/Berlin'",
	"time_bucket":                                  "use date_bin(interval '5 min', t, '2000-01-01')",
	"array_contains array_position":                "use x = any (list), or unnest with ordinality for the position",
	"array_append array_prepend array_cat":         "write the elements as array[a, b], or join JSON arrays with ||",
	"array_remove array_replace array_distinct":    "use a subquery: (select json_agg(e) from unnest(list) as e where …)",
	"array_upper array_size size":                  "use cardinality(list)",
	"json_extract json_value get_json_object":      "use doc ->> 'a', or doc #>> '{a,b}' for a path",
	"jsonb_path_query jsonb_path_query_first":      "use doc #> '{a,b}', or jsonb_array_elements after from",
	"jsonb_path_exists jsonb_exists":               "use doc ? 'a', or doc #> '{a,b}' is not null",
	"jsonb_contains jsonb_contained":               "use @> or <@",
	"jsonb_exists_any jsonb_exists_all":            "use ?| or ?&",
	"jsonb_delete jsonb_delete_path":               "use doc - 'a', or doc #- '{a,b}'",
	"jsonb_insert jsonb_set_lax json_set":          "use jsonb_set, or || to add members or elements",
	"json_object jsonb_object":                     "use json_build_object('a', x, 'b', y)",
	"row_to_json array_to_json":                    "use to_json",
	"parse_json from_json":                         "use s::jsonb",
	"jsonb_pretty":                                 "use ::text",
	"timestamptz text int4 int8 float8 bool toint": "convert with ::, as in x::bigint",
})

// Unknown follows the message for any other function that has no similar name.
const Unknown = "; the SQL reference lists the functions, and a stream can add its own with the key functions"

// Arguments follows the message for arguments that a function or an operator does not accept.
var Arguments = byName(map[string]string{
	"to_char": "For a number, use round(x, 2)::text and lpad; for an interval, use ::text or extract",
	"regexp_replace regexp_substr regexp_count": "To start at a position, pass substr(s, n); for a group, use regexp_match",
	"substring substr":                          "For bytea, take a part of encode(x, 'hex')",
	"age":                                       "For the age at the time of the record, use age(__kafka_timestamp, t)",
})

// Types has replacements for types.
var Types = byName(map[string]string{
	"long serial bigserial": "bigint", "tinyint": "smallint", "money number": "numeric", "datetime": "timestamp", "timetz": "time or timestamptz",
	"string char character bpchar name citext xml macaddr": "text", "bytes binary blob": "bytea", "hstore variant": "jsonb",
})

// Suggest returns advice for a misspelled name, or lists the candidates if they are few.
func Suggest(name string, candidates []string) string {
	lower := make([]string, len(candidates))
	for i, candidate := range candidates {
		lower[i] = strings.ToLower(candidate)
	}
	if near := config.Near(name, lower); near != "" {
		return "; did you mean " + syntax.Quote(candidates[slices.Index(lower, near)]) + "?"
	}
	if len(candidates) == 0 || len(candidates) > 20 {
		return ""
	}
	return fmt.Sprintf("; there are %.60q", candidates)
}
