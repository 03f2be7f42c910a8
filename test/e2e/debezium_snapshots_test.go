//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// debeziumReplicas has a replica of one topic in each of Postgres, Iceberg and Delta.
type debeziumReplicas struct {
	replicaSet
	*harness.Producer
	value map[string]any // the options of decode.value
	topic string
}

func newDebeziumReplicas(t *testing.T, partitions int32) debeziumReplicas {
	t.Parallel()
	value := map[string]any{"unwrap": "debezium", "truncates": "apply"}
	b := lay(t, partitions, func(s *harness.Stream) { s.Decode = decodingOf(true, value) })
	r := debeziumReplicas{newReplicaSet(t, b.node), b.Producer, value, b.topic.Name}
	r.set("", "orders", nil)
	return r
}

// sourceEvent returns an event of a table. Its row has the id and a name that says where it is from.
func sourceEvent(table, op, snapshot string, id int) harness.Record {
	return keyedRecord(fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"op":%q,"after":{"id":%d,"name":"%[1]s%[2]d"},"source":{"snapshot":%q,"db":"shop","table":%q}}`, op, id, snapshot, table))
}

// snapshotOf returns a snapshot as Debezium marks it.
func snapshotOf(table string, ids ...int) (records []harness.Record) {
	for i, id := range ids {
		mark := "true"
		if i == len(ids)-1 {
			mark = "last_in_data_collection"
		} else if i == 0 {
			mark = "first_in_data_collection"
		}
		records = append(records, sourceEvent(table, "r", mark, id))
	}
	return records
}

func truncateOf(table string) harness.Record {
	return keyedRecord("", fmt.Sprintf(`{"op":"t","source":{"db":"shop","table":%q}}`, table))
}

var printedCommand = regexp.MustCompile("`\\S*twgd\\S* ([^`]*)`")

// follow runs the printed commands that begin with some words.
func (r debeziumReplicas) follow(printed, words string) {
	r.Helper()
	done := map[string]bool{}
	for _, match := range printedCommand.FindAllStringSubmatch(printed, -1) {
		line := regexp.MustCompile(` -c \S+`).ReplaceAllString(match[1], "")
		if strings.HasPrefix(line, words) && !done[line] {
			done[line] = true
			r.twgd(0, strings.Replace(line, "apply", "apply --yes", 1))
		}
	}
	if len(done) == 0 {
		r.Fatalf("no command begins with %q:\n%s", words, printed)
	}
}

func TestRowsThatASecondSnapshotLacksAreReportedAndRemovedOnRequest_Long(t *testing.T) {
	r := newDebeziumReplicas(t, 1)
	r.Send(snapshotOf("orders", 1, 2, 3)...)
	r.loadCleanly()

	r.Send(snapshotOf("orders", 1, 2, 3)...)
	r.twgd(3, "run --once --strict", "sink SINK .*another snapshot")
	r.twgd(0, "audit --values --strict")
	r.loadCleanly()

	second := snapshotOf("orders", 1, 3)
	r.Send(second[0])
	r.twgd(0, "run --once")
	r.twgd(3, "audit --values --strict", "sink SINK has 2 rows from before the snapshot at offset 6 .* has not ended")
	r.Send(second[1])
	r.twgd(0, "run --once")
	printed := r.twgd(3, "audit --values", "sink SINK keeps 1 row that the snapshot at offset 6 ", "sink SINK keeps, although .*\n +id=2\n")
	r.have("orders", "name", "r1 r2 r3")

	r.value["snapshots"] = "replace"
	r.twgd(5, "apply --yes", "the rows that a later snapshot of the source lacks are removed")
	r.follow(printed, "apply")
	r.have("orders", "name", "r1 r3")
	r.twgd(0, "audit --values --strict")

	// From now on, readers keep all rows until a snapshot has ended.
	third := snapshotOf("orders", 3, 4)
	r.Send(sourceEvent("orders", "c", "false", 5), third[0])
	r.twgd(0, "run --once --strict")
	r.have("orders", "name", "c5 r1 r3")
	r.Send(third[1], sourceEvent("orders", "c", "false", 6), sourceEvent("orders", "r", "incremental", 6))
	r.loadCleanly()
	r.have("orders", "name", "r3 r4 r6")
	for _, sink := range r.node.Streams[0].Sinks {
		r.twgd(0, "sink rebuild s/"+sink.Name)
	}
	r.have("orders", "name", "r3 r4 r6")

	// Debezium does not mark the start of a snapshot with one row, so only an audit finds it.
	r.Send(snapshotOf("orders", 4)...)
	r.twgd(0, "run --once")
	printed = r.twgd(3, "audit --values", "sink SINK keeps 2 rows .*insert and delete their keys")
	r.twgd(3, "run --once --strict", "sink SINK .*insert and delete those keys")
	r.follow(printed, "raw accept-gaps")
	r.loadCleanly()
}

func TestErasingTheBoundsOfASnapshotBringsNoRemovedRowBack_Long(t *testing.T) {
	r := newDebeziumReplicas(t, 1)
	r.value["snapshots"] = "replace"
	r.Send(append(snapshotOf("orders", 1, 2, 3, 4), snapshotOf("orders", 1, 3, 4)...)...)
	r.loadCleanly()
	r.have("orders", "name", "r1 r3 r4")
	r.node.Start()
	for _, id := range []string{"1", "4"} {
		r.twgd(0, "forget --stream s --yes --where _key.id="+id)
	}
	r.node.Stop()
	r.loadCleanly()
	r.have("orders", "name", "r3")
	for _, sink := range r.node.Streams[0].Sinks {
		r.twgd(0, "sink rebuild s/"+sink.Name)
	}
	r.loadCleanly()
	r.have("orders", "name", "r3")
}

// flattened returns events as ExtractNewRecordState leaves them, with some values of its option add.fields.
func flattened(t *testing.T, events []harness.Record, added ...string) []harness.Record {
	for i := range events {
		var event struct {
			Op            string
			After, Source map[string]any
		}
		harness.Must(t, json.Unmarshal(events[i].Value, &event))
		event.Source["op"] = event.Op
		for _, path := range added {
			event.After["__"+strings.ReplaceAll(path, ".", "_")] = event.Source[strings.TrimPrefix(path, "source.")]
		}
		row, err := json.Marshal(event.After)
		harness.Must(t, err)
		events[i].Value = row
	}
	return events
}

func TestFlattenedEventsShowASecondSnapshotIfTheyHaveItsMarks_Long(t *testing.T) {
	r := newDebeziumReplicas(t, 1)
	r.value["unwrap"] = "connect"
	delete(r.value, "truncates")
	const unchecked = "sink SINK was not searched for rows that a later snapshot lacks.*add.fields=op,table,source.snapshot"
	r.Send(flattened(t, snapshotOf("orders", 1, 2, 3))...)
	r.loadCleanly()
	r.twgd(0, "audit --values --strict", unchecked)

	r.Send(flattened(t, snapshotOf("orders", 1, 3), "op", "source.snapshot")...)
	r.twgd(3, "run --once --strict", "sink SINK .*another snapshot")
	printed := r.twgd(3, "audit --values", "sink SINK keeps 1 row that the snapshot at offset 3 ", "sink SINK keeps, although .*\n +id=2\n")
	if strings.Contains(printed, "not searched") {
		t.Errorf("the audit has searched all rows, but says:\n%s", printed)
	}
	r.value["snapshots"] = "replace"
	r.follow(printed, "apply")
	r.have("orders", "name", "r1 r3")
	r.twgd(0, "audit --values --strict")

	r.Send(flattened(t, snapshotOf("orders", 3, 4), "op", "table", "source.snapshot")...)
	r.loadCleanly()
	r.have("orders", "name", "r3 r4")
	r.twgd(0, "audit --values --strict", "sink SINK was not checked for rows that a TRUNCATE has removed")

	r.Send(flattened(t, snapshotOf("orders", 4, 5))...)
	r.twgd(0, "run --once", "replace has no effect")
	r.twgd(3, "audit --values --strict", unchecked+".*replace has no effect")
}

func TestRejectedDeletesThatAnApplyHasWrittenPassAStrictAudit_Long(t *testing.T) {
	r := newDebeziumReplicas(t, 1)
	delete(r.value, "unwrap")
	delete(r.value, "truncates")
	r.value["others"] = "infer"
	row := func(id int, value string) harness.Record {
		return harness.Record{Key: fmt.Appendf(nil, `{"id":%d}`, id), Value: []byte(value)}
	}
	r.Send(row(1, `{"id":1,"name":"r1"}`), row(2, `{"id":2,"name":"r2"}`), row(2, "null"))
	r.twgd(0, "run --once", "1 record rejected")
	r.twgd(3, "audit --values --strict", "sink SINK has rejected 1 record")
	printed := r.twgd(0, "quarantine cat", "set decode.value.unwrap: connect")

	harness.Exec(t, r.dsn, "CREATE TABLE backup AS SELECT * FROM orders WHERE name = 'r2'")
	r.value["unwrap"] = "connect"
	r.follow(printed, "apply")
	r.have("orders", "name", "r1")
	r.twgd(0, "audit --values --strict")

	harness.Exec(t, r.dsn, "INSERT INTO orders SELECT * FROM backup")
	if printed := r.twgd(3, "audit --values"); !strings.Contains(printed, "sink postgres") {
		t.Errorf("a backup has undone the delete, but the audit says:\n%s", printed)
	}
}

func TestASnapshotRemovesOnlyClearlyOlderRowsOfOtherPartitions_Long(t *testing.T) {
	r := newDebeziumReplicas(t, 2)
	r.value["snapshots"] = "replace"
	r.node.Streams[0].Tables = []harness.Table{{Name: "named", SQL: "select id, upper(name) as name from s where id <> 2"}}
	for i := range r.node.Streams[0].Sinks {
		r.node.Streams[0].Sinks[i].From = "named"
	}
	began := time.Now().Add(-time.Hour)
	send := func(at time.Duration, records ...harness.Record) {
		for _, record := range records {
			record.Partition = int32(record.Key[len(record.Key)-2] % 2) // by the id's last digit
			record.Timestamp = began.Add(at).UnixMilli()
			r.Send(record)
		}
	}
	send(0, snapshotOf("orders", 2, 3, 4, 5, 6)...)
	r.loadCleanly()
	second := snapshotOf("orders", 2, 3, 4) // the query filters out its first record
	send(10*time.Minute, second[0], second[2])
	send(10*time.Minute-time.Second, second[1]) // the clock of this partition is late
	r.twgd(0, "run --once --strict")
	r.have("orders", "name", "R3 R4")
}

// truncateOneOfTwoShards returns replicas that have rejected a truncate of the shard sh1. Each shard has the ids 1 and 2.
func truncateOneOfTwoShards(t *testing.T) debeziumReplicas {
	r := newDebeziumReplicas(t, 1)
	r.value["snapshots"] = "replace"
	for _, shard := range []string{"sh1", "sh2"} {
		for _, record := range snapshotOf(shard, 1, 2) {
			record.Key = fmt.Appendf(record.Key[:len(record.Key)-1], `,"shard":%q}`, shard)
			r.Send(record)
		}
	}
	r.loadCleanly()
	r.Send(truncateOf("sh1"))
	r.twgd(1, "run --once", "sink SINK: 0 rows written, 1 record rejected")
	return r
}

func TestTombstonesAndADismissalCompleteTheTruncateOfOneShard_Long(t *testing.T) {
	r := truncateOneOfTwoShards(t)
	r.twgd(0, "quarantine cat", "send tombstones for that table's rows, and then dismiss this event with `\\S+ quarantine dismiss`")
	r.Send(harness.Record{Key: []byte(`{"id":1,"shard":"sh1"}`)}, harness.Record{Key: []byte(`{"id":2,"shard":"sh1"}`)})
	r.twgd(0, "run --once")
	r.twgd(0, "quarantine dismiss --all")
	r.loadCleanly()
	r.have("orders", "shard", "sh2 sh2")
}

func TestATruncateOfOneShardLeavesTheRowsOfAllShards_Long(t *testing.T) {
	r := truncateOneOfTwoShards(t)
	r.have("orders", "name", "r1 r1 r2 r2")
	printed := r.twgd(0, "quarantine cat", "the topic merges several tables.*truncates: force")
	r.twgd(3, "audit --values", "sink SINK, .*the source table was truncated, but the sink has kept its earlier rows")

	r.value["truncates"] = "force"
	r.follow(printed, "apply")
	r.have("orders", "name", "")
}

func TestAnAuditFindsATruncateThatHasEmptiedOtherTablesWithUniqueKeys_Long(t *testing.T) {
	r := newDebeziumReplicas(t, 1)
	r.Send(append(snapshotOf("sh1", 1, 2), snapshotOf("sh2", 3, 4)...)...)
	r.twgd(0, "run --once")
	r.twgd(0, "audit --values --strict")
	r.Send(truncateOf("sh1"))
	r.twgd(0, "run --once")
	printed := r.twgd(3, "audit --values", "has removed the rows of others from sink SINK; send those tables again with an incremental snapshot")
	r.Send(sourceEvent("sh2", "r", "incremental", 3), sourceEvent("sh2", "r", "incremental", 4))
	r.twgd(3, "run --once --strict")
	r.follow(printed, "raw accept-gaps")
	r.have("orders", "name", "r3 r4")
	r.loadCleanly()
}
