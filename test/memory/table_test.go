//go:build e2e

package memory

import (
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// Raw and a Delta table are in a bucket. Each of 400,000 records of 1 KB belongs to the next of 1,000 table partitions.
func TestManyTablePartitionsInABucket(t *testing.T) {
	const partitions = 1000
	documents := randomDocuments(940)
	b := produce(t, suite.Topic(t, 6, nil), 400_000, func(n int) []byte {
		return fmt.Appendf(nil, `{"shop":%d,%s`, n%partitions, documents(n)[1:])
	})
	l := newLoad(t, b, 1, 0, map[string]any{"format": "json", "columns": map[string]string{"shop": "bigint", "n": "bigint", "body": "text", "checksum": "text"}})
	table := suite.Bucket(t, "lake")
	l.streams[0].Raw.To = suite.Bucket(t, "raw")
	l.streams[0].Sinks = []harness.Sink{{Name: "lake", Deadline: "10m",
		Other: map[string]any{"delta": map[string]any{"to": table, "partition_by": []string{"shop"}, "roll": map[string]string{"age": "10s"}}}}}
	l.run()

	l.wantDeltaRows(table, fmt.Sprintf("%s and shop = seq %% %d", documentIntact, partitions))
}

// wantDeltaRows is wantRows for all records and a Delta table in a bucket.
func (l *load) wantDeltaRows(table, condition string) {
	l.t.Helper()
	query := fmt.Sprintf(`select count(*), count(distinct seq) filter (%s)
		from (select __kafka_offset * %d + __kafka_partition as seq, * from delta_scan(?))`, condition, l.Partitions)
	var got [2]int
	harness.Must(l.t, servers.DeltaReaders(l.t.Context(), "print(json.dumps(duck().execute(sys.argv[1], sys.argv[2:]).fetchone()))", nil, &got, query, suite.Local(l.t, table)))
	if got != [2]int{l.records, l.records} {
		l.t.Errorf("the table has %d rows, of which %d are distinct and correct; want %d", got[0], got[1], l.records)
	}
}
