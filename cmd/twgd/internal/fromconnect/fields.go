package fromconnect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// This file translates the transforms that change a record's value. The types of its fields are unknown here,
// so each expression must be right for all types that Connect accepts, or fail for the others.

// plainJSON reports whether the values are read by JsonConverter, which is also assumed if no converter is known.
func (c *connector) plainJSON() bool {
	class := strings.TrimSuffix(c.class("value.converter"), "Converter")
	return class == "Json" || class == "" && !c.has("value.converter.schema.registry.url")
}

// schemaless reports whether nested values are JSON rather than structs.
func (c *connector) schemaless() bool {
	return c.plainJSON() && strings.EqualFold(c.settings["value.converter.schemas.enable"].value, "false")
}

// change adds a query that gives the value other columns. touched are the fields that it alters or removes.
func (t step) change(q query, touched func(field string) bool) {
	if t.chain.unwrapFollows {
		t.refuse("it changes the event before it is unwrapped; move it after the unwrapping")
	}
	if slices.ContainsFunc(t.chain.key.fields, touched) {
		t.chain.key.changedBy = t.prefix + "type"
	}
	q.touches = touched
	t.add(q)
}

func among(fields []string) func(string) bool {
	return func(field string) bool { return slices.Contains(fields, field) }
}

func anyField(string) bool { return true }

// clause returns a list that follows a star, or "" if it is empty.
func clause(keyword string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	if line := strings.Join(items, ", "); len(items) == 1 || len(line) < 80 {
		return " " + keyword + " (" + line + ")"
	}
	return " " + keyword + " (\n  " + strings.Join(items, ",\n  ") + ")"
}

func quoteNames(fields []string) (out []string) {
	for _, field := range fields {
		out = append(out, quoteName(field))
	}
	return out
}

// replace adds a query that computes some fields from their own values.
func (t step) replace(fields []string, compute func(i int, value string) string) {
	var items []string
	for i, name := range quoteNames(fields) {
		items = append(items, compute(i, name)+" as "+name)
	}
	if len(items) == 0 {
		t.refuse("it names no field of the value")
	}
	t.chain.computes = true
	t.change(query{columns: "*" + clause("replace", items)}, among(fields))
}

// pairs reads a list such as a:b,c:d.
func (t step) pairs(key string) (firsts, seconds []string) {
	for _, item := range t.list(t.prefix + key) {
		first, second, _ := strings.Cut(item, ":")
		if first == "" || second == "" || strings.Contains(second, ":") || slices.Contains(firsts, first) {
			t.fail(t.prefix+key, "expected pairs such as field:other, with each field once")
		}
		firsts, seconds = append(firsts, first), append(seconds, second)
	}
	return firsts, seconds
}

func (t step) replaceField() {
	excluded, included := t.list(t.first(t.prefix+"blacklist", t.prefix+"exclude")), t.list(t.first(t.prefix+"whitelist", t.prefix+"include"))
	renamed, names := t.pairs("renames")
	if !t.always() && len(included)+len(renamed) == 0 {
		t.replace(excluded, func(_ int, x string) string { return "case when " + t.when + " then null else " + x + " end" })
		return
	}
	t.unconditional()
	var kept, renames []string
	for _, field := range slices.DeleteFunc(slices.Clone(included), among(excluded)) {
		if kept = append(kept, quoteName(field)); slices.Contains(renamed, field) {
			kept[len(kept)-1] += " as " + quoteName(names[slices.Index(renamed, field)])
		}
	}
	for i, field := range renamed {
		if !slices.Contains(excluded, field) {
			renames = append(renames, quoteName(field)+" as "+quoteName(names[i]))
		}
	}
	columns := "*" + clause("except", quoteNames(excluded)) + clause("rename", renames)
	if len(included) > 0 {
		columns = strings.Join(kept, ", ")
	}
	switch columns {
	case "":
		t.refuse("it leaves no field")
	case "*":
		t.ignore("it changes no field")
		return
	}
	t.change(query{columns: columns}, func(field string) bool {
		return slices.Contains(slices.Concat(excluded, renamed, names), field) || len(included) > 0 && !slices.Contains(included, field)
	})
}

func (t step) maskField() {
	replacement := t.get(t.prefix + "replacement")
	t.replace(t.list(t.prefix+"fields"), func(_ int, x string) string {
		masked := "zero_like(" + x + ")"
		if replacement != "" { // the literal takes the type of the field
			masked = "case when " + x + " is null then " + x + " else " + quoteText(replacement) + " end"
		}
		if t.always() {
			return masked
		}
		return "case when " + t.when + " then " + masked + " else " + x + " end"
	})
}

// epochMillis is SQL for the record's timestamp as a number.
const epochMillis = "(extract(epoch from __kafka_timestamp) * 1000)::bigint"

// addition is a field that a transform adds, with SQL for its value.
type addition struct{ name, value string }

func (t step) insertField() {
	timestamp := "__kafka_timestamp"
	if t.schemaless() {
		timestamp = epochMillis
	}
	var additions []addition
	for _, part := range []addition{{"topic", t.chain.topic}, {"partition", "__kafka_partition"}, {"offset", "__kafka_offset"}, {"timestamp", timestamp},
		{"static", quoteText(t.get(t.prefix + "static.value"))}} {
		name := t.get(t.prefix + part.name + ".field")
		if strings.HasSuffix(name, "!") || strings.HasSuffix(name, "?") { // required or optional
			name = name[:len(name)-1]
		}
		if name != "" {
			additions = append(additions, addition{name, part.value})
		}
	}
	if len(additions) == 0 {
		t.refuse("it names no field")
	}
	t.insert(additions)
}

// insert adds a query that gives the value further fields.
func (t step) insert(additions []addition) {
	var fields, items []string
	for _, a := range additions {
		if !t.always() {
			a.value = "case when " + t.when + " then " + a.value + " end"
		}
		fields = append(fields, a.name)
		items = append(items, a.value+" as "+quoteName(a.name))
	}
	columns := "*"
	if t.schemaless() && t.always() { // it overwrites a field of that name
		columns += clause("except", quoteNames(fields))
	}
	t.change(query{columns: columns + ",\n  " + strings.Join(items, ",\n  ")}, among(fields))
	for _, a := range additions {
		if a.value == t.chain.topic && t.always() {
			t.chain.topicField = topicField{a.name, slices.Clone(t.chain.renames), len(t.chain.queries)}
		}
	}
}

// insertMetadata translates the Iceberg connector's KafkaMetadataTransform.
func (t step) insertMetadata() {
	name := cmp.Or(t.get(t.prefix+"field_name"), "_kafka_metadata")
	parts := []addition{{"topic", t.chain.topic}, {"partition", "__kafka_partition"}, {"offset", "__kafka_offset"}, {"timestamp", epochMillis}}
	if key := t.prefix + "external_field"; t.has(key) {
		field, value, _ := strings.Cut(t.get(key), ",")
		if strings.Count(t.get(key), ",") != 1 {
			t.fail(key, "expected a name and a value, separated by a comma")
		}
		parts = append(parts, addition{field, quoteText(value)})
	}
	if t.flag(t.prefix + "nested") {
		t.insert([]addition{{name, object(parts)}})
		t.note(Action, t.prefix+"nested", "an existing struct column takes these fields, but twgd creates the column as JSON text")
		return
	}
	for i := range parts {
		parts[i].name = name + "_" + parts[i].name
	}
	t.insert(parts)
}

// object returns SQL for a JSON object.
func object(members []addition) string {
	var arguments []string
	for _, m := range members {
		arguments = append(arguments, quoteText(m.name)+", "+m.value)
	}
	return "json_build_object(\n    " + strings.Join(arguments, ",\n    ") + ")"
}

// copyValue translates the Iceberg connector's CopyValue.
func (t step) copyValue() {
	source, target := t.get(t.prefix+"source.field"), t.get(t.prefix+"target.field")
	if source == "" || target == "" {
		t.refuse("it needs source.field and target.field")
	}
	t.insert([]addition{{target, quoteName(source)}})
}

// casts has the conversions of Cast. Java drops a fraction, and takes only the text true for true.
var casts = map[string]string{
	"int8": wholeNumber + "::smallint", "int16": wholeNumber + "::smallint", "int32": wholeNumber + "::integer", "int64": wholeNumber + "::bigint",
	"float32": anyNumber + "::real", "float64": anyNumber + "::double precision", "string": "%[1]s::text",
	"boolean": `case when to_json(%[1]s)::text ~ '^-?[0-9]' then trunc(%[1]s::text::numeric) <> 0 else lower(%[1]s::text) = 'true' end`,
}

const (
	anyNumber   = "(case %[1]s::text when 'true' then '1' when 'false' then '0' else %[1]s::text end)"
	wholeNumber = "trunc(" + anyNumber + "::numeric)"
)

func (t step) cast() {
	t.unconditional()
	if !strings.Contains(t.get(t.prefix+"spec"), ":") {
		t.refuse("it converts the whole value, and a row needs fields")
	}
	fields, types := t.pairs("spec")
	t.replace(fields, func(i int, x string) string {
		to := strings.ToLower(strings.TrimSpace(types[i]))
		switch {
		case casts[to] == "":
			t.fail(t.prefix+"spec", "expected the types int8 to int64, float32, float64, boolean and string")
		case to == "string":
			t.note(Unsupported, t.prefix+"spec", "floats, times and bytes become text as in PostgreSQL, so 1.0 is 1; other types are converted as in Connect")
		}
		return fmt.Sprintf(casts[to], x)
	})
}

// needsStructs refuses a transform that must know the nested fields before it sees a record.
func (t step) needsStructs() {
	if t.schemaless() || t.class("value.converter") == "JsonSchemaConverter" {
		t.refuse("nested objects of these values have no columns in twgd; select their members with ->> in a derived table")
	}
	t.unconditional()
}

func (t step) flatten() {
	t.needsStructs()
	delimiter := t.get(t.prefix + "delimiter")
	if _, given := t.settings[t.prefix+"delimiter"]; !given {
		delimiter = "."
	}
	t.change(query{columns: "flatten(t, " + quoteText(delimiter) + ").*"}, among(nil))
}

// path returns the names that lead to the field of ExtractField.
func (t step) path() []string {
	field := t.get(t.prefix + "field")
	if t.choice(t.prefix+"field.syntax.version", "v1", "v2") == "v1" && field != "" {
		return []string{field}
	}
	if slices.Contains(strings.Split(field, "."), "") || strings.Contains(field, "`") {
		t.fail(t.prefix+"field", "expected the name of a field, without backticks")
	}
	return strings.Split(field, ".")
}

func (t step) extractField() {
	t.needsStructs()
	value := "t." + strings.Join(quoteNames(t.path()), ".")
	// Connect makes a tombstone of a null field, and a filtered record has the same effect on a row.
	t.change(query{columns: value + ".*", where: value + " is not null or " + isTombstone}, anyField)
}

func (t step) convertTimestamp() {
	t.unconditional()
	field, target := t.get(t.prefix+"field"), strings.ToLower(t.get(t.prefix+"target.type"))
	unit := t.choice(t.prefix+"unix.precision", "milliseconds", "seconds", "microseconds", "nanoseconds")
	format, problem := timeFormat(t.get(t.prefix+"format"), target == "string")
	switch {
	case field == "":
		t.refuse("it converts the whole value, and a row needs fields")
	case problem != "":
		t.refuse(problem)
	case target == "string" && format == "":
		t.fail(t.prefix+"format", "target.type=string needs a format")
	}
	t.replace([]string{field}, func(_ int, x string) string {
		arguments := x + ", " + quoteText(unit)
		if format != "" && target != "string" {
			arguments += ", " + quoteText(format)
		}
		instant := "date_trunc('millisecond', as_timestamptz(" + arguments + "))" // Java's Date has no finer digits
		factor := map[string]string{"milliseconds": " * 1000", "microseconds": " * 1000000", "nanoseconds": " * 1000000000"}[unit]
		converted := map[string]string{"timestamp": instant, "date": instant + "::date", "time": instant + "::time",
			"unix": "trunc(extract(epoch from " + instant + ")" + factor + ")::bigint", "string": "to_char(" + instant + ", " + quoteText(format) + ")"}[target]
		if converted == "" {
			t.fail(t.prefix+"target.type", "expected one of string, unix, Date, Time, Timestamp")
		}
		return converted
	})
}

// recordKey is what the transforms make of the key.
type recordKey struct {
	fields    []string // of the value, if the key is made of them
	extracted string   // the only field that remains, if the key is no longer a struct
	changedBy string   // the setting of a transform whose effect on the key twgd cannot reproduce
}

func (k recordKey) replaced() bool { return k.fields != nil || cmp.Or(k.extracted, k.changedBy) != "" }

func (t step) valueToKey() {
	t.unconditional()
	if t.chain.key = (recordKey{fields: t.list(t.prefix + "fields")}); t.chain.key.fields == nil {
		t.refuse("it names no field")
	} else if t.chain.unwrapFollows {
		t.chain.key.changedBy = t.prefix + "type"
	}
}

func (t step) extractKey() {
	key, path := &t.chain.key, t.path()
	if len(path) > 1 || t.when != "" && key.fields == nil || !t.always() || key.extracted != "" || key.fields != nil && !slices.Contains(key.fields, path[0]) {
		key.changedBy = t.prefix + "type"
	}
	key.extracted = path[0]
}

func (t step) changeKey() {
	t.chain.key.changedBy = t.prefix + "type"
	t.ignore("it changes only the key, which is not stored")
}

// keyColumns returns the columns for pk.mode=record_key, given pk.fields, and whether they come from the value.
func (c *connector) keyColumns(key string, listed []string) (columns []string, fromValue bool) {
	k := c.chain.key
	switch {
	case k.changedBy != "":
		c.fail(k.changedBy, c.class(k.changedBy)+" cannot be converted: it changes the key of the upserts or one of its fields; use pk.mode=record_value instead")
	case k.extracted != "" && !slices.Equal(listed, []string{k.extracted}):
		c.fail(key, "after ExtractField, the key's column must have the name of the extracted field")
	case k.fields != nil && len(listed) == 0:
		return k.fields, true
	}
	return listed, k.fields != nil
}
