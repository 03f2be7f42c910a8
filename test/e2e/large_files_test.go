//go:build e2e

package e2e

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// Only files with many rows have pages that are compressed as cells, and row groups that compaction copies.
const largeFileRows, largeFileLoads = 20_000, 9

// intactRows counts the rows of the table t, and those whose values belong to their id.
const intactRows = `select count(*), count(distinct case when id = __kafka_offset and shop = id % 2 and token = 'T-' || md5(cast(id as string))
	and coalesce(debt, 1) = case when id % 7 = 0 then 1 else -(id * 7919 % 1000003) end and note = repeat('n', 200) || id then id end) from t`

// layLargeFiles loads an Iceberg and a Delta table with two partitions each, and compacts them.
func layLargeFiles(t *testing.T) (*lakehouse, deltaTable) {
	house, delta := newLakehouse(t, servers.IcebergOptions{}), newDeltaTable(t)
	sinks := func(compact bool) []harness.Sink {
		options := map[string]any{"compact": compact, "partition_by": []string{"shop"}, "roll": map[string]string{"age": "1m"}}
		both := append(house.sink(options), delta.sink(options)...)
		both[1].Name = "delta"
		return both
	}
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json",
			"columns": map[string]string{"id": "bigint", "shop": "bigint", "token": "text", "debt": "bigint", "note": "text"}}}
		s.Sinks = sinks(false)
	})
	padding := strings.Repeat("n", 200)
	for load := range largeFileLoads {
		var records []harness.Record
		for id := 2 * load * largeFileRows; len(records) < 2*largeFileRows; id++ {
			debt := fmt.Sprint(-(id * 7919 % 1000003))
			if id%7 == 0 {
				debt = "null"
			}
			records = append(records, harness.Record{Value: fmt.Appendf(nil, `{"id":%d,"shop":%d,"token":"T-%x","debt":%s,"note":"%s%[1]d"}`,
				id, id%2, md5.Sum(fmt.Append(nil, id)), debt, padding)})
		}
		b.Send(records...)
		b.exits(0, "", "run", "--once", "--strict")
	}
	b.node.Streams[0].Sinks = sinks(true)
	b.exits(0, "", "run", "--once", "--strict")
	b.exits(0, " 0 differences", "audit", "--values")
	const cellFrame = "\x28\xb5\x2f\xfd\x84\x38" // the library's frames have other headers
	files, _ := filepath.Glob(delta.dir() + "/*.parquet")
	if !slices.ContainsFunc(files, func(path string) bool {
		data, err := os.ReadFile(path)
		return err == nil && bytes.Count(data, []byte(cellFrame)) >= largeFileLoads
	}) {
		t.Fatal("no merged file has pages that are compressed as cells")
	}
	return house, delta
}

func TestReadersOpenLargeCompactedFiles_Long(t *testing.T) {
	t.Parallel()
	house, delta := layLargeFiles(t)
	const rows = 2 * largeFileLoads * largeFileRows
	for _, reader := range []string{"deltalake", "duckdb"} {
		var got [2]int
		delta.call(&got, "evaluate", reader, intactRows)
		if got != [2]int{rows, rows} {
			t.Errorf("%s finds %d rows of which %d are intact, want %d", reader, got[0], got[1], rows)
		}
	}
	const script = `import pyarrow.parquet as pq
table, db = catalog().load_table("sales.orders"), duck()
t = table.scan().to_arrow()
groups = [pq.ParquetFile(task.file.file_path).num_row_groups for task in table.scan().plan_files()]
print(json.dumps({"PyArrow": db.execute(sys.argv[1]).fetchone(), "DuckDB": db.execute("with t as (from lake.sales.orders) " + sys.argv[1]).fetchone(), "Groups": groups}))`
	var got struct {
		PyArrow, DuckDB [2]int
		Groups          []int
	}
	harness.Must(t, house.catalog.Python(t.Context(), script, nil, &got, intactRows))
	if want := [2]int{rows, rows}; got.PyArrow != want || got.DuckDB != want || len(got.Groups) != 2 || got.Groups[0] < largeFileLoads {
		t.Errorf("got %+v, want %d intact rows in two files that have kept the row groups of all loads", got, rows)
	}
}

func TestSparkReadsLargeCompactedFiles(t *testing.T) {
	house, delta := layLargeFiles(t)
	const script = `spark.conf.set("spark.sql.files.maxPartitionBytes", "1m")
spark.read.option("split-size", 1 << 20).table(sys.argv[1]).createTempView("t")
got = list(spark.sql(sys.argv[2]).first())
assert got == [int(sys.argv[3])] * 2, got`
	rows := fmt.Sprint(2 * largeFileLoads * largeFileRows)
	harness.Must(t, house.catalog.Spark(t.Context(), script, "lake.sales.orders", intactRows, rows))
	harness.Must(t, servers.DeltaSpark(t.Context(), script, "delta.`"+delta.dir()+"`", intactRows, rows))
}
