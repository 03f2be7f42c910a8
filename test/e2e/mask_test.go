//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/servers"
)

// Kafka still has the records that raw has deleted, so a fresh load shows what the old rows must become.
func TestMasksAndNewColumnsReachRowsOlderThanRaw_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedWalk(t, newLakehouse(t, servers.IcebergOptions{}), 0)
	w.sinks = slices.DeleteFunc(w.sinks, func(k editedSink) bool { return k.kind == "files" })
	for i := range w.sinks {
		w.sinks[i].from = ""
	}
	w.configure()
	w.add(40)
	w.expire()

	for name, kind := range map[string]string{"at": "timestamp", "day": "date", "clock": "time", "ref": "uuid", "blob": "bytes", "price": "decimal(9,2)"} {
		w.columns[name] = kind
	}
	w.says(0, "apply --yes", "rows older than raw get the values of columns at, blob, clock, day, price, ref from _extra", "No data will be lost")
	w.compare("declared")

	for i := range w.sinks {
		w.sinks[i].from = "clean"
	}
	w.sql = "select * replace (md5(email) as email) from s"
	w.says(0, "apply --yes --partial")
	w.says(0, "plan --check", "sink postgres: ", " rows older than raw keep their old values in column email; to mask them")
	for i, rows := range w.snapshot() {
		if !strings.Contains(rows, "p0@example.com") {
			t.Errorf("--partial has changed the old rows of sink %s:\n%s", w.sinks[i].name, rows)
		}
	}

	w.run(true)
	w.sql = `select * replace (md5(email) as email, length(region) as region, date_trunc('day', at) as at, extract(year from day)::bigint as day,
		clock::text as clock, md5(ref::text) as ref, sha256(blob) as blob, round(price) as price) from s`
	w.says(5, "apply --yes", "to mask them, add --allow-loss")
	w.produce(4)
	w.says(0, "apply --yes --allow-loss", "older than raw masked; earlier versions of the table keep the old values")
	w.node.Stop()
	w.running = false
	w.load()
	w.compare("masked")
	w.twgd(0, "audit", "--values")
	if plan := w.twgd(0, "plan", "--check"); strings.Contains(plan, "note:") {
		t.Errorf("the plan has a note:\n%s", plan)
	}
}

// Independent readers compare the rows with those of a fresh load, which never had the values.
func TestRemovedColumnsAndMetadataLeaveRowsOlderThanRaw_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedWalk(t, newLakehouse(t, servers.IcebergOptions{}), 0)
	w.sinks = slices.DeleteFunc(w.sinks, func(k editedSink) bool { return k.kind == "files" })
	w.configure()
	w.add(20)
	w.expire()

	w.run(true)
	w.sql = "select * replace (md5(email) as email) from s"
	w.setMetadata("key")
	w.says(5, "apply --yes", "permanently lose their keys, headers and timestamps")
	w.produce(4)
	w.says(0, "apply --yes --allow-loss", "older than raw masked")
	w.node.Stop()
	w.running = false
	w.add(4)
	w.compare("narrowed")
	w.twgd(0, "audit", "--values")

	w.sql = "select * except (email) from s"
	w.says(0, "apply --yes --allow-loss", "older than raw masked")
	w.add(4)
	for i, rows := range w.snapshot() { // unlike a fresh load, a table keeps the empty column
		if strings.Contains(rows, "('email', '") || int64(strings.Count(rows, "\n")+1) != w.producer.Count() {
			t.Errorf("sink %s has\n%s", w.sinks[i].name, rows)
		}
	}
	w.twgd(0, "audit", "--values")
	w.twgd(0, "plan", "--check")
}
