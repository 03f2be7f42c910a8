package cli

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// exported writes a file that has been unchanged for some hours, and returns its path.
func (l *lab) exported(name, content string, hours time.Duration) string {
	path, at := filepath.Join(l.dir, name), time.Now().Add(-hours*time.Hour)
	l.must(os.MkdirAll(filepath.Dir(path), 0o755))
	l.must(os.WriteFile(path, []byte(content), 0o644))
	l.must(os.Chtimes(path, at, at))
	return path
}

func TestInitGuessesTheOptionsOfFiles(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for name, c := range map[string][]string{
		"logs/app.log": {"{\"n\":1}\n{\"n\":2}\n", "format: ndjson", "2 records"},
		"events":       {"{\"n\":1}\n", "format: ndjson", "1 record"},
		"export.txt":   {"id\tcity\n1\tK\xf6ln\n", "format: csv", "encoding: windows-1252", "id: bigint"},
		"banner.log":   {"starting\n{\"a\":1,\"b\":2}\n{\"a\":1,\"b\":2}\n{\"a\":1,\"b\":2}\n", "format: ndjson"},
		"notes.txt":    {"id,note\n1,\"a\nb\nc\"\n", "format: csv", "1 record"},
		"years.csv":    {"country,2024,2025\nFR,1.5,2\n", "csv: {ignore_case: true, header_line: 1}", `"2024": double`},
		"bare.csv":     {"FR,2024\nDE,2025\n", "columns: [column_1, column_2]", "2 records"},
		"trail.json":   {`{"Records":[{"n":1},{"n":2}]}`, "json: {records: Records}", "2 records"},
		"order.json":   {`{"id":1,"items":[{"sku":"aaaaaaaaaa"},{"sku":"bbbbbbbbbb"}]}`, "1 record", "id: bigint"},
		"dates.csv":    {"due,paid\n28/03/2026,01/02/2026\n", "due: {date_order: dmy}", "paid: text # to read these dates"},
	} {
		l.initialized(exit.Done, c[1:], l.exported(name, c[0], 1))
	}
	l.exported("logs/README", "Logs of the app.\n", 1)
	l.initialized(exit.Done, []string{`include: ["*.log*"]`, "2 records"}, l.dir+"/logs")
	l.initialized(exit.Done, []string{"encoding: windows-1250\n", "csv: {ignore_case: true, delimiter: tab, text_columns: [id]}", "id: text"}, l.dir+"/export.txt",
		"--set", "encoding=windows-1250", "--set", "csv.delimiter=tab", "--set", "csv.text_columns=[id]")
	l.initialized(exit.Usage, []string{"delimiter"}, l.dir+"/export.txt", "--set", "csv.delimter=tab")
	l.initialized(exit.Usage, []string{"would be printed"}, l.topicURL(), "--set", "sasl.password=x")
	l.initialized(exit.Usage, []string{"kafka://, postgres://"}, "http://localhost/orders")
}

func TestSnapshotNeedsSinksThatReplaceRows(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	csv := l.exported("export.csv", "id,balance\n1,10\n2,20\n", 2)
	l.initialized(exit.Usage, []string{"add --delta"}, csv, "--set", "snapshot=true")
	file := l.initialized(exit.Done, []string{"2 records", "keep: latest"}, csv, "--set", "snapshot=true", "--delta")
	l.wants(exit.Done, nil, "run", "--once", "--strict", "-c", file)
	l.exported("export.csv", "id,balance\n1,15\n3,30\n4,40\n", 1)
	l.wants(exit.Done, nil, "run", "--once", "--strict", "-c", file)
	l.wants(exit.Done, []string{"values: 3 rows compared with raw, 0 differences"}, "audit", "--end-to-end", "-c", file)

	config, err := os.ReadFile(file)
	l.must(err)
	for _, edit := range [][3]string{
		{"keep: latest", "keep: all", "with keep: latest"},
		{"keep: latest", "keep: latest, deletes: ignore", "rows of earlier snapshots"},
		{"snapshot: true", "snapshot: true\n        shards: 2", "stay in order"},
		{"snapshot: true", "snapshot: true\n        on_error: skip", "complete snapshot"},
		{"lenient: true", "unwrap: debezium", "plain rows"},
	} {
		l.wants(exit.Usage, edit[2:], "validate", "-c", l.exported("edited.yaml", strings.Replace(string(config), edit[0], edit[1], 1), 0))
	}
}

func TestSingleRunDoesWithoutTheDefaultPort(t *testing.T) {
	if taken, err := net.Listen("tcp", "127.0.0.1:7480"); err == nil { // otherwise it is taken already
		defer taken.Close()
	}
	l := newLab(t)
	config := l.wants(exit.Done, nil, "init", "--from", l.exported("a.csv", "id\n1\n", 1), "--to", l.dir+"/lake")
	l.wants(exit.Done, []string{"loaded 1 new record"}, "run", "--once", "-c", l.exported("twgd.yaml", config, 0))
}
