//go:build e2e

package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var debeziumDecoding = map[string]any{"key": map[string]any{"format": "json"},
	"value": map[string]any{"format": "json", "others": "infer", "unwrap": "debezium"}}

func latestPerTopic(dsn string) harness.Sink {
	return harness.Sink{Name: "db", Deadline: "1h", Postgres: &harness.Postgres{DSN: dsn, Table: "{topic}", Rows: "typed", Keep: "latest"}}
}

// changeEvent is a Debezium event without a schema. An empty row is a delete.
func changeEvent(id int, row string) harness.Record {
	value := fmt.Sprintf(`{"op":"u","before":null,"after":{"id":%d,%s},"source":{}}`, id, row)
	if row == "" {
		value = fmt.Sprintf(`{"op":"d","before":{"id":%d},"after":null,"source":{}}`, id)
	}
	return harness.Record{Key: fmt.Appendf(nil, `{"id":%d}`, id), Value: []byte(value)}
}

// awaitRows waits until a query, which may fail at first, returns these values.
func awaitRows(t *testing.T, dsn, query string, want ...string) {
	t.Helper()
	conn := harness.Connect(t, dsn)
	harness.Await(t, fmt.Sprintf("%d rows", len(want)), 3*time.Minute, func() (string, bool) {
		var got []string
		if err := conn.QueryRow(t.Context(), "SELECT ARRAY("+query+")").Scan(&got); err != nil {
			return err.Error(), false
		}
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				return fmt.Sprintf("row %.500q instead of %.500q", got[i], want[i]), false
			}
		}
		return fmt.Sprintf("%d rows", len(got)), len(got) == len(want)
	})
}

func (b *bed) expect(code int, text string, args ...string) {
	b.Helper()
	if got, printed := b.node.Ask(args...); got != code || !strings.Contains(printed, text) {
		b.Errorf("%q exits with code %d, want %d and %q:\n%s", args, got, code, text, printed)
	}
}

func TestKeepLatestPerTopic(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Source.Kafka.Regex, s.Source.Kafka.Topics = s.Source.Kafka.Topics[0]+".*", nil
		s.Decode, s.Sinks = debeziumDecoding, []harness.Sink{latestPerTopic(dsn)}
	})
	const unchanged = `"body":"__debezium_unavailable_value"`
	b.Send(changeEvent(1, `"n":1,"body":"long"`), changeEvent(2, `"n":2`), changeEvent(1, `"n":3,`+unchanged), changeEvent(2, ""),
		changeEvent(3, `"n":4`), changeEvent(4, `"n":5`), harness.Record{Value: changeEvent(5, `"n":6`).Value})
	other, tooLong := suite.TopicNamed(t, b.topic.Name+".Other", 1, nil), suite.TopicNamed(t, b.topic.Name+strings.Repeat("x", 60), 1, nil)
	suite.Producer(t, other).Send(changeEvent(1, `"n":"text"`))
	suite.Producer(t, tooLong).Send(changeEvent(1, `"n":1`))
	b.expect(0, "", "validate")
	b.expect(1, "PostgreSQL allows 63", "validate", "--connect")
	b.node.Start()
	table := `"` + b.topic.Name + `"`
	rows := "SELECT concat_ws(' ', id, n, body) FROM " + table + " ORDER BY id"
	awaitRows(t, dsn, rows, "1 3 long", "3 4", "4 5")
	awaitRows(t, dsn, `SELECT n FROM "`+other.Name+`"`, "text")
	b.node.WaitUntil("the blocked topic", time.Minute, func(s harness.StreamStatus) bool {
		return strings.Contains(s.Sink("db").LastError, "PostgreSQL allows 63")
	})
	b.expect(0, "4 rows compared with raw, 0 differences", "audit", "--values")

	harness.Exec(t, dsn, "UPDATE "+table+" SET body = 'wrong' WHERE id = 1; UPDATE "+table+" SET __kafka_offset = 1 WHERE id = 4")
	_, report := b.node.Audit("--values")
	for _, want := range []string{"offset 2, column body", "offset 1: a later record has replaced or deleted this row", "offset 5: the record has no row"} {
		if !slices.ContainsFunc(report.Findings, func(f harness.AuditFinding) bool { return strings.Contains(f.Text, want) }) {
			t.Errorf("no finding has %q: %+v", want, report.Findings)
		}
	}
	b.expect(0, "", "sink", "rebuild", "s/db")
	b.expect(0, "4 rows compared with raw, 0 differences", "audit", "--values")
}

func TestKeepLatestForgetsAndDiscoversTopics_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Source.Kafka.Regex, s.Source.Kafka.Topics = s.Source.Kafka.Topics[0]+".*", nil
		s.Decode, s.Sinks = debeziumDecoding, []harness.Sink{latestPerTopic(dsn)}
	})
	b.Send(changeEvent(1, `"name":"old"`), changeEvent(1, `"name":"secret"`), changeEvent(2, `"name":"stays"`), changeEvent(3, `"name":"goes"`))
	b.node.Start()
	rows := `SELECT name FROM "` + b.topic.Name + `" ORDER BY id`
	awaitRows(t, dsn, rows, "secret", "stays", "goes")
	later := suite.TopicNamed(t, b.topic.Name+".later", 1, nil)
	suite.Producer(t, later).Send(changeEvent(1, `"name":"later"`))
	b.expect(0, "", "forget", "--where", "after.name=secret", "--reason", "test", "--yes")
	b.expect(0, "", "forget", "--key", `{"id":3}`, "--reason", "test", "--yes")
	awaitRows(t, dsn, `SELECT name FROM "`+later.Name+`"`, "later")
	b.expect(0, "", "recover", "--sink", "db", "--topic", b.topic.Name, "--from", "0", "--to", "4")
	awaitRows(t, dsn, rows, "stays")
	b.expect(0, "2 rows compared with raw, 0 differences", "audit", "--values")
}

// The records have no key of their own, so only their fields tell the erased row from the lost one.
func TestKeyFromValueIsAuditedAfterForget_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "day": "date", "name": "text"}}}
		s.Sinks = []harness.Sink{{Name: "db", Postgres: &harness.Postgres{DSN: dsn, Table: "orders", Rows: "typed", Keep: "latest",
			Key: []string{"id", "day"}, KeyFrom: "value", Deletes: "ignore"}}}
	})
	row := func(id int, name string) harness.Record {
		return harness.Record{Value: fmt.Appendf(nil, `{"id":%d,"day":"2025-03-01","name":%q}`, id, name)}
	}
	b.Send(row(10, "old"), row(20, "stays"), row(10, "secret"))
	b.node.Start()
	const rows = "SELECT name FROM orders ORDER BY id"
	awaitRows(t, dsn, rows, "secret", "stays")
	b.expect(0, "", "forget", "--where", "name=secret", "--reason", "test", "--yes")
	awaitRows(t, dsn, rows, "stays")
	b.expect(0, "1 row compared with raw, 0 differences", "audit", "--values")
	harness.Exec(t, dsn, "DELETE FROM orders")
	b.expect(3, "offset 1: the record has no row\n", "audit", "--values")
}

const capturedTables = `CREATE TABLE items (id bigint PRIMARY KEY, name text NOT NULL, quantity int, price numeric(12,2), ratio float8, active bool,
	day date, clock time, local timestamp, at timestamptz, ref uuid, doc jsonb, body text, image bytea, tags text[], exact numeric);
ALTER TABLE items ALTER body SET STORAGE external, ALTER image SET STORAGE external, ALTER doc SET STORAGE external, ALTER tags SET STORAGE external;
CREATE TABLE stock (shop text, item int, n smallint, body text, PRIMARY KEY (shop, item));
ALTER TABLE stock ALTER body SET STORAGE external, REPLICA IDENTITY FULL`

// Each statement changes the rows of one id. The long values are stored out of line, so Debezium does
// not get them unless a statement sets them.
var capturedChanges = []string{
	`INSERT INTO items VALUES (%[1]d, 'né ' || %[2]d, %[2]d, %[2]d / -7.0, random(), random() < 0.5, current_date - %[2]d, localtime, localtimestamp, now(), gen_random_uuid(),
		jsonb_build_object('n', %[2]d, 'text', repeat('d', 2100)), %[2]d || repeat('b', 2100), decode(repeat(md5('%[2]d'), 140), 'hex'), ARRAY['%[2]d', repeat('t', 2100)], %[2]d / 7.0) ON CONFLICT DO NOTHING`,
	"UPDATE items SET quantity = %[2]d, at = now() WHERE id = %[1]d",
	"UPDATE items SET name = 'renamed %[2]d', price = NULL WHERE id = %[1]d",
	"UPDATE items SET body = %[2]d || repeat('c', 2100) WHERE id = %[1]d",
	"UPDATE items SET image = NULL, quantity = %[2]d WHERE id = %[1]d AND %[2]d %% 4 = 0",
	"DELETE FROM items WHERE id = %[1]d AND %[2]d %% 2 = 0",
	"UPDATE items SET id = 1000 + %[2]d WHERE id = %[1]d AND %[2]d %% 2 = 0",
	"UPDATE items SET id = 1000 + %[2]d WHERE id = (SELECT max(id) FROM items WHERE id > 1000 + %[1]d)",
	"INSERT INTO stock VALUES ('shop' || %[2]d %% 3, %[1]d, %[2]d %% 999, %[2]d || repeat('s', 2100)) ON CONFLICT (shop, item) DO UPDATE SET n = EXCLUDED.n",
	"UPDATE stock SET shop = 'moved %[2]d' WHERE item = %[1]d AND shop = 'shop0'",
	"DELETE FROM stock WHERE item = %[1]d AND %[2]d %% 3 = 0",
}

func TestDebeziumReplicatesTablesThroughKills_Long(t *testing.T) {
	t.Parallel()
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical", "fsync": "off"}})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	source, err := server.NewDatabase(t.Context())
	harness.Must(t, err)
	seed := rand.Uint64()
	t.Log("seed", seed)
	random, conn, step := rand.New(rand.NewPCG(seed, 0)), harness.Connect(t, source), 0
	change := func(n int, statements []string) {
		for range n {
			step++
			_, err := conn.Exec(t.Context(), fmt.Sprintf(statements[random.IntN(len(statements))], random.IntN(100), step))
			harness.Must(t, err)
		}
	}
	harness.Exec(t, source, capturedTables)
	change(60, capturedChanges[:1]) // for the snapshot

	prefix, dsn := fmt.Sprintf("shop%x", seed), suite.Database(t)
	stock, lakes := suite.TopicNamed(t, prefix+".public.stock", 2, nil), newLakeReplicas(t)
	b := layOn(t, suite.TopicNamed(t, prefix+".public.items", 3, nil), func(s *harness.Stream) {
		s.Source.Kafka.Topics = append(s.Source.Kafka.Topics, stock.Name)
		s.Decode, s.Sinks = debeziumDecoding, append(lakes.sinks(), latestPerTopic(dsn))
	})
	connector, err := servers.Debezium(t.Context(), source, suite.Kafka.Brokers(), prefix)
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, connector.Close()) })
	statements := capturedChanges
	for round := range 6 {
		if round == 3 {
			harness.Exec(t, source, "ALTER TABLE items ADD note text")
			statements = append(slices.Clone(statements), "UPDATE items SET note = 'note %[2]d' WHERE id = %[1]d")
		}
		change(300, statements)
		b.node.Start()
		harness.Await(t, "a commit", 3*time.Minute, func() (string, bool) {
			change(5, statements)
			return "none", b.metric("twg_sink_rows_total") > 0
		})
		b.node.Kill()
	}
	b.node.Start()
	change(300, statements)
	harness.Exec(t, source, "INSERT INTO items (id, name) VALUES (100, 'last'); INSERT INTO stock VALUES ('last', 0, 0)")
	total := 0
	// Lists are stored as jsonb, and Debezium strips trailing zeros from a numeric without a scale.
	compared := map[string]string{
		"items": "id, name, quantity, price, ratio, active, day, clock, local, at, ref, doc, body, image, to_jsonb(tags), trim_scale(exact), note",
		"stock": "shop, item, n, body",
	}
	for table, columns := range compared {
		query := "SELECT ROW(" + columns + ")::text FROM %s ORDER BY 1"
		want := harness.Query[string](t, source, fmt.Sprintf(query, table))
		awaitRows(t, dsn, fmt.Sprintf(query, `"`+prefix+".public."+table+`"`), want...)
		total += len(want)
	}
	if n := harness.Query[int](t, dsn, `SELECT count(*) FROM "`+b.topic.Name+`" WHERE _twg_unchanged ? 'body' AND note IS NOT NULL`)[0]; n == 0 {
		t.Error("no row has an unchanged TOAST value and the new column")
	}
	b.node.WaitUntil("the lakes", icebergPatience, func(s harness.StreamStatus) bool { return s.Complete(s.Raw()) })
	lakes.equal(b.topic.Name, source, "items", compared["items"],
		map[string]string{"id": "int64", "quantity": "int32", "price": "decimal128(12, 2)", "ratio": "double", "active": "bool", "day": "date32", "local": "timestamp[us]", "at": "timestamp[us, tz="})
	lakes.equal(stock.Name, source, "stock", compared["stock"], map[string]string{"item": "int32"})
	b.expect(0, fmt.Sprintf("%d rows compared with raw, 0 differences\n", 3*total), "audit", "--values")
}

// A crash of the server loses commits that twgd has seen succeed, because its WAL writer is slow.
func TestNotDurableSinkIsRefilledAfterCrash_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvPG)
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{Settings: map[string]string{"wal_writer_delay": "10s", "bgwriter_delay": "10s", "autovacuum": "off"}})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	dsn, err := server.NewDatabase(t.Context())
	harness.Must(t, err)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Sinks = []harness.Sink{harness.ToPostgres("db", dsn)}
		s.Sinks[0].Other = map[string]any{"durable": false}
	})
	b.node.Start()
	lost := int64(0)
	for round := 0; lost == 0 || round < 2; round++ {
		if round == 20 {
			t.Fatal("no crash has lost a row")
		}
		b.Send(harness.Plain(0, 5, 20)...)
		b.complete(b.Count())
		b.node.Pause()
		harness.Must(t, server.Crash())
		harness.Must(t, server.Start(t.Context()))
		lost += b.Count() - harness.Query[int64](t, dsn, "SELECT count(*) FROM orders")[0]
		b.node.Continue()
		awaitRows(t, dsn, "SELECT count(*)::text FROM orders", fmt.Sprint(b.Count())) // without a new record
	}
	t.Logf("%d rows were lost and refilled", lost)
	suite.SameValues(t, "the table", b.topic, b.Acked(), harness.TableRows(t, dsn, "orders"))
}
