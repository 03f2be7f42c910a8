//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func (w *editWalk) setMetadata(metadata string) {
	for i := range w.sinks {
		w.sinks[i].metadata = metadata
	}
	w.node.Streams[0] = w.stream("applied")
}

// hasOnly compares the metadata columns of each sink with some, and its rows with the records that were sent.
func (w *editWalk) hasOnly(columns func(editedSink) string) {
	w.Helper()
	for _, k := range w.sinks {
		var want []string
		latest := map[string]string{}
		for _, r := range w.producer.Acked() {
			var id int
			_, err := fmt.Sscanf(string(r.Value), `{"id":%d`, &id)
			harness.Must(w, err)
			switch row := fmt.Sprintf("%d %s", id, r.Key); {
			case slices.Contains(w.erased, string(r.Key)):
			case k.key > 0:
				want = append(slices.DeleteFunc(want, func(old string) bool { return old == latest[string(r.Key)] }), row)
				latest[string(r.Key)] = row
			case k.from == "lines":
				want = append(want, row, row)
			default:
				want = append(want, row)
			}
		}
		slices.Sort(want)
		got := w.python("contents", map[string]any{"kind": k.kind, "place": w.readable("applied", k)})
		if own := strings.Replace(got[0], "_twg_unchanged ", "", 1); own != columns(k) || !slices.Equal(got[1:], want) {
			w.Fatalf("%s has the columns %s and the rows %q; want %s and %q", k.name, own, got[1:], columns(k), want)
		}
	}
	w.twgd(0, "audit", "--values", "--strict")
}

// columnsWith returns the metadata columns of a sink with metadata: offset, or with metadata: key if ids is set.
func columnsWith(ids bool) func(editedSink) string {
	return func(k editedSink) string {
		text := "__kafka_offset __kafka_partition __kafka_tombstone __kafka_topic"
		switch {
		case k.from == "lines":
			text += " _twg_index"
		case k.key > 0 && k.kind != "postgres":
			text += " _twg_key_hash"
		}
		if ids {
			text += " _twg_record_id"
		}
		if k.key > 0 && !ids {
			text = strings.Replace(text, "__kafka_tombstone ", "", 1)
		}
		if k.key > 0 {
			text += " _twg_version"
		}
		return text
	}
}

func TestTablesWithoutRecordIDsAreAuditedErasedAndRebuilt_Long(t *testing.T) {
	t.Parallel()
	w := newEditWalk(t, newLakehouse(t, servers.IcebergOptions{}), 0)
	w.columns["qty"] = "double"
	for _, kind := range tableKinds[2:] {
		w.sinks = append(w.sinks, editedSink{name: kind + "_latest", kind: kind, key: 1}, editedSink{name: kind + "_lines", kind: kind, from: "lines"})
	}
	w.node.Streams[0] = w.stream("applied")
	w.twgd(0, "apply", "--yes")
	w.load()

	convert := func(metadata string) {
		w.setMetadata(metadata)
		w.Log(w.twgd(0, "apply", "--yes"))
		if metadata != "offset" { // the earlier files lack the ids that the sinks now promise
			w.twgd(3, "audit", "--values")
		}
		w.twgd(0, "sink", "rebuild", "s/parquet")
		w.twgd(0, "sink", "rebuild", "s/files")
		w.send()
		w.load()
		w.hasOnly(columnsWith(metadata != "offset"))
	}
	convert("offset")

	w.run(true)
	w.erased = append(w.erased, "p0")
	out := w.twgd(0, "forget", "--yes", "--key", "p0")
	if !strings.Contains(out, "to sink postgres, because it has rows without record ids") || strings.Contains(out, "to sink delta, because") {
		t.Errorf("only Postgres cannot tell who has written its rows, but the result is:\n%s", out)
	}
	w.run(false)
	w.hasOnly(columnsWith(false))

	for _, table := range []string{"postgres", "postgres_latest", "postgres_lines"} {
		harness.Exec(t, w.dsn, "UPDATE applied_"+table+" SET id = -id")
	}
	w.twgd(3, "audit", "--values")
	w.twgd(0, "apply", "--yes")
	for _, k := range w.sinks {
		w.twgd(0, "sink", "rebuild", "s/"+k.name)
	}
	w.hasOnly(columnsWith(false))
	w.twgd(0, "plan", "--check")

	convert("key")
}

// withoutIDs returns a stream with a Postgres, an Iceberg and a Delta table, and a function that sets their metadata.
func withoutIDs(t *testing.T, keep string) (r replica, read func(...string) []string, set func(metadata string)) {
	r = layReplica(t, decodingOf(true, map[string]any{"others": "infer"}), "", harness.Postgres{})
	read, r.sink().Keep = r.inTheLake(), keep
	set = func(metadata string) {
		r.sink().Metadata = metadata
		for _, k := range r.node.Streams[0].Sinks {
			for _, options := range k.Other {
				o := options.(map[string]any)
				o["keep"], o["rows"], o["metadata"] = keep, "typed", metadata
			}
		}
	}
	set("offset")
	return r, read, set
}

func (r replica) recreateTopic() {
	harness.Must(r.T, suite.Kafka.DeleteTopic(r.Context(), r.topic.Name))
	r.topic = suite.TopicNamed(r.T, r.topic.Name, 1, nil)
	r.Producer = suite.Producer(r.T, r.topic)
}

func named(id int, name string) harness.Record {
	return keyedRecord(fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"id":%d,"name":%q}`, id, name))
}

func TestTableWithoutRecordIDsRefusesARecreatedTopic_Long(t *testing.T) {
	t.Parallel()
	r, read, set := withoutIDs(t, "all")
	quarantine := filepath.Join(harness.Dir(t), "quarantine")
	r.node.Streams[0].Quarantine = map[string]any{"to": "file://" + quarantine}
	r.load(named(1, "old"), keyedRecord(`{"id":2}`, "{"))
	harness.Exec(t, r.dsn, "ALTER TABLE orders ADD CHECK (name <> 'refused')")
	r.load(named(3, "refused"), named(5, "old"))
	ids, rejects := suite.IDs(r.topic, r.Acked()), harness.Quarantine(t, quarantine, "s")
	if len(rejects) != 4 || slices.ContainsFunc(rejects, func(q harness.Rejected) bool { return q.ID != ids[q.Offset] }) {
		t.Errorf("the rejects %v lack the ids of their records", rejects)
	}

	r.recreateTopic()
	r.Send(named(4, "new"))
	r.node.Start()
	r.node.WaitUntil("three blocked sinks", patience, func(harness.StreamStatus) bool {
		_, status := r.node.Ask("status", "--all")
		return strings.Count(status, "set metadata: key") >= 3
	})
	r.node.Kill()
	set("key")
	r.expect(0, "", "apply", "--yes")
	r.load()
	r.has("id, name", "1 old", "4 new", "5 old")
	r.compare("pyiceberg", read("id", "name"), []string{"1 old", "3 refused", "4 new", "5 old"})
}

func TestReplicaWithoutRecordIDsTellsRecreatedTopicsApart_Long(t *testing.T) {
	t.Parallel()
	r, read, _ := withoutIDs(t, "latest")
	r.load(named(1, "old"), named(2, "old"))
	r.recreateTopic()
	r.load(named(3, "private"), named(4, "new"))
	r.node.Start()
	r.expect(0, "", "forget", "--where", "name=private", "--reason", "test", "--yes")
	r.stop()
	r.has("id, name", "1 old", "2 old", "4 new")
	r.compare("pyiceberg", read("id", "name"), []string{"1 old", "2 old", "4 new"})
	r.expect(0, "9 rows compared with raw, 0 differences", "audit", "--values")
}
