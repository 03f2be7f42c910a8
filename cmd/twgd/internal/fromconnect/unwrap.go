package fromconnect

import (
	"cmp"
	"strings"
)

// startUnwrapping makes the stream decode change events.
func (t step) startUnwrapping() {
	if t.chain.unwrapped || !t.always() {
		t.refuse("twgd unwraps all records of a stream, once; use a stream for each kind of record")
	}
	t.chain.unwrapped = true
	t.chain.dropsTruncates = true
}

// unwrap translates Debezium's ExtractNewRecordState. Its defaults for deletes depend on the release, so only
// explicit settings drop them. It always drops truncate events.
func (t step) unwrap() {
	t.startUnwrapping()
	const oldMode, dropKey, newMode = "delete.handling.mode", "drop.tombstones", "delete.tombstone.handling.mode"
	deletes := t.choice(t.prefix+oldMode, "none", "drop", "rewrite")
	dropsTombstones := t.flag(t.prefix+dropKey) || deletes != "none" && !t.has(t.prefix+dropKey)
	if t.has(t.prefix + newMode) {
		deletes = t.choice(t.prefix+newMode, "tombstone", "delete-to-tombstone", "drop", "rewrite", "rewrite-with-tombstone")
		dropsTombstones = deletes == "drop" || deletes == "rewrite"
	} else if !t.has(t.prefix+oldMode) && !strings.EqualFold(t.get(t.prefix+dropKey), "false") && t.flag("delete.enabled") {
		t.note(Action, t.prefix+"type", "deletes remove their rows, as in Debezium 3.3; if your release drops them by default, set deletes: ignore")
	}
	t.chain.hasTombstones = !dropsTombstones
	switch {
	case strings.HasPrefix(deletes, "rewrite"): // checkDeletes refuses it if a row could have another value
		t.chain.deleteAsRow = &t
		t.add(query{columns: `*, 'false' as "__deleted"`})
	case deletes == "drop" && dropsTombstones:
		t.chain.ignoresDeletes = true
		t.add(query{columns: "*", where: "not " + isTombstone, dropsDeletes: true})
	}
	t.addEventFields()
	if !t.has("predicates") { // nothing else reads the headers
		t.get(t.prefix + "add.headers")
		t.get(t.prefix + "add.headers.prefix")
	}
}

// checkDeletes refuses a connector that stores a delete as a row with the fields of before, which twgd's queries cannot read.
func (c *connector) checkDeletes() {
	if t := c.chain.deleteAsRow; t != nil && !c.chain.removesRows {
		t.refuse("the connector stores a delete as a row with its former values, but in twgd a delete has no fields; " +
			"let deletes remove their rows, by delete.enabled with tombstones that are not dropped, or by the cdc-field of Tabular's sink; " +
			"or remove the transform and store whole events")
	}
}

// convertTruncates sets whether a replica that applies deletes also applies truncate events.
func (c *connector) convertTruncates(applies bool) {
	switch {
	case !c.chain.unwrapped:
	case applies:
		c.stream.set("decode.value.truncates", "apply")
	default:
		c.stream.set("decode.value.truncates", "ignore")
	}
}

// unwrapDocument refuses the ExtractNewDocumentState of Debezium's connector for MongoDB.
func (t step) unwrapDocument() {
	t.refuse(`it writes plain keys and values, whereas twgd keeps Extended JSON such as {"$oid": …}, so the rows would not match the existing ones; ` +
		"load a new table with unwrap: debezium instead")
}

// eventFields has the types of the fields that add.fields can take from an event.
var eventFields = map[string]string{
	"ts_ms": "bigint", "source.ts_ms": "bigint", "source.lsn": "bigint", "source.txId": "bigint", "source.pos": "bigint", "source.file": "text",
	"source.table": "text", "source.schema": "text", "source.db": "text", "source.name": "text", "source.connector": "text", "source.snapshot": "text",
}

// addEventFields translates add.fields. A query sees only the row and _op, so it reads other fields from the JSON value.
func (t step) addEventFields() {
	key, prefix := t.prefix+"add.fields", t.get(t.prefix+"add.fields.prefix")
	if _, given := t.settings[key+".prefix"]; !given {
		prefix = "__"
	}
	columns := []string{"*"}
	for _, item := range t.list(key) {
		path, name, _ := strings.Cut(item, ":")
		name = prefix + cmp.Or(name, strings.ReplaceAll(path, ".", "_"))
		if eventFields[path] == "" {
			path = "source." + path
		}
		columns = append(columns, t.eventField(key, path)+" as "+quoteName(name))
		if path == "source.op" {
			t.chain.operationField = name
		}
	}
	if len(columns) > 1 {
		t.add(query{columns: strings.Join(columns, ",\n  ")})
	}
}

func (t step) eventField(key, path string) string {
	if path == "source.op" {
		return "_op"
	}
	if eventFields[path] == "" || t.class("value.converter") != "JsonConverter" {
		t.fail(key, "only op can be converted, and with JsonConverter also ts_ms and the usual fields of source")
	}
	event := "convert_from(__kafka_value, 'UTF8')::json"
	if !t.schemaless() {
		event += " -> 'payload'"
	}
	member, inSource := strings.CutPrefix(path, "source.")
	if inSource {
		event += " -> 'source'"
	}
	return "(" + event + " ->> " + quoteText(member) + ")::" + eventFields[path]
}

// unwrapForIceberg translates the Iceberg connector's DebeziumTransform.
func (t step) unwrapForIceberg() {
	t.startUnwrapping()
	t.chain.deleteAsRow = &t
	t.chain.cdcTarget = t.prefix + "cdc.target.pattern"
	fromTopic := func(pattern string) string {
		replacement := strings.NewReplacer("{db}", `\1`, "{table}", `\2`).Replace(pattern)
		return "regexp_replace(__kafka_topic, " + quoteText(schemaAndTable) + ", " + quoteText(replacement) + ")"
	}
	members := []addition{
		{"op", "case when _op = 'u' then 'U' else 'I' end"},
		{"offset", "__kafka_offset"},
		{"source", fromTopic("{db}.{table}")},
		{"target", fromTopic(cmp.Or(t.get(t.chain.cdcTarget), "{db}.{table}"))},
	}
	lacks := "key and ts"
	if t.class("value.converter") == "JsonConverter" {
		lacks = "key"
		ts := t.eventField(t.prefix+"type", "ts_ms")
		if !t.schemaless() {
			ts = "as_timestamptz(" + ts + ", 'milliseconds')"
		}
		members = append(members, addition{"ts", ts})
	}
	t.add(query{columns: "*, " + object(members) + ` as "_cdc"`})
	t.note(Unsupported, t.prefix+"type", "the column _cdc is JSON text, without "+lacks)
}
