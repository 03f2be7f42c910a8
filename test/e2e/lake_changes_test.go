//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// describeRows returns the columns and types, and then the sorted rows, without twgd's own columns.
const describeRows = `
def describe(rows):
    names = sorted(n for n in rows.column_names if n[0] != "_")
    types = " ".join(f"{n}:{rows.schema.field(n).type}".replace("large_", "").replace("_view", "") for n in names)
    return [types] + sorted(" ".join(str(r[n]) for n in names) for r in rows.select(names).to_pylist())
`

// changingLakes is a stream with an Iceberg and a Delta sink that have the same options.
type changingLakes struct {
	*bed
	iceberg *lakehouse
	delta   deltaTable
}

func (c *changingLakes) configure(qty, query string, options map[string]any) {
	s := &c.node.Streams[0]
	s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "name": "text", "region": "text", "qty": qty}}}
	s.Sinks, s.Tables = append(c.iceberg.sink(options), c.delta.sink(options)...), nil
	s.Sinks[1].Name = "delta"
	if query != "" {
		s.Tables = []harness.Table{{Name: "masked", SQL: query}}
		s.Sinks[0].From, s.Sinks[1].From = "masked", "masked"
	}
}

// apply expects a plan with a text, applies it, and expects that nothing is left to do.
func (c *changingLakes) apply(planned string) {
	c.Helper()
	c.exits(3, planned, "plan", "--check")
	c.exits(0, "", "apply", "--yes")
	c.exits(0, "", "plan", "--check")
	c.auditsClean()
}

// have checks both tables with two readers each. It takes a format for the id and region of each record.
func (c *changingLakes) have(types, format string) {
	c.Helper()
	want := []string{types}
	for i := range c.Count() {
		want = append(want, strings.NewReplacer("ID", fmt.Sprint(i), "REGION", []string{"eu/west", "us east"}[i/2%2]).Replace(format))
	}
	slices.Sort(want[1:])
	got := map[string][]string{}
	ctx := c.iceberg.t.Context()
	harness.Must(c, c.iceberg.catalog.Python(ctx, describeRows+`
t = catalog().load_table("sales.orders")
print(json.dumps({"pyiceberg": describe(t.scan(row_filter="region != 'none'").to_arrow()),
                  "DuckDB on Iceberg": describe(duck().sql("from lake.sales.orders where region != 'none'").to_arrow_table())}))`, nil, &got))
	harness.Must(c, servers.DeltaReaders(ctx, deltaClients+describeRows+`
print(json.dumps({r: describe(read(sys.argv[1], r, "select * from t where region != 'none'")) for r in ("deltalake", "duckdb")}))`, nil, &got, c.delta.to))
	for reader, rows := range got {
		if !slices.Equal(rows, want) {
			c.Fatalf("%s reads\n%q, want\n%q", reader, rows, want)
		}
	}
}

func layChangingLakes(t *testing.T) *changingLakes {
	c := &changingLakes{bed: lay(t, 2, func(*harness.Stream) {}), iceberg: newLakehouse(t, servers.IcebergOptions{}), delta: newDeltaTable(t)}
	c.configure("bigint", "", nil)
	c.node.Start()
	c.sendOrders(0, 6, `,"qty":2`)
	return c
}

func TestLakesFollowEdits_Long(t *testing.T) {
	t.Parallel()
	c := layChangingLakes(t)
	c.configure("double", "", map[string]any{"partition_by": []string{"region"}})
	c.apply("qty")
	c.sendOrders(6, 8, `,"qty":2`)
	c.have("id:int64 name:string qty:double region:string", "ID name-ID. 2.0 REGION")

	c.configure("double", "select id, 'hidden' as name, region from s", map[string]any{"partition_by": []string{"id", "day(__kafka_timestamp)"}})
	c.apply("sink delta")
	c.have("id:int64 name:string region:string", "ID hidden REGION")

	c.configure("double", "select 'n' || id::text as id, region from s", map[string]any{"partition_by": []string{"id"}})
	c.exits(5, "another column name", "plan")
	c.configure("double", "select id, 'n' || id::text as name, region from s", map[string]any{"partition_by": []string{"name"}})
	c.apply("sink delta")
	c.have("id:int64 name:string region:string", "ID nID REGION")

	for _, key := range []string{"region", "name"} {
		c.configure("decimal(38,2)", "", map[string]any{"keep": "latest", "key": []string{key}, "key_from": "value", "deletes": "ignore", "allow_merges": true})
		c.apply("sink delta")
	}
	c.sendOrders(8, 10, `,"qty":2`)
	c.have("id:int64 name:string qty:decimal128(38, 2) region:string", "ID name-ID. 2.00 REGION")
}

func TestLakesAreRepaired_Long(t *testing.T) {
	t.Parallel()
	c := layChangingLakes(t)
	var folder string
	harness.Must(t, c.iceberg.catalog.Python(t.Context(), `print(json.dumps(catalog().load_table("sales.orders").location().removeprefix("file://")))`, nil, &folder))
	damage := func(accident func(string) error, inIceberg, inDelta string) {
		for _, pattern := range []string{folder + inIceberg, c.delta.dir() + inDelta} {
			paths, err := filepath.Glob(pattern)
			if len(paths) == 0 {
				t.Fatalf("nothing matches %s: %v", pattern, err)
			}
			for _, path := range paths {
				harness.Must(t, accident(path))
			}
		}
	}
	repair := func(planned string) {
		t.Helper()
		c.apply(planned)
		c.sendOrders(int(c.Count()), int(c.Count())+2, `,"qty":2`)
		c.have("id:int64 name:string qty:int64 region:string", "ID name-ID. 2 REGION")
	}
	damage(os.Remove, "/metadata/*-m0.avro", "/_delta_log/00000000000000000000.json")
	repair("00000000000000000000.json is missing")

	damage(func(path string) error { return os.Truncate(path, 100) }, "/data/*.parquet", "/*.parquet")
	repair("missing or corrupt")

	c.delta.call(nil, "delete", "id = 1")
	harness.Must(t, c.iceberg.catalog.Python(t.Context(), inDuckDB, nil, new([]string), "delete from lake.sales.orders where id = 1"))
	repair("has deleted rows")

	damage(os.RemoveAll, "", "")
	repair("metadata file was deleted")
}
