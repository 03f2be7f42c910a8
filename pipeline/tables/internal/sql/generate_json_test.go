package sql

// The generated queries also use jsonb, its operators and the builders. twgd stores jsonb as json, and accepts
// json wherever PostgreSQL needs jsonb.
func init() {
	extended["jsonb"] = kindRules{columns: []string{"doc::jsonb"},
		constants: []string{`'{"a": [1.0, 2.5], "bb": null}'::jsonb`, `'["one", {"a": null}, [1]]'::jsonb`, `'"s"'::jsonb`, `'1'::jsonb`, `'{"b": {}}'::jsonb`, `'[]'::jsonb`}}
	paths := []string{"array['a']", "'{a,1}'", "'{b,c}'", "'{0,-1,0}'", "'{-9}'", "'{a,7}'", "'{}'", "'{1,a}'", "array['new']", "array['a', '0']"}
	extended["path"] = kindRules{columns: paths, rules: paths}

	addRules("jsonb", "{json}::jsonb", "{text}::jsonb", "({jsonb} -> 'a')", "({jsonb} -> {small?})", "({jsonb} #> {path}::text[])", "({jsonb})['b']", "({jsonb})[0]",
		"({jsonb} || {jsonb?})", "({jsonb?} || {jsonb})", `(doc«::jsonb» || '{"new": 1}')`, "({jsonb} - 'a')", "({jsonb} - {text})", "({jsonb} - {small?})", "({jsonb} - array['b', 'one'])",
		"({jsonb} #- {path}::text[])", "jsonb_set({jsonb}, {path}::text[], {jsonb?})", "jsonb_set({jsonb}, '{a,0}', '0', false)", "jsonb_strip_nulls({jsonb})",
		"jsonb_extract_path({jsonb}, 'a', '0')", "to_jsonb({float})", "to_jsonb({text})", "to_jsonb({tz})", "to_jsonb({num})", "to_jsonb(ns)",
		"jsonb_build_array({int}, {bytes}, {jsonb}, null)", "jsonb_build_object('long', {ts}, 'b', {json}, {text}, {bool})")
	addRules("json", "({json} #> '{a,1}')", "json_extract_path({json}, 'b', 'c')", "json_strip_nulls({json})", "{jsonb}::json", "json_build_array(json_build_array(), j)",
		"json_build_array({float}, {uuid}, {date}, {json})", "json_build_object('a', {text}, {int}, {tz}, 'c', null)")
	addRules("text", "{jsonb}::text", "{jsonb}::text", "{jsonb}::text", "({jsonb} ->> 'a')", "({jsonb} #>> {path}::text[])", "(doc #>> '{}')", "({json} #>> array['a', s])",
		"jsonb_typeof({jsonb})", "json_typeof({json})", "json_extract_path_text({json}, 'b')", "jsonb_extract_path_text({jsonb}, '1')")
	addRules("bool", "({jsonb} @> {jsonb?})", "({jsonb?} <@ {jsonb})", `(doc«::jsonb» @> '{"a": [2.5]}')`, "({jsonb} ? 'a')", "({jsonb} ? {text})", "({jsonb} ?| array['one', 'b', null])",
		"({jsonb} ?& '{a,b}')", "({jsonb} = {jsonb?})", "({jsonb} in ('1.0', '[]', 'null'))", "(to_jsonb({bool}))::boolean")
	addRules("int", "jsonb_array_length({jsonb})«::bigint»", "json_array_length({json})«::bigint»", "(doc«::jsonb» #> '{a,1}')::bigint")
	addRules("num", "({jsonb} -> 2)::numeric")
}

// jsonCauses are the failures that these rules can have.
var jsonCauses = []string{"a JSON scalar has no parts to remove or set", "a member of a JSON object is removed by its name, not by a number",
	"a step of the path leads into an array, but is not an integer", errNullName.Error(),
	"the JSON value is not a number; to convert a string or a JSON null, extract it with ->> or #>> '{}'"}
