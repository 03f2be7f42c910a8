//go:build e2e

package memory

import (
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// A cluster of one voter gets a Parquet sink and a Delta sink after raw, in a bucket, has 400,000 records of 1 KB. Recovery
// fills both. The node then rewrites both for a new type.
func TestRecoveryAndRebuildOfALongBacklog(t *testing.T) {
	columns := map[string]string{"n": "bigint", "body": "text", "checksum": "text"}
	l := newLoad(t, produce(t, suite.Topic(t, 6, nil), 400_000, randomDocuments(940)), 1, 1, map[string]any{"format": "json", "columns": columns})
	stream, table := &l.streams[0], suite.Bucket(t, "table")
	files := stream.Sinks[0]
	l.voter = true
	stream.Raw.To = suite.Bucket(t, "raw")
	stream.Sinks = nil
	l.run()

	files.Deadline, files.Parquet.Roll.Age = "5s", "2s"
	stream.Sinks = []harness.Sink{files, {Name: "table", Deadline: "5s",
		Other: map[string]any{"delta": map[string]any{"to": table, "roll": map[string]string{"age": "2s"}}}}}
	overlapped, applied := false, false
	l.beside = func(node *harness.Node, status harness.StreamStatus) bool {
		if !status.Complete(int64(l.records)) {
			overlapped = overlapped || node.HasSeveralWindows(files.Name)
			return false
		}
		if applied {
			return strings.Contains(node.Log(), "the apply has finished")
		}
		columns["n"] = "double"
		if code, printed := node.Ask("apply", "--yes", "--no-wait"); code != 0 {
			t.Fatalf("apply exited with code %d: %s", code, printed)
		}
		applied = true
		return false
	}
	time.Sleep(5 * time.Second) // the deadline, after which lanes leave the backlog to recovery
	l.run().wantRows(l.records, documentIntact)
	if !overlapped {
		t.Error("recovery never had several windows in flight")
	}
	l.wantDeltaRows(table, documentIntact+" and typeof(n) = 'DOUBLE'")
}
