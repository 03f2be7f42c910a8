//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
)

// Confluent's sink without quotes has written the topic PREFIX.Sales.Orders to sales.orders. It leaves the field ssn out,
// and its transform drops truncate events.
func TestConvertedReplicaContinuesTheConnectorsTable(t *testing.T) {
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
