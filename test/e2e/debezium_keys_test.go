//go:build e2e

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/test/harness"
)

// newTablesPerTopic returns replicas whose tables are named after the topic, so that they can have overrides.
func newTablesPerTopic(t *testing.T) debeziumReplicas {
	r := newDebeziumReplicas(t, 1)
	r.set("", "{topic}", map[string]any{"rename_topic": []map[string]string{{"match": ".+", "replace": "orders"}}})
	return r
}

// override sets the overrides of the sinks that have that option, from a line of YAML.
func (r debeziumReplicas) override(line string) {
	var options map[string]any
	harness.Must(r, yaml.Unmarshal([]byte(line), &options))
	for _, sink := range r.node.Streams[0].Sinks {
		for _, kind := range sink.Other {
			kind.(map[string]any)["overrides"] = options["overrides"]
		}
	}
}

// quoted returns the last text in backquotes that begins with some words.
func (r debeziumReplicas) quoted(printed, words string) string {
	r.Helper()
	found := regexp.MustCompile("`"+words+"[^`]*`").FindAllString(printed, -1)
	if found == nil {
		r.Fatalf("nothing in backquotes begins with %q:\n%s", words, printed)
	}
	return strings.Trim(found[len(found)-1], "`")
}

func TestThePrintedStepsGiveOneTableTheSourcesWiderKey_Long(t *testing.T) {
	r := newTablesPerTopic(t)
	r.Send(keyedRecord(`{"id":1}`, `{"op":"c","after":{"id":1,"day":1,"name":"a"}}`),
		keyedRecord(`{"id":2}`, `{"op":"c","after":{"id":2,"day":1,"name":"b"}}`),
		keyedRecord(`{"id":1}`, `{"op":"u","before":{"id":1,"day":1},"after":{"id":1,"day":2,"name":"c"}}`),
		keyedRecord(`{"id":2}`, `{"op":"d","before":{"id":2,"day":1}}`))
	r.loadCleanly()
	r.Send(keyedRecord(`{"id":1,"day":3}`, `{"op":"c","after":{"id":1,"day":3,"name":"d"}}`))
	printed := r.twgd(1, "run --once")
	harness.Exec(t, r.dsn, r.quoted(printed, "ALTER TABLE"))

	r.override("overrides: [{match: orders, key: [id, day]}]")
	if plan := r.twgd(5, "plan --check"); !strings.Contains(plan, "no value for key column day; its value has the key's columns, so set key_from: value") {
		t.Errorf("the plan does not foresee the failure:\n%s", plan)
	}
	r.override(r.quoted(printed, "overrides"))
	r.follow(printed, "apply")
	r.loadCleanly()
	r.have("orders", "name", "c d")

	r.Send(keyedRecord(`{"id":1,"day":2}`, `{"op":"d","before":{"id":1,"day":2}}`), harness.Record{Key: []byte(`{"id":1,"day":2}`)})
	r.loadCleanly()
	r.have("orders", "name", "d")
}

func TestARenamedKeyColumnIsRefusedInLakesAndFollowedInPostgres_Long(t *testing.T) {
	r := newTablesPerTopic(t)
	r.Send(keyedRecord(`{"id":1}`, `{"op":"c","after":{"id":1,"name":"a"}}`))
	r.loadCleanly()
	r.Send(keyedRecord(`{"item_id":2}`, `{"op":"c","after":{"item_id":2,"name":"b"}}`))
	printed := r.twgd(1, "run --once")
	r.override("overrides: [{match: orders, key: [item_id], key_from: value}]")
	if out := r.twgd(5, "apply --yes --allow-loss"); strings.Count(out, "no value for key column item_id; all records in raw must have the key's columns") < 2 {
		t.Errorf("the cause is missing for Iceberg or Delta:\n%s", out)
	}
	r.have("orders", "name", "a")

	r.node.Streams[0].Sinks = r.node.Streams[0].Sinks[2:]
	r.twgd(0, "audit --values")
	harness.Exec(t, r.dsn, r.quoted(printed, "ALTER TABLE"))
	r.Send(keyedRecord(`{"item_id":1}`, `{"op":"r","after":{"item_id":1,"name":"a"}}`))
	r.loadCleanly()
	if rows := harness.Query[string](t, r.dsn, "SELECT concat(item_id, name) FROM orders ORDER BY 1"); strings.Join(rows, " ") != "1a 2b" {
		t.Errorf("Postgres has %q", rows)
	}
}

func TestThePrintedStepsFollowAKeyThatHasBecomeText_Long(t *testing.T) {
	r := newTablesPerTopic(t)
	r.Send(keyedRecord(`{"id":1}`, `{"op":"c","after":{"id":1,"name":"a"}}`))
	r.loadCleanly()
	r.node.Streams[0].Sinks = r.node.Streams[0].Sinks[:2] // Postgres has no overrides
	r.Send(keyedRecord(`{"id":"x-1"}`, `{"op":"c","after":{"id":"x-1","name":"b"}}`))
	printed := r.twgd(1, "run --once", "has changed its type")
	r.follow(printed, "columns retype")
	r.override(r.quoted(printed, "overrides"))
	r.follow(printed, "apply")
	r.Send(keyedRecord(`{"id":"1"}`, `{"op":"u","before":{"id":"1"},"after":{"id":"1","name":"c"}}`))
	r.twgd(0, "run --once")
	r.twgd(0, "audit --values --strict", " 4 rows compared with raw, 0 differences")
}
