//go:build e2e

package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

func expires(t *testing.T, s *Sink, floors map[record.Partition]int64, want int64) {
	t.Helper()
	for _, dryRun := range []bool{true, false} {
		if got, err := s.ExpireRows(t.Context(), floors, dryRun); err != nil || got.Rows != want {
			t.Fatalf("below %v, with dryRun %t: %+v, %v; want %d rows", floors, dryRun, got, err, want)
		}
	}
}

const remainingValues = "SELECT __kafka_value FROM orders ORDER BY 1"

func TestExpiryDeletesOnlyOwnRowsBelowTheFloor(t *testing.T) {
	d := newDatabase(t, server)
	d.exec(strings.Replace(fmt.Sprintf(ordersAs, "text"), "uuid PRIMARY KEY", "uuid", 1) + " PARTITION BY RANGE (__kafka_timestamp)")
	d.exec("CREATE TABLE orders_a PARTITION OF orders FOR VALUES FROM ('2023-01-01') TO ('2024-01-01')")
	d.exec("CREATE TABLE orders_b PARTITION OF orders DEFAULT")
	d.exec("ALTER TABLE orders ADD e text, ADD r text, ADD place text, ADD topic text")
	s := d.opened(userMade(Text))
	rs := values("a", "b", "c", "d")
	rs[3].Timestamp += 366 * 24 * 3600 * 1000 // it has the ctid of the first row, in another partition
	commits(t, loaded(t, s, orders0, rs))
	for _, edit := range []string{"'_twg_record_id', gen_random_uuid(), '__kafka_value', 'made up'", "'__kafka_offset', 4, '__kafka_value', 'not covered'"} {
		d.exec("INSERT INTO orders SELECT (jsonb_populate_record(o, jsonb_build_object(" + edit + "))).* FROM orders o WHERE __kafka_value = 'a'")
	}
	expires(t, s, map[record.Partition]int64{orders0: 2}, 2)
	d.ask(remainingValues, "c", "d", "made up", "not covered")
	expires(t, s, map[record.Partition]int64{orders0: 9}, 2)
	d.ask(remainingValues, "made up", "not covered")
	d.ask("SELECT spans::text FROM _twg_coverage", `{"[0,4)"}`)
}

func TestExpiryKeepsOffsetsThatARecreatedTopicOrAnotherSinkNeeds(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(func(o *Options) { o.ValueAs = Text })
	recreated, others := orders0, orders0
	recreated.TopicID[15]++
	others.Cluster = "other"
	commits(t, loaded(t, s, orders0, values("a0", "a1", "a2", "a3")))
	commits(t, loaded(t, s, recreated, values("b0", "b1", "b2")))
	commits(t, loaded(t, d.opened(func(o *Options) { o.ValueAs, o.Sink = Text, "other" }), others, values("c0")))
	expires(t, s, map[record.Partition]int64{orders0: 4}, 1)
	expires(t, s, map[record.Partition]int64{orders0: 4, recreated: 2}, 2)
	d.ask(remainingValues, "a0", "a2", "b0", "b2", "c0")
}

func TestExpiryContinuesAfterAFullTransaction(t *testing.T) {
	d := newDatabase(t, server)
	d.exec(strings.Replace(fmt.Sprintf(ordersAs, "text"), "uuid PRIMARY KEY", "uuid", 1))
	s := d.opened(userMade(Text))
	commits(t, loaded(t, s, orders0, values("a", "b")))
	d.exec(fmt.Sprintf("INSERT INTO orders SELECT o.* FROM orders o, generate_series(1, %d) WHERE __kafka_value = 'a'", expiredAtOnce))
	expires(t, s, map[record.Partition]int64{orders0: 1}, expiredAtOnce+1)
	d.ask(remainingValues, "b")
}

func TestExpiryReportsWhatKeepsRows(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(func(o *Options) { o.ValueAs = Text })
	commits(t, loaded(t, s, orders0, values("a", "b")))
	floors := map[record.Partition]int64{orders0: 1}
	d.exec("CREATE TABLE notes (id uuid REFERENCES orders)")
	d.exec("INSERT INTO notes SELECT _twg_record_id FROM orders")
	if preview, err := s.ExpireRows(t.Context(), floors, true); err != nil || !strings.Contains(fmt.Sprint(preview.Notes), "notes_id_fkey of table notes stops") {
		t.Errorf("the preview is %+v, %v", preview, err)
	}
	_, err := s.ExpireRows(t.Context(), floors, false)
	fails(t, err, sinks.Blocked, "delete the rows of table notes")
	d.exec("DROP TABLE notes")
	d.exec("CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
	d.exec("CREATE TRIGGER keep BEFORE DELETE ON orders FOR EACH ROW EXECUTE FUNCTION keep()")
	_, err = s.ExpireRows(t.Context(), floors, false)
	fails(t, err, sinks.Blocked, "prevented the deletion of 1 row")
	d.ask(remainingValues, "a", "b")
}
