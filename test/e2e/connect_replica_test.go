//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
)

// Confluent's sink without quotes has written the topic PREFIX.Sales.Orders to sales.orders. It leaves the field ssn out,
// and its transform drops truncate events.
func TestConvertedReplicaContinuesTheConnectorsTable_Long(t *testing.T) {
	t.Parallel()
	dsn, dir, prefix := suite.Database(t), harness.Dir(t), fmt.Sprint("srv", time.Now().UnixNano())
	conn := harness.Connect(t, dsn)
	_, err := conn.Exec(t.Context(), `CREATE SCHEMA sales; CREATE TABLE sales.orders (orderkey bigint PRIMARY KEY, city text, __deleted text);
		INSERT INTO sales.orders VALUES (1, 'old', 'false'), (2, 'old', 'false'), (3, 'old', 'false')`)
	harness.Must(t, err)
	row := connectStruct("row", "OrderKey", "int64", "City", "string", "ssn", "string")
	schema := connectStruct("shop.Envelope", "before", row, "after", row, "op", "string")
	event := func(key, payload string) harness.Record {
		return harness.Record{Key: []byte(key), Value: fmt.Appendf(nil, `{"schema":{%s},"payload":%s}`, schema, payload), Timestamp: time.Now().UnixMilli()}
	}
	truncate := event("", `{"op":"t"}`)
	truncate.Key = nil
	suite.Producer(t, suite.TopicNamed(t, prefix+".Sales.Orders", 1, nil)).Send(
		event(`{"OrderKey":1}`, `{"op":"u","after":{"OrderKey":1,"City":"Oslo","ssn":"secret"}}`),
		event(`{"OrderKey":2}`, `{"op":"d","before":{"OrderKey":2}}`),
		truncate,
		event(`{"OrderKey":4}`, `{"op":"c","after":{"OrderKey":4,"City":"Rome","ssn":"secret"}}`))

	db, err := pgx.ParseConfig(dsn)
	harness.Must(t, err)
	twgd := func(input string, args ...string) string {
		var errors strings.Builder
		cmd := exec.CommandContext(t.Context(), suite.Program, args...)
		cmd.Dir = dir
		cmd.Stdin = strings.NewReader(input)
		cmd.Stderr = &errors
		cmd.Env = append(os.Environ(), "PGPASSWORD="+db.Password)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%q: %v\n%s\n%s", args, err, out, errors.String())
		}
		return string(out)
	}
	config := twgd(fmt.Sprintf(`name=%[1]s
connector.class=io.confluent.connect.jdbc.JdbcSinkConnector
topics.regex=%[1]s.*
connection.url=jdbc:postgresql://%s:%d/%s
connection.user=%s
auto.create=true
auto.evolve=true
quote.sql.identifiers=never
insert.mode=upsert
delete.enabled=true
pk.mode=record_key
pk.fields=OrderKey
fields.whitelist=City,__deleted
transforms=unwrap
transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
transforms.unwrap.delete.tombstone.handling.mode=rewrite-with-tombstone
`, prefix, db.Host, db.Port, db.Database, db.User), "config", "from-connect", "-", "--brokers", suite.Kafka.Brokers()[0], "--raw", "file://"+dir+"/raw")
	config = strings.Replace(config, "start: committed", "start: earliest", 1) // no connector has run
	config += fmt.Sprintf("node: {data_dir: %q, http: '127.0.0.1:0'}\n", dir+"/node")
	harness.Must(t, os.WriteFile(filepath.Join(dir, "twgd.yaml"), []byte(config), 0o600))
	twgd("", "run", "--once", "-c", "twgd.yaml")

	var rows, whole string
	harness.Must(t, conn.QueryRow(t.Context(), `SELECT string_agg(concat_ws(' ', orderkey, city, __deleted), ', ' ORDER BY orderkey), string_agg(o::text, ', ')
		FROM sales.orders o`).Scan(&rows, &whole))
	if want := "1 Oslo false, 3 old false, 4 Rome false"; rows != want || strings.Contains(whole, "secret") {
		t.Errorf("got %s, want %s and no secret: %s\n%s", rows, want, whole, config)
	}
}

// The table's owner has chosen other types than the connector would, and the source adds a column with a default.
func TestApplyKeepsTheTypesAndDefaultsOfAConnectorsTable_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	harness.Exec(t, dsn, `CREATE TABLE orders (id integer PRIMARY KEY, at timestamp, price double precision);
		INSERT INTO orders VALUES (1, '2026-07-01 08:00:00', 1.5)`)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{
			"value": map[string]any{"format": "json", "others": "infer", "unwrap": "connect", "connector": "debezium_jdbc", "nulls": "default"},
			"key":   map[string]any{"format": "json"}}
		s.Tables = []harness.Table{{Name: "fields", SQL: "select * from s"}}
		s.Sinks = []harness.Sink{{Name: "db", From: "fields", Postgres: &harness.Postgres{DSN: dsn, Table: "orders", Rows: "typed", Keep: "latest", Metadata: "key",
			Other: map[string]any{"columns": "jdbc"}}}}
	})
	send := func(id int, more ...string) {
		fields := append([]string{"id", "int32", "at", `"type":"string","name":"io.debezium.time.ZonedTimestamp"`,
			"price", `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`}, more...)
		b.Send(harness.Record{Key: fmt.Appendf(nil, `{"id":%d}`, id), Timestamp: time.Now().UnixMilli(),
			Value: fmt.Appendf(nil, `{"schema":{%s},"payload":{"id":%d,"at":"2026-07-02T08:00:00Z","price":2.50}}`, connectStruct("row", fields...), id)})
		b.exits(0, "", "run", "--once")
	}
	expect := func(when string) {
		t.Helper()
		got := harness.Query[string](t, dsn, "SELECT concat_ws(' ', id, pg_typeof(at), at, pg_typeof(price), price, level) FROM orders ORDER BY id")
		const types = " timestamp without time zone 2026-07-0%d 08:00:00 double precision %v 7"
		want := []string{"1" + fmt.Sprintf(types, 1, 1.5), "2" + fmt.Sprintf(types, 2, 2.5), "3" + fmt.Sprintf(types, 2, 2.5)}
		if !slices.Equal(got, want) {
			t.Errorf("%s, the table has\n%q, want\n%q", when, got, want)
		}
	}
	send(2)
	send(3, "level", `"type":"int16","default":7`)
	expect("after the takeover")
	b.node.Streams[0].Tables[0].SQL = "select *, 1 as one from s"
	b.exits(0, "", "apply", "--yes")
	expect("after an edit of the query")
	b.auditsClean()
}
