package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// csvStream writes a CSV file and a configuration that loads it, and returns both paths.
func (l *lab) csvStream(rows string) (csv, file string) {
	l.Helper()
	csv, file = filepath.Join(l.dir, "in", "people.csv"), filepath.Join(l.dir, "csv.yaml")
	l.must(os.MkdirAll(filepath.Dir(csv), 0o755))
	l.must(os.WriteFile(csv, []byte(rows), 0o644))
	l.must(os.WriteFile(file, fmt.Appendf(nil, `
node: {id: one, data_dir: %[1]s/node, http: "127.0.0.1:0"}
streams:
  - name: people
    source: {files: {from: "file://%[1]s/in", key: id}}
    raw: {to: "file://%[1]s/raw"}
    sinks: [{name: lake, parquet: {to: "file://%[1]s/lake", rows: typed}}]
`, l.dir), 0o644))
	return csv, file
}

func TestForgetReportsMalformedLines(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, file := l.csvStream("id,mail\n1,a@example.com\n2,b@example.com\n3,c@example.com\n2,b@example.com,extra\n4,d@example.com\n")
	l.wants(exit.Done, []string{"loaded 5 new records", "rejected 1 record"}, "run", "--once", "-c", file)
	l.wants(exit.Audit, []string{"1 record would be removed", "could not be decoded or searched"}, "forget", "--key", "2", "-c", file)
	l.wants(exit.Done, []string{"0 records would be removed"}, "forget", "--to", "2001-01-01T00:00:00Z", "-c", file)
}

func TestAuditNeedsReadableFiles(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	csv, file := l.csvStream("id,mail\n1,a@example.com\n")
	l.wants(exit.Done, []string{"loaded 1 new record"}, "run", "--once", "-c", file)
	l.wants(exit.Done, []string{"raw and sinks only"}, "audit", "--values", "-c", file)
	l.must(os.RemoveAll(filepath.Dir(csv)))
	l.wants(exit.Incomplete, []string{"INCOMPLETE"}, "audit", "-c", file)
	l.wants(exit.Done, []string{"(source skipped)"}, "audit", "--skip-source", "-c", file)
}

func TestValidateComparesColumnsIfTheSourceListsNoTopics(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, file := l.csvStream("id,mail\n1,a@example.com\n")
	l.wants(exit.Done, []string{"sink lake: ok"}, "validate", "--connect", "-c", file)
	l.edited(file, "    sinks:", "    decode: {value: {columns: {id: bigint}}}\n    sinks:")
	l.wants(exit.Done, []string{"→ id"}, "validate", "--connect", "-c", file)
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	l.wants(exit.Done, []string{"→ id", "→ mail"}, "validate", "--connect", "-c", file)
}

func TestMistypedTokenIsNotPrinted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "twgd.yaml")
	text := `streams: [{name: s, source: {http: {listen: "127.0.0.1:0", token:"hunter2"}}, raw: {to: "file:///tmp/raw"}}]`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := standard.loadConfig(file)
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "a colon and a space") {
		t.Errorf("got %v", err)
	}
}
