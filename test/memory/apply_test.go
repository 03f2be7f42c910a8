//go:build e2e

package memory

import (
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// With raw in a bucket, a node rewrites two sinks of 300,000 records of 1 KB for a new type, while it ingests as many again.
func TestApplyOnANodeThatIngests(t *testing.T) {
	const half = 300_000
	documents, topic := randomDocuments(940), suite.Topic(t, 6, nil)
	columns := map[string]string{"n": "bigint", "body": "text", "checksum": "text"}
	l := newLoad(t, produce(t, topic, half, documents), 1, 2, map[string]any{"format": "json", "columns": columns})
	l.streams[0].Raw.To = suite.Bucket(t, "raw")
	l.beside = func(node *harness.Node, status harness.StreamStatus) bool {
		if !status.Complete(int64(l.records)) {
			return false
		}
		if l.records > half {
			return strings.Contains(node.Log(), "the apply has finished")
		}
		columns["n"] = "double"
		if code, printed := node.Ask("apply", "--yes", "--no-wait"); code != 0 {
			t.Fatalf("apply exited with code %d: %s", code, printed)
		}
		produce(t, topic, half, func(n int) []byte { return documents(half + n) })
		l.records += half
		return false
	}
	l.run().wantRows(2*half, documentIntact)

	var types []string
	const script = `import duckdb, json, sys
print(json.dumps([r[0] for r in duckdb.execute("select distinct type from parquet_schema(?) where name = 'n'", [[l + "/**/*.parquet" for l in sys.argv[1:]]]).fetchall()]))`
	harness.Must(t, servers.PythonJSON(t.Context(), script, nil, &types, l.lakes...))
	if !slices.Equal(types, []string{"DOUBLE"}) {
		t.Errorf("the files have the types %v", types)
	}
}
