//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// A converted connector has such a query, to skip tombstones.
func TestValidateComparesDerivedRowsWithTheTable_Long(t *testing.T) {
	t.Parallel()
	dsn, dir, topic := suite.Database(t), harness.Dir(t), suite.Topic(t, 1, nil)
	suite.Producer(t, topic).Send(harness.Record{Value: []byte(`{"id":1,"qty":"many"}`)})
	_, err := harness.Connect(t, dsn).Exec(t.Context(), `CREATE TABLE fits (_twg_record_id uuid PRIMARY KEY, __kafka_topic text, __kafka_partition integer,
		__kafka_offset bigint, __kafka_tombstone boolean, id bigint, qty text);
		CREATE TABLE unfit (LIKE fits INCLUDING ALL); ALTER TABLE unfit ALTER qty TYPE integer USING 0`)
	harness.Must(t, err)
	for table, want := range map[string]string{"fits": "sink db: ok\n", "unfit": "qty"} {
		file := filepath.Join(dir, table+".yaml")
		harness.Must(t, os.WriteFile(file, fmt.Appendf(nil, `version: 2
streams:
  - name: orders
    source: {kafka: {brokers: [%q], topics: [%s], group: orders}}
    raw: {to: "file://%s/raw"}
    decode: {value: {format: json, others: infer}}
    tables: [{name: kept, sql: "select * from orders where not __kafka_tombstone"}]
    sinks: [{name: db, from: kept, postgres: {dsn: %q, table: %s, metadata: key}}]
`, suite.Kafka.Brokers()[0], topic.Name, dir, dsn, table), 0o600))
		out, err := exec.CommandContext(t.Context(), suite.Program, "validate", "--connect", "-c", file).CombinedOutput()
		if !strings.Contains(string(out), want) || (err == nil) != (table == "fits") {
			t.Errorf("%s: %v\n%s", table, err, out)
		}
	}
}
