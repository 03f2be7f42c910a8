//go:build e2e

package e2e

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed debezium_lakes.py
var debeziumLakes string

// lakeReplicas keeps the latest rows of each topic in an Iceberg table and in a Delta table.
type lakeReplicas struct {
	*testing.T
	iceberg *lakehouse
	delta   deltaTable // the parent of the tables
}

func newLakeReplicas(t *testing.T) lakeReplicas {
	return lakeReplicas{t, newLakehouse(t, servers.IcebergOptions{}), newDeltaTable(t)}
}

func (l lakeReplicas) sinks() []harness.Sink {
	sinks := slices.Concat(l.iceberg.sink(map[string]any{"table": "sales.{topic}", "rows": "typed", "keep": "latest"}),
		l.delta.sink(map[string]any{"to": l.delta.to + "/{topic}", "keep": "latest"}))
	sinks[0].Name, sinks[1].Name = "iceberg", "delta"
	return sinks
}

// equal compares some expressions over a source table with those over the rows that four readers find for its topic.
// types has the Arrow types of some columns.
func (l lakeReplicas) equal(topic, source, table, expressions string, types map[string]string) {
	l.Helper()
	var read map[string]struct {
		Types map[string]string
		Rows  json.RawMessage
	}
	harness.Must(l, l.iceberg.catalog.Python(l.Context(), debeziumLakes+`
print(json.dumps({"pyiceberg": described(catalog().load_table(("sales", sys.argv[1])).scan().to_arrow()),
                  "DuckDB on Iceberg": described(duck().execute(f'select * from lake.sales."{sys.argv[1]}"').to_arrow_table())}))`, nil, &read, topic))
	harness.Must(l, servers.DeltaReaders(l.Context(), deltaClients+debeziumLakes+`
print(json.dumps({f"{reader} on Delta": described(read(sys.argv[1], reader, "select * from t")) for reader in ("deltalake", "duckdb")}))`, nil, &read, l.delta.to+"/"+topic))
	if len(read) != 4 {
		l.Fatalf("%d readers have answered", len(read))
	}
	query := "SELECT ROW(" + expressions + ")::text FROM %s ORDER BY 1"
	want := harness.Query[string](l, source, fmt.Sprintf(query, table))
	for reader, got := range read {
		for column, want := range types {
			if strings.HasSuffix(reader, "on Delta") { // new columns have the widest type
				want = strings.NewReplacer("int32", "int64", "decimal128(12,", "decimal128(38,").Replace(want)
			}
			if !strings.HasPrefix(got.Types[column], want) {
				l.Errorf("%s: %s.%s is %s, want %s", reader, table, column, got.Types[column], want)
			}
		}
		rows := harness.Query[string](l, source, fmt.Sprintf(query, "jsonb_populate_recordset(NULL::"+table+", $1::jsonb)"), string(got.Rows))
		if !slices.Equal(rows, want) {
			l.Errorf("%s: %s has %d rows, want %d; only there: %.400q; only in the source: %.400q", reader, table, len(rows), len(want), firstOutside(rows, want), firstOutside(want, rows))
		}
	}
}

func firstOutside(rows, others []string) string {
	if i := slices.IndexFunc(rows, func(row string) bool { return !slices.Contains(others, row) }); i >= 0 {
		return rows[i]
	}
	return ""
}
