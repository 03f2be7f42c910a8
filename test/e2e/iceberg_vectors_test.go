//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// One commit deletes rows in eight files. One of its vectors is larger than the rest of their Puffin file, and the
// others have the same size. DuckDB caches what it has read of that file from one query to the next.
func TestDuckDBTellsDeletionVectorsApart_Long(t *testing.T) {
	t.Parallel()
	l := newLakehouse(t, servers.IcebergOptions{})
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = debeziumDecoding
		s.Sinks = l.sink(map[string]any{"keep": "latest", "format_version": 3, "partition_by": []string{"region"}, "compact": false, "roll": map[string]any{"age": "4m"}})
	})
	var inserts, deletes []harness.Record
	var want []int
	for region, rows := range []int{20, 20, 20, 8000, 20, 20, 20, 20} {
		for i := range rows {
			id := 10_000*region + i
			inserts = append(inserts, changeEvent(id, fmt.Sprintf(`"region":"r%d"`, region)))
			if rows > 20 && i%2 == 0 || i == region {
				deletes = append(deletes, changeEvent(id, ""))
			} else {
				want = append(want, id)
			}
		}
	}
	for _, records := range [][]harness.Record{inserts, deletes} {
		b.Send(records...)
		b.expect(0, "", "run", "--once")
	}
	var sessions [][]int
	harness.Must(t, l.catalog.Python(t.Context(), `def read(first):
    db = duck()
    db.execute("select * from lake.sales.orders where region = ?", [first]).fetchall()
    return [int(id) for id, in db.sql("select id from lake.sales.orders order by id").fetchall()]
print(json.dumps([read(f"r{n}") for n in range(9)]))`, nil, &sessions))
	for region := range 9 {
		if got := sessions[region]; !slices.Equal(got, want) {
			t.Errorf("after a query for region %d, DuckDB reads %d rows that are not the %d live ones", region, len(got), len(want))
		}
	}
}
