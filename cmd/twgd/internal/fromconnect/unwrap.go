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
	t.note(Action, t.prefix+"type", "without keep: latest, rows also get the columns _op and _unchanged, and a delete is a row with __kafka_tombstone set")
}

// unwrap translates Debezium's ExtractNewRecordState. Its defaults for deletes depend on the release, so only
// explicit settings drop them.
func (t step) unwrap() {
	t.startUnwrapping()
	deletes := t.choice(t.prefix+"delete.handling.mode", "none", "drop", "rewrite")
	dropsTombstones := t.flag(t.prefix+"drop.tombstones") || deletes == "drop" && !t.has(t.prefix+"drop.tombstones")
	if t.has(t.prefix + "delete.tombstone.handling.mode") {
		deletes = t.choice(t.prefix+"delete.tombstone.handling.mode", "tombstone", "delete-to-tombstone", "drop", "rewrite", "rewrite-with-tombstone")
		dropsTombstones = deletes == "drop"
	}
	if strings.HasPrefix(deletes, "rewrite") {
		t.refuse("with rewrite, a delete keeps the fields of before, which are null in twgd; use _op and _key, or keep: latest")
	}
	if deletes == "drop" && dropsTombstones {
		t.chain.ignoresDeletes = true
		t.add(query{columns: "*", where: "not " + isTombstone, dropsDeletes: true})
	}
	t.addEventFields()
}

// unwrapDocument translates the ExtractNewDocumentState of Debezium's connector for MongoDB.
func (t step) unwrapDocument() {
	if t.flag(t.prefix+"flatten.struct") || t.choice(t.prefix+"array.encoding", "array", "document") != "array" {
		t.refuse("twgd keeps nested documents and arrays as JSON; remove flatten.struct and array.encoding")
	}
	t.unwrap()
	t.chain.documents = true
	t.note(Unsupported, t.prefix+"type", `values keep their Extended JSON, such as {"$oid": …} and {"$date": …}, and the key's field id is JSON text`)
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
	event := "convert_from(__kafka_value, 'UTF8')::json"
	if !t.schemaless() {
		event += " -> 'payload'"
	}
	columns := []string{"*"}
	for _, item := range t.list(key) {
		path, name, _ := strings.Cut(item, ":")
		name = prefix + cmp.Or(name, strings.ReplaceAll(path, ".", "_"))
		if eventFields[path] == "" {
			path = "source." + path
		}
		columns = append(columns, t.eventField(key, event, path)+" as "+quoteName(name))
	}
	if len(columns) > 1 {
		t.add(query{columns: strings.Join(columns, ",\n  ")})
	}
}

func (t step) eventField(key, event, path string) string {
	if path == "source.op" {
		return "_op"
	}
	if eventFields[path] == "" || t.class("value.converter") != "JsonConverter" {
		t.fail(key, "only op can be converted, and with JsonConverter also ts_ms and the usual fields of source")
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
	t.chain.cdcTarget = t.prefix + "cdc.target.pattern"
	t.used[t.chain.cdcTarget] = true
	t.note(Unsupported, t.prefix+"type", "rows have no column _cdc, and a delete has no fields; see _op, _key and the metadata columns")
}
