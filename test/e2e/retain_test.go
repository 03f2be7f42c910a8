//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// retainingTables is a stream with a Postgres, an Iceberg and a Delta sink. The Postgres sink has a table per topic, and
// the Delta sink takes a derived table.
type retainingTables struct {
	*changingLakes
	dsn   string
	extra []string // rows that other programs have added to all tables
}

func (r *retainingTables) configure(qty, retain string) {
	s := &r.node.Streams[0]
	s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "name": "text", "qty": qty}}}
	s.Tables = []harness.Table{{Name: "plain", SQL: "select id, name, qty from s"}}
	options := map[string]any{"retain": retain}
	postgres := &harness.Postgres{DSN: r.dsn, Table: "{topic}", Rows: "typed", Retain: retain}
	s.Sinks = slices.Concat(r.iceberg.sink(options), r.delta.sink(options), []harness.Sink{{Name: "db", Postgres: postgres}})
	s.Sinks[1].Name = "delta"
	s.Sinks[1].From = "plain"
}

func (r *retainingTables) table() string { return `"` + r.topic.Name + `"` }

// send produces a record of each age. Their ids count from 0, and they alternate between two partitions.
func (r *retainingTables) send(ages ...time.Duration) {
	for _, age := range ages {
		id := r.Count()
		r.Send(harness.Record{Partition: int32(id % 2), Key: fmt.Append(nil, id), Timestamp: time.Now().Add(-age).UnixMilli(),
			Value: fmt.Appendf(nil, `{"id":%d,"name":"n%[1]d","qty":%d}`, id, 10*id)})
	}
}

// have checks each table with readers that are independent of twgd.
func (r *retainingTables) have(ids ...int) {
	r.Helper()
	want := slices.Clone(r.extra)
	for _, id := range ids {
		want = append(want, fmt.Sprintf("%d n%[1]d %d", id, 10*id))
	}
	slices.Sort(want)
	got := map[string][]string{"Postgres": harness.Query[string](r, r.dsn, "select concat_ws(' ', id, name, qty) from "+r.table())}
	harness.Must(r, r.iceberg.catalog.Python(r.Context(), describeRows+`
print(json.dumps({"pyiceberg": describe(catalog().load_table("sales.orders").scan().to_arrow())[1:],
                  "DuckDB on Iceberg": describe(duck().sql("from lake.sales.orders").to_arrow_table())[1:]}))`, nil, &got))
	harness.Must(r, servers.DeltaReaders(r.Context(), deltaClients+describeRows+`
print(json.dumps({r: describe(read(sys.argv[1], r, "select * from t"))[1:] for r in ("deltalake", "duckdb")}))`, nil, &got, r.delta.to))
	for reader, rows := range got {
		if slices.Sort(rows); !slices.Equal(rows, want) {
			r.Fatalf("%s reads %q, want %q", reader, rows, want)
		}
	}
}

// addForeignRows copies the row with id 0 in each table, with another name and a random record id.
func (r *retainingTables) addForeignRows() {
	harness.Exec(r, r.dsn, fmt.Sprintf(`insert into %s select (jsonb_populate_record(o, jsonb_build_object('name', 'foreign', '_twg_record_id', gen_random_uuid()))).*
		from %[1]s o where id = 0`, r.table()))
	harness.Must(r, r.iceberg.catalog.Python(r.Context(), `
import uuid, pyarrow
table = catalog().load_table("sales.orders")
rows = table.scan(row_filter="id == 0").to_arrow().to_pylist()
rows[0].update(name="foreign", _twg_record_id=uuid.uuid4().bytes)
table.append(pyarrow.Table.from_pylist(rows, schema=table.schema().as_arrow()))
print("null")`, nil, new(struct{})))
	harness.Must(r, servers.DeltaReaders(r.Context(), deltaClients+`
import uuid
rows = read(sys.argv[1], "deltalake", "select * from t where id = 0").to_pylist()
rows[0].update(name="foreign", _twg_record_id=str(uuid.uuid4()))
write_deltalake(place(sys.argv[1])[0], pa.Table.from_pylist(rows, schema=pa.schema(table(sys.argv[1]).schema().to_arrow())), mode="append")
optimize(sys.argv[1])
print("null")`, nil, new(struct{}), r.delta.to))
	r.extra = []string{"0 foreign 0"}
}

// prints runs a command, and expects an exit code and a text for each of the three sinks.
func (r *retainingTables) prints(wantCode int, command, text string) {
	r.Helper()
	if code, out := r.node.Ask(strings.Fields(command)...); code != wantCode || strings.Count(out, text) != 3 {
		r.Fatalf("%s exits with code %d, want %d and three times %q:\n%s", command, code, wantCode, text, out)
	}
}

func layRetainingTables(t *testing.T) *retainingTables {
	t.Parallel()
	topic := suite.Topic(t, 2, map[string]string{"retention.ms": "-1"})
	lakes := &changingLakes{bed: layOn(t, topic, nil), iceberg: newLakehouse(t, servers.IcebergOptions{}), delta: newDeltaTable(t)}
	return &retainingTables{changingLakes: lakes, dsn: suite.Database(t)}
}

func TestExpiredRowsAreDeletedAndNeverComeBack_Long(t *testing.T) {
	const day = 24 * time.Hour
	r := layRetainingTables(t)
	r.configure("bigint", "0s")
	r.send(120*day, 120*day, 100*day, 10*day, day, 120*day) // the last one follows a young record
	r.exits(0, "", "run", "--once")
	harness.Exec(t, r.dsn, "create table backup as table "+r.table())

	t.Log("the owner of a table has deleted old rows")
	harness.Exec(t, r.dsn, "delete from "+r.table()+" where id in (1, 2)")
	r.configure("text", "0s")
	r.exits(0, "2 rows that the table lacks would come back", "plan")

	t.Log("a new period needs consent")
	harness.Exec(t, r.dsn, "insert into "+r.table()+" select * from backup where id in (1, 2)")
	r.addForeignRows()
	var version int
	r.delta.call(&version, "version")
	r.configure("bigint", "90d")
	r.exits(0, "", "run", "--once")
	r.prints(5, "apply --yes", "3 rows are deleted now")
	r.have(0, 1, 2, 3, 4, 5)
	r.prints(0, "apply --yes --allow-loss", "3 rows deleted")
	r.have(3, 4, 5)
	r.exits(0, "", "audit", "--rows", "--values")
	r.exits(0, "Nothing to do", "plan", "--check")
	r.prints(0, "plan", "1 row is older than retain")
	r.prints(0, "audit --rows", "1 row is older than retain")

	t.Log("a restored backup expires again")
	harness.Exec(t, r.dsn, "insert into "+r.table()+" select * from backup where id < 3")
	r.delta.call(nil, "restore", fmt.Sprint(version))
	r.exits(0, "", "run", "--once")
	r.have(3, 4, 5)

	t.Log("no edit, repair or recovery restores rows, even without the option")
	r.extra = nil
	harness.Must(t, r.iceberg.catalog.Python(t.Context(), `catalog().load_table("sales.orders").delete("name == 'foreign'"); print("null")`, nil, new(struct{})))
	for _, retain := range []string{"90d", "0s"} {
		harness.Exec(t, r.dsn, "drop table "+r.table())
		harness.Must(t, os.RemoveAll(r.delta.dir()))
		r.configure("text", retain)
		if retain == "0s" {
			harness.Must(t, r.iceberg.catalog.Python(t.Context(), `catalog().drop_table("sales.orders"); print("null")`, nil, new(struct{})))
		}
		r.exits(0, "", "apply", "--yes")
		r.exits(0, "", "run", "--once")
		r.have(3, 4, 5)
		r.exits(0, "", "audit", "--rows", "--values")
	}

	t.Log("an idle node deletes rows as they age")
	r.node.Start()
	r.configure("text", "5s")
	r.prints(0, "apply --yes --allow-loss", "3 rows deleted")
	r.send(0)
	r.committed()
	harness.Await(t, "expiry", time.Minute, func() (string, bool) {
		return r.node.Log(), strings.Count(r.node.Log(), "retention deleted expired rows") >= 3
	})
	r.stop()
	r.have()
	r.exits(0, "", "audit", "--rows", "--values")
}

func TestClusterExpiresRowsThatAreOlderThanRaw_Long(t *testing.T) {
	t.Parallel()
	const retain = 25 * time.Second
	topic, dsn, lake := suite.Topic(t, 3, nil), suite.Database(t), newLakehouse(t, servers.IcebergOptions{})
	stream := suite.Stream(topic, suite.Bucket(t, "raw"))
	stream.Raw.Flush.Age, stream.Raw.Fold, stream.Raw.Retain = "200ms", "2s", "2s"
	postgres := &harness.Postgres{DSN: dsn, Table: "orders", Retain: retain.String()}
	stream.Sinks = append(lake.sink(map[string]any{"retain": retain.String()}), harness.Sink{Name: "db", Postgres: postgres})
	nodes := startThreeNodes(t, stream)
	twgd, producer := commandsOf(t, nodes[0]), suite.Producer(t, topic)
	send := func(value string) {
		for partition := range topic.Partitions {
			producer.Send(harness.Record{Partition: partition, Value: []byte(value)})
		}
	}
	has := func(values ...string) {
		t.Helper()
		awaitTexts(t, dsn, "orders", "convert_from(__kafka_value, 'utf8')", slices.Repeat(values, 3))
	}
	began := time.Now()
	send("old")
	has("old")
	time.Sleep(6 * time.Second) // raw deletes only segments that others follow
	send("new")
	has("old", "new")
	harness.Await(t, "raw's retention", retain, func() (string, bool) {
		code, out := nodes[0].Ask("raw", "cat")
		return out, code == 0 && !strings.Contains(out, "old")
	})
	has("new")
	if age := time.Since(began); age < retain {
		t.Errorf("the rows were deleted after %v", age)
	}
	twgd(0, "", "audit --rows --values")
	has()
	harness.Await(t, "an empty Iceberg table", time.Minute, func() (string, bool) {
		rows := lake.records("pyiceberg")
		return fmt.Sprint(rows), len(rows) == 0
	})
	twgd(0, "", "audit --rows --values")
	twgd(0, "", "plan --check")
}
