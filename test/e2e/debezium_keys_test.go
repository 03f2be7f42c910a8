//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/test/harness"
)

// newTablesPerTopic returns replicas whose tables are named after the topic, so that they can have overrides.
func newTablesPerTopic(t *testing.T) debeziumReplicas {
	r := newDebeziumReplicas(t, 1)
	r.override("{}")
	return r
}

// override gives all sinks the overrides in a line of YAML.
func (r debeziumReplicas) override(line string) {
	options := map[string]any{"rename_topic": []map[string]string{{"match": ".+", "replace": "orders"}}}
	harness.Must(r, yaml.Unmarshal([]byte(line), &options))
	r.set("", "{topic}", options)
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

// refuses expects an apply to be refused for each sink, because records would lose their rows for a cause.
func (r debeziumReplicas) refuses(cause string) {
	r.Helper()
	printed := r.twgd(5, "apply --yes")
	if strings.Count(printed, cause) < 3 || strings.Count(printed, "do not fit the new key lose their rows") < 3 || strings.Contains(printed, "missing or corrupt") {
		r.Errorf("the plan does not give %q as the only cause for each sink:\n%s", cause, printed)
	}
}

func TestThePrintedStepsGiveOneTableTheSourcesWiderKey_Long(t *testing.T) {
	r := newTablesPerTopic(t)
	r.Send(keyedRecord(`{"id":1}`, `{"op":"c","after":{"id":1,"day":1,"name":"a"}}`),
		keyedRecord(`{"id":2}`, `{"op":"c","after":{"id":2,"day":1,"name":"b"}}`),
		keyedRecord(`{"id":1}`, `{"op":"u","before":{"id":1,"day":1},"after":{"id":1,"day":2,"name":"c"}}`),
		keyedRecord(`{"id":2}`, `{"op":"d","before":{"id":2,"day":1}}`))
	r.loadCleanly()
	r.Send(keyedRecord(`{"id":3}`, `{"op":"c","after":{"id":3,"day":1,"name":"b"}}`), // which is blocked together with the next one
		keyedRecord(`{"id":1,"day":3}`, `{"op":"c","after":{"id":1,"day":3,"name":"d"}}`))
	printed := r.twgd(1, "run --once")

	r.override("overrides: [{match: orders, key: [id, day]}]")
	r.refuses("no value for key column day; the record's value has it, so set key_from: value")
	r.override(r.quoted(printed, "overrides"))
	r.follow(printed, "apply")
	r.loadCleanly()
	r.have("orders", "name", "b c d")

	r.Send(keyedRecord(`{"id":1,"day":2}`, `{"op":"d","before":{"id":1,"day":2}}`), harness.Record{Key: []byte(`{"id":1,"day":2}`)})
	r.loadCleanly()
	r.have("orders", "name", "b d")
}

func TestASnapshotRestoresATableWhoseKeyHasGainedANewColumn_Long(t *testing.T) {
	r := newTablesPerTopic(t)
	r.Send(append(snapshotOf("orders", 1, 2, 3), keyedRecord(`{"id":3}`, `{"op":"d","before":{"id":3}}`))...)
	r.loadCleanly()
	widened := func(op, snapshot string, id, tenant int) harness.Record {
		record := sourceEvent("orders", op, snapshot, id)
		record.Key = fmt.Appendf(nil, `{"id":%d,"tenant":%d}`, id, tenant)
		record.Value = bytes.Replace(record.Value, []byte(`"name"`), fmt.Appendf(nil, `"tenant":%d,"name"`, tenant), 1)
		return record
	}
	r.Send(widened("c", "false", 1, 2))
	r.override(r.quoted(r.twgd(1, "run --once"), "overrides"))
	r.refuses("no value for key column tenant; if that column is new or renamed, accept the loss, have the source send all rows again")
	r.twgd(0, "apply --yes --allow-loss")

	r.Send(widened("r", "first", 1, 1))
	r.twgd(0, "run --once")
	r.twgd(3, "audit --values", "rows_stale: sink SINK, .* offset 3") // the delete, which has no value for the new key
	r.Send(widened("r", "true", 1, 2), widened("r", "last", 2, 1))
	r.twgd(0, "run --once")
	if _, printed := r.node.Ask("audit", "--values"); strings.Contains(printed, "rows_stale") {
		t.Errorf("a complete snapshot has not ended the report of the delete:\n%s", printed)
	}
	r.twgd(0, "quarantine dismiss --all")
	r.twgd(0, "audit --values --strict")
	r.have("orders", "name", "r1 r1 r2")
	r.twgd(0, "plan --check")
}

func TestARenamedKeyColumnCostsOldRowsInLakesAndIsFollowedInPostgres_Long(t *testing.T) {
	r := newTablesPerTopic(t)
	r.Send(keyedRecord(`{"id":1}`, `{"op":"c","after":{"id":1,"name":"a"}}`))
	r.loadCleanly()
	r.Send(keyedRecord(`{"item_id":2}`, `{"op":"c","after":{"item_id":2,"name":"b"}}`))
	printed := r.twgd(1, "run --once")
	r.override("overrides: [{match: orders, key: [item_id], key_from: value}]")
	r.refuses("no value for key column item_id; if that column is new or renamed")
	r.have("orders", "name", "a")

	delete(r.node.Streams[0].Sinks[2].Postgres.Other, "overrides")
	harness.Exec(t, r.dsn, r.quoted(printed, "ALTER TABLE"))
	r.twgd(0, "apply --yes --allow-loss")
	r.twgd(0, "run --once")
	r.twgd(0, "quarantine dismiss --all")
	r.Send(keyedRecord(`{"item_id":1}`, `{"op":"r","after":{"item_id":1,"name":"a"}}`))
	r.loadCleanly()
	r.have("orders", "name", "a b")
}

func TestThePrintedStepsFollowAKeyThatHasBecomeText_Long(t *testing.T) {
	r := newTablesPerTopic(t)
	r.Send(keyedRecord(`{"id":1}`, `{"op":"c","after":{"id":1,"name":"a"}}`))
	r.loadCleanly()
	r.Send(keyedRecord(`{"id":"x-1"}`, `{"op":"c","after":{"id":"x-1","name":"b"}}`), keyedRecord(`{"id":"2"}`, `{"op":"c","after":{"id":"2","name":"d"}}`))
	printed := r.twgd(1, "run --once", "has changed its type")
	r.follow(printed, "columns retype")
	r.override(r.quoted(printed, "overrides"))
	r.follow(printed, "apply")
	r.Send(keyedRecord(`{"id":"1"}`, `{"op":"u","before":{"id":"1"},"after":{"id":"1","name":"c"}}`))
	r.twgd(0, "run --once")
	r.twgd(0, "audit --values --strict", " 9 rows compared with raw, 0 differences")
	r.have("orders", "id", "1 2 x-1")
	r.have("orders", "name", "b c d")
}

func TestThePrintedStepsGiveAKeyTheTypeOfItsNewValues_Long(t *testing.T) {
	t.Parallel()
	for advised, ids := range map[string][2]mysqlField{
		"decimal(38,0)": {{"id", `"type":"int64"`, "1"}, {"id", mysqlDecimal(20, 0), `"AP//////////"`}},
		"timestamp_ntz": {{"id", mysqlDate, "19782"}, {"id", mysqlDatetime, "1709208000000"}},
		"bytes":         {{"id", mysqlVarchar, `"a"`}, {"id", mysqlBlob, `"/wA="`}},
	} {
		t.Run(advised, func(t *testing.T) {
			r := newTablesPerTopic(t)
			r.Send(mysqlRow(ids[0], mysqlField{"name", mysqlVarchar, `"a"`}))
			r.loadCleanly()
			r.Send(mysqlRow(ids[1], mysqlField{"name", mysqlVarchar, `"b"`}))
			printed := r.twgd(1, "run --once", "--type '?"+regexp.QuoteMeta(advised))
			if strings.Contains(printed, "the new key, add `overrides") {
				r.override(r.quoted(printed, "overrides"))
			}
			r.follow(strings.ReplaceAll(printed, "'", ""), "columns retype")
			r.override(r.quoted(printed, "overrides"))
			r.follow(printed, "apply")
			r.loadCleanly()
			r.have("orders", "name", "a b")
		})
	}
}
