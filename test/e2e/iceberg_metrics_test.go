//go:build e2e

package e2e

import (
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const limitMetrics = `
for name in "history", "latest":
    catalog().load_table("sales." + name).transaction().set_properties({"write.metadata.metrics.default": "counts",
        "write.metadata.metrics.column.email": "none", "write.metadata.metrics.column.city": "truncate(2)"}).commit_transaction()
print("[]")`

// readMetrics describes each table in one line: its properties of columns, the columns with counts and with bounds in
// any entry of a live file, the bounds of city, and the rows that pyiceberg and DuckDB find with a filter.
const readMetrics = `
out = []
for name in "history", "latest":
    table = catalog().load_table("sales." + name)
    files, column = [task.file for task in table.scan().plan_files()], table.schema().find_column_name
    counted = {column(id) for f in files for id in [*f.value_counts, *f.null_value_counts] if not column(id).startswith("_")}
    bounds = {(column(id), bound) for f in files for id, bound in [*f.lower_bounds.items(), *f.upper_bounds.items()]}
    found = len(table.scan(row_filter=sys.argv[1]).to_arrow()), duck().execute(f"select count(*) from lake.sales.{name} where {sys.argv[1]}").fetchone()[0]
    out.append(" | ".join(" ".join(sorted(part)) for part in (
        [key.split(".")[-1] for key in table.properties if ".column." in key], counted, {c for c, _ in bounds},
        {b.decode() for c, b in bounds if c == "city"}, map(str, found))))
print(json.dumps(out))`

func TestIcebergFollowsMetricsProperties_Long(t *testing.T) {
	t.Parallel()
	l := newLakehouse(t, servers.IcebergOptions{})
	columns := map[string]string{"email": "text", "city": "text", "n": "bigint"}
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": columns, "others": "ignore"}}
		s.Sinks = append(l.sink(map[string]any{"table": "sales.history"}), l.sink(map[string]any{"table": "sales.latest", "keep": "latest"})...)
		s.Sinks[1].Name = "latest"
	})
	load := func(keys ...string) {
		for _, key := range keys {
			b.Send(keyedRecord(key, fmt.Sprintf(`{"email":"%s@example.com","city":"Oslo","n":1}`, key)))
		}
		b.exits(0, "", "run", "--once", "--strict")
	}
	expect := func(filter, statistics string, history, latest int) {
		t.Helper()
		var got []string
		harness.Must(t, l.catalog.Python(t.Context(), readMetrics, nil, &got, filter))
		for i, rows := range []int{history, latest} {
			if want := fmt.Sprintf("%s | __kafka_offset city | Os Ot | %d %[2]d", statistics, rows); got[i] != want {
				t.Errorf("table %d has\n%s, want\n%s", i, got[i], want)
			}
		}
		b.exits(0, " 0 differences", "audit", "--values")
	}
	load()
	harness.Must(t, l.catalog.Python(t.Context(), limitMetrics, nil, new([]string)))
	load("ann", "bob", "cy", "di")
	load("ann")
	expect("email = 'ann@example.com'", "city email | city n", 2, 1)
	b.forgetWhere("email=bob@example.com")
	expect("email is not null and city = 'Oslo'", "city email | city n", 4, 3)

	delete(columns, "email")
	b.exits(0, "", "apply", "--yes", "--allow-loss")
	expect("n = 1", "city | city n", 4, 3)
}
