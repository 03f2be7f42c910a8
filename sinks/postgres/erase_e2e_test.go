//go:build e2e

package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// erased returns the records at these places as Erase takes them.
func erased(rs []record.Record, places ...int) (out []sinks.Erased) {
	for _, i := range places {
		out = append(out, sinks.Erased{Offset: rs[i].Offset, ID: record.NewHasher(orders0).ID(&rs[i])})
	}
	return out
}

func erases(t *testing.T, s *Sink, want int64, gone []sinks.Erased) {
	t.Helper()
	if got, err := s.Erase(t.Context(), orders0, gone); err != nil || got.Rows != want {
		t.Errorf("erased %+v, %v, want %d rows", got, err, want)
	}
}

// TestEraseInTablesOfUsers: tables without a key, with partitions or with a name that SQL uses
// itself lose the rows, and no others.
func TestEraseInTablesOfUsers(t *testing.T) {
	f := func(name, table string, more ...string) {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t, server)
			d.exec(table)
			for _, m := range more {
				d.exec(m)
			}
			s := d.opened(userMade(Text))
			rs := values("a", "b", "c", "d")
			rs[3].Timestamp += 366 * 24 * 3600 * 1000 // another partition
			commits(t, loaded(t, s, orders0, rs))
			before := "SELECT orders::text AS whole, xmin::text AS version FROM orders WHERE __kafka_value IN ('a', 'c')"
			d.exec("CREATE TABLE kept AS " + before)
			erases(t, s, 2, erased(rs, 1, 3))
			erases(t, s, 0, erased(rs, 1, 3))
			d.ask("SELECT __kafka_value FROM orders ORDER BY __kafka_offset", "a", "c")
			d.ask("SELECT count(*) FROM ("+before+" INTERSECT SELECT * FROM kept) same", "2") // the other rows were not touched
			d.ask("SELECT spans::text FROM _twg_coverage", `{"[0,4)"}`)
		})
	}
	table := fmt.Sprintf(ordersAs, "text")
	unkeyed := strings.Replace(table, "uuid PRIMARY KEY", "uuid", 1)
	f("keyed", table)
	f("without a key", unkeyed)
	f("partitioned", unkeyed+" PARTITION BY RANGE (__kafka_timestamp)",
		"CREATE TABLE orders_a PARTITION OF orders FOR VALUES FROM ('2023-01-01') TO ('2024-01-01')", "CREATE TABLE orders_b PARTITION OF orders DEFAULT")
	f("with columns called as ours in the statement", table, "ALTER TABLE orders ADD id uuid, ADD e text, ADD r text")
}

func TestEraseTypedRows(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(typedSink)
	text := func(v string) func(*column.Batch) {
		return func(b *column.Batch) { b.Column(0).AppendBytes([]byte(v)) }
	}
	b := typedBatch(t, 0, grown(t, &column.Shape{}, field("name", column.Text)), text("a"), text("b"), nil)
	l, err := s.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer l.Discard()
	if err := l.Add(b); err != nil {
		t.Fatal(err)
	}
	commits(t, l)
	erases(t, s, 2, erased(b.Records, 0, 2))
	d.ask("SELECT name FROM orders", "b")
}

// TestEraseMany needs more than one transaction.
func TestEraseMany(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(nil)
	rs := values(strings.Split(strings.Repeat("v,", 2*erasedAtOnce+10), ",")...)
	commits(t, loaded(t, s, orders0, rs))
	var all []int
	for i := range rs[1:] {
		all = append(all, i)
	}
	erases(t, s, int64(len(all)), erased(rs, all...))
	d.ask("SELECT __kafka_offset FROM orders", fmt.Sprint(len(rs)-1))
}

// TestEraseIsRefused: rows that cannot go are never reported as gone, and the error says what to do
// without a value.
func TestEraseIsRefused(t *testing.T) {
	f := func(want string, make, mend string) {
		t.Helper()
		d := newDatabase(t, server)
		s := d.opened(nil)
		rs := values("secret", "b")
		commits(t, loaded(t, s, orders0, rs))
		d.exec(make)
		_, err := s.Erase(t.Context(), orders0, erased(rs, 0, 1))
		fails(t, err, sinks.Blocked, want)
		id := record.NewHasher(orders0).ID(&rs[0]).String()
		if err != nil && (strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), id)) {
			t.Errorf("the error shows a value: %v", err)
		}
		d.ask("SELECT count(*) FROM orders", "2")
		d.exec(mend)
		erases(t, s, 2, erased(rs, 0, 1))
	}
	f("delete the rows of table notes that reference them",
		"CREATE TABLE notes (of uuid REFERENCES orders); INSERT INTO notes SELECT _twg_record_id FROM orders", "DELETE FROM notes")
	f("a trigger or rule on table public.orders prevented the deletion of 2 rows",
		"CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'; CREATE TRIGGER keep BEFORE DELETE ON orders FOR EACH ROW EXECUTE FUNCTION keep()",
		"DROP TRIGGER keep ON orders")
	f("rejected the DELETE: P0001",
		"CREATE FUNCTION no() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''% stays'', OLD.__kafka_value; END'; CREATE TRIGGER no BEFORE DELETE ON orders FOR EACH ROW EXECUTE FUNCTION no()",
		"DROP TRIGGER no ON orders")
}

// TestEraseWhatAPolicyHides: rows that the user cannot see do not count as gone.
func TestEraseWhatAPolicyHides(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(nil)
	rs := values("a", "b")
	commits(t, loaded(t, s, orders0, rs))
	role := "r" + strings.ToLower(d.sql.Config().Database)
	d.exec("CREATE ROLE " + role + " LOGIN")
	t.Cleanup(func() {
		d.sql.Exec(context.Background(), "DROP OWNED BY "+role)
		d.sql.Exec(context.Background(), "DROP ROLE "+role)
	})
	as := d.sink(func(o *Options) { o.DSN = strings.Replace(o.DSN, "postgres@", role+"@", 1) })
	as.setTable(s.table())
	f := func(grant, want string) {
		t.Helper()
		d.exec(grant)
		_, err := as.Erase(t.Context(), orders0, erased(rs, 0))
		fails(t, err, sinks.Blocked, want)
	}
	f("GRANT SELECT ON orders TO "+role, "permission denied")
	f("GRANT DELETE ON orders TO "+role+"; ALTER TABLE orders ENABLE ROW LEVEL SECURITY", "row-level security")
	d.exec("GRANT SELECT ON _twg_coverage TO " + role)
	_, err := as.Search(t.Context(), orders0, sinks.Query{Below: 2})
	fails(t, err, sinks.Blocked, "row-level security")
	d.exec("ALTER TABLE orders DISABLE ROW LEVEL SECURITY")
	erases(t, as, 1, erased(rs, 0))
}

// TestErasedBytesAreGone searches the files of the table as the documentation says: VACUUM FULL
// leaves none of the erased bytes.
func TestErasedBytesAreGone(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(nil)
	rs := values("a", "Jane Doe, 1 Main Street", "c")
	commits(t, loaded(t, s, orders0, rs))
	const found = "SELECT position('Jane Doe'::bytea IN pg_read_binary_file(pg_relation_filepath('orders'))) > 0"
	d.exec("CHECKPOINT")
	d.ask(found, "true")
	erases(t, s, 1, erased(rs, 1))
	d.exec("VACUUM FULL orders")
	d.exec("CHECKPOINT")
	d.ask(found, "false")
	d.ask("SELECT __kafka_value FROM orders ORDER BY __kafka_offset", "a", "c")
}

func searches(t *testing.T, s *Sink, below, rows int64, unsearched record.Span) {
	t.Helper()
	got, err := s.Search(t.Context(), orders0, sinks.Query{Filter: sinks.NewFilter([]byte("k")), Below: below, Erase: true})
	if err != nil || got.Rows != rows || record.NewSpanSet(got.Offsets...).Len() != rows || got.Unsearched != unsearched {
		t.Errorf("%+v, %v, want %d rows and %v unsearched", got, err, rows, unsearched)
	}
}

// TestSearchLeavesUnsureRows: rows that are older than their metadata columns, or that may belong
// to another generation, stay and are reported.
func TestSearchLeavesUnsureRows(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(nil)
	commits(t, loaded(t, s, orders0, values("a", "b", "c", "d", "e")))
	d.exec(`UPDATE orders SET __kafka_key = 'k';
ALTER TABLE orders ALTER __kafka_timestamp_type DROP NOT NULL;
UPDATE orders SET __kafka_key = NULL, __kafka_timestamp_type = NULL WHERE __kafka_offset = 2;
UPDATE _twg_coverage SET spans = '{"[1,4)"}';
INSERT INTO _twg_coverage SELECT stream_id, stream, sink, topic, topic_id, partition,
  generation + 1, table_name, '{"[3,5)"}' FROM _twg_coverage`)
	searches(t, s, 5, 2, record.Span{From: 2, To: 4})
	d.ask("SELECT __kafka_offset FROM orders ORDER BY 1", "2", "3", "4")
}
