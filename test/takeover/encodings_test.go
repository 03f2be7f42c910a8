//go:build e2e

package takeover

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

const handWritten = `version: 2
node: {data_dir: %[1]s/node, http: "127.0.0.1:0"}
streams:
  - name: s
    source: {kafka: {brokers: [%[2]q], topics: [%[3]s], group: %[3]s}}
    raw: {to: "file://%[1]s/raw"}
    decode: {key: {format: json}, value: {format: json, unwrap: debezium, truncates: ignore}}
    sinks:
      - {name: db, postgres: {dsn: %[4]q, table: orders, rows: typed, keep: latest}}
      - {name: lake, iceberg: {catalog: {uri: %[5]q}, table: handwritten.orders}}
      - {name: replica, iceberg: {catalog: {uri: %[5]q}, table: handwritten.latest, keep: latest}}
      - {name: delta, delta: {to: "file://%[1]s/delta"}}
`

// A configuration that was not converted has no debezium_types. The replicas also keep row 1 through an ignored truncate.
func TestIntegerColumnsTakeTimesAndDurationsAreStored(t *testing.T) {
	t.Parallel()
	needConnect(t)
	dsn, topic := suite.Database(t), suite.Topic(t, 1, nil)
	harness.Exec(t, dsn, "CREATE TABLE orders (id integer PRIMARY KEY, day integer, at_us bigint, time_us interval)")
	harness.Must(t, catalog.Python(t.Context(), createIceberg, nil, new(bool), `[("id", pa.int32()), ("day", pa.int32()), ("at_us", pa.int64())]`, "handwritten"))
	times := row{required("id", int32s), optional("day", debezium("time.Date", int32s)),
		optional("at_us", debezium("time.MicroTimestamp", int64s)), optional("time_us", debezium("time.MicroTime", int64s))}
	suite.Producer(t, topic).Send(times.created(1, `"day":20454,"at_us":1767225600123456,"time_us":1500000`),
		times.truncated(), times.created(2, `"time_us":108000000000`), times.created(3, `"time_us":-5400000000`))

	twgd := successor{t, harness.Dir(t)}
	config := fmt.Appendf(nil, handWritten, twgd.dir, suite.Kafka.Brokers()[0], topic.Name, dsn, catalog.URL)
	harness.Must(t, os.WriteFile(filepath.Join(twgd.dir, "twgd.yaml"), config, 0o600))
	twgd.must("run", "--once", "--strict")
	twgd.must("audit", "--values")

	var lake map[string]map[string]table
	harness.Must(t, catalog.Python(t.Context(), readIceberg, nil, &lake, "handwritten"))
	db, appended, latest := readPostgres(t, dsn)["orders"], lake["handwritten"]["orders"], lake["handwritten"]["latest"]
	const micros = "long 1=1500000 2=108000000000 3=-5400000000"
	for _, c := range []struct{ got, want string }{
		{db.describe("day"), "integer 1=20454"},
		{db.describe("at_us"), "bigint 1=1767225600123456"},
		{db.describe("time_us"), `interval 1="00:00:01.5" 2="30:00:00" 3="-01:30:00"`},
		{appended.describe("day"), "int 1=20454"},
		{appended.describe("at_us"), "long 1=1767225600123456"},
		{appended.describe("time_us"), micros},
		{latest.describe("time_us"), micros},
	} {
		if c.got != c.want {
			t.Errorf("a column is %s, want %s", c.got, c.want)
		}
	}
}
