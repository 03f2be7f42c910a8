//go:build e2e

package e2e

import (
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// replicaByValue keeps the latest rows of a query in Postgres, Iceberg and Delta, by a column of the value.
func replicaByValue(t *testing.T, value map[string]any, key, query string) (r replica, holds func(want ...string)) {
	r = layReplica(t, decodingOf(false, value), "", harness.Postgres{Key: []string{key}, KeyFrom: "value"})
	read := r.inTheLake()
	for _, k := range r.node.Streams[0].Sinks {
		for _, options := range k.Other {
			options.(map[string]any)["key"], options.(map[string]any)["key_from"] = []string{key}, "value"
		}
	}
	r.derive(query)
	return r, func(want ...string) {
		t.Helper()
		r.has(key+", name", want...)
		r.compare("pyiceberg", read(key, "name"), want)
		r.expect(0, fmt.Sprintf("%d rows compared with raw, 0 differences", 3*len(want)), "audit", "--values", "--strict")
	}
}

func keyless(values ...string) (records []harness.Record) {
	for _, v := range values {
		records = append(records, keyedRecord("", v))
	}
	return records
}

func TestFilteredRecordDeletesTheKeyInItsValue_Long(t *testing.T) {
	t.Parallel()
	r, holds := replicaByValue(t, map[string]any{"others": "infer"}, "order_id", "select id + 1 as order_id, name from s where op <> 'D'")
	r.expect(2, "does not select the key column order_id", "validate")

	r.derive("select id as order_id, upper(name) as name from s where op <> 'D'")
	r.load(keyless(`{"id":9,"op":"D"}`, `{"id":1,"op":"I","name":"a"}`, `{"id":2,"op":"I","name":"b"}`, `{"id":3,"op":"I","name":"c"}`,
		`{"id":4,"op":"I","name":"d"}`, `{"id":4,"op":"D"}`, `{"id":5,"op":"I","name":"private"}`)...)
	holds("1 A", "2 B", "3 C", "5 PRIVATE")
	r.load(append(keyless(`{"id":1,"op":"D"}`, `{"id":2,"op":"U","name":"e"}`, `{"id":3,"op":"D","name":"c"}`, `{"id":4,"op":"I","name":"f"}`,
		`{"op":"D"}`), harness.Record{Key: []byte("2")})...) // the last two name no row
	holds("2 E", "4 F", "5 PRIVATE")

	r.node.Start()
	r.expect(0, "", "forget", "--where", "name=private", "--reason", "test", "--yes")
	r.stop()
	holds("2 E", "4 F")

	r.derive("select id as order_id, name from s where op <> 'U' and name is not null")
	r.expect(0, "", "apply", "--yes")
	holds("3 c", "4 f")
}

func TestChangeEventsPassAQueryWithTheKeyInTheValue_Long(t *testing.T) {
	t.Parallel()
	r, holds := replicaByValue(t, map[string]any{"unwrap": "debezium"}, "k", "select id as k, name from s where name <> 'hidden'")
	event := func(op, before, after string) string {
		return fmt.Sprintf(`{"op":%q,"before":%s,"after":%s,"source":{}}`, op, before, after)
	}
	for id := range 5 {
		r.Send(keyless(event("c", "null", fmt.Sprintf(`{"id":%d,"name":"a"}`, id)))...)
	}
	r.load()
	r.load(keyless(event("d", `{"id":0}`, "null"), event("u", "null", `{"id":1,"name":"hidden"}`),
		event("u", `{"id":2}`, `{"id":12,"name":"hidden"}`), event("u", `{"id":3}`, `{"id":13,"name":"moved"}`))...)
	holds("13 moved", "4 a")
}
