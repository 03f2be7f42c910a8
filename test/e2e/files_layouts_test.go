//go:build e2e

package e2e

import (
	"bufio"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed files_layouts.py
var layoutsScript string

// layoutBed has the files of one kind in files_layouts.py, and a configuration of version 2 for them.
type layoutBed struct {
	*testing.T
	kind, in, lake, config string
	dsn                    string        // if there is a table
	node                   *harness.Node // only for its commands
}

// forEachLayout runs a test for each kind. sinks returns further entries for the stream's sinks, each after a comma.
func forEachLayout(t *testing.T, sinks func(*layoutBed) string, test func(*layoutBed)) {
	for kind, options := range map[string]string{"hive": "", "json": "", "csv": "", "times": "", "xml": ", format: xml"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dir := harness.Dir(t)
			b := &layoutBed{T: t, kind: kind, in: harness.Dir(t), lake: harness.Dir(t), config: filepath.Join(dir, "twgd.yaml"), node: suite.Node(t, "n0")}
			harness.Must(t, os.WriteFile(b.config, fmt.Appendf(nil, `
version: 2
node: {id: one, data_dir: %[1]s/node, http: "127.0.0.1:0"}
streams:
  - name: orders
    source: {files: {from: "file://%s", key: id, settle: 0s%s}}
    raw: {to: "file://%[1]s/raw"}
    sinks: [{name: lake, parquet: {to: "file://%[4]s", rows: typed}}%s]
`, dir, b.in, options, b.lake, sinks(b)), 0o644))
			b.python("write", kind, b.in)
			b.twgd("run --once --strict", "all sinks are up to date")
			test(b)
		})
	}
}

func (b *layoutBed) python(args ...string) {
	b.Helper()
	harness.Must(b, servers.PythonJSON(b.Context(), layoutsScript, nil, new(struct{}), args...))
}

func (b *layoutBed) twgd(command, want string) {
	b.Helper()
	if out, err := b.node.Command(append(strings.Fields(command), "-c", b.config)...).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		b.Fatalf("twgd %s: want %q: %v\n%s", command, want, err, out)
	}
}

func TestFilesAsOtherProgramsWriteThem_Long(t *testing.T) {
	t.Parallel()
	forEachLayout(t, func(*layoutBed) string { return "" }, func(b *layoutBed) {
		b.twgd("audit --end-to-end --strict", "0 differences")
		b.python("check", b.kind, b.lake)
	})
}

func TestFilesOfEachLayoutAreRebuiltAndErased_Long(t *testing.T) {
	t.Parallel()
	forEachLayout(t, func(b *layoutBed) string {
		b.dsn = suite.Database(b)
		return fmt.Sprintf(", {name: db, postgres: {dsn: %q, table: orders, rows: typed}}", b.dsn)
	}, func(b *layoutBed) {
		b.twgd("sink rebuild orders/lake", "")
		b.twgd("sink rebuild orders/db", "")
		b.python("check", b.kind, b.lake)
		if b.kind == "csv" {
			comments := harness.Query[string](b, b.dsn, "SELECT description FROM pg_description WHERE objoid = 'orders'::regclass AND description LIKE 'Wie%'")
			if len(comments) != 1 || !strings.HasSuffix(comments[0], "Bestellung?") {
				b.Errorf("the long header became %q", comments)
			}
		}
		node := b.node.Command("run", "-c", b.config)
		log, err := node.StderrPipe()
		harness.Must(b, err)
		harness.Must(b, node.Start())
		defer node.Process.Kill()
		for lines := bufio.NewScanner(log); lines.Scan() && !strings.Contains(lines.Text(), "reading a partition"); {
		}
		b.twgd("forget --key 3 --yes", "1 record was removed")
		harness.Must(b, node.Process.Signal(os.Interrupt))
		harness.Must(b, node.Wait())
		if ids := harness.Query[int64](b, b.dsn, "SELECT id FROM orders WHERE id IN (2, 3)"); !slices.Equal(ids, []int64{2}) {
			b.Errorf("the table has the ids %v", ids)
		}
		b.twgd("audit --end-to-end --strict", "0 differences")
	})
}
