//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// manyFiles is the number of files whose memory is measured.
const manyFiles = 100_000

// duckDBScript converts a file to Parquet with the same types and compression as twgd. It reports
// the CPU time of that statement, and fails if twgd's lake has other rows.
const duckDBScript = `
import duckdb, json, sys, time
d = sys.argv[1]
columns = dict(c.split(": ") for c in sys.argv[2].strip("{}").replace("timestamp", "timestamptz").split(", "))
db = duckdb.connect()
db.execute("set TimeZone = 'UTC'; set enable_progress_bar = false")
start = time.process_time()
db.execute(f"copy (from read_{sys.argv[3]}('{d}/all', columns = {columns})) to '{d}/duckdb.parquet' (compression zstd)")
cpu = time.process_time() - start
digest = f"select count(*), sum(hash({', '.join(columns)})) from read_parquet(?)"
ours, theirs = (db.execute(digest, [f"{d}/{files}"]).fetchone() for files in ("lake/**/*.parquet", "duckdb.parquet"))
assert ours == theirs, f"twgd's rows differ from DuckDB's: {ours}, {theirs}"
print(json.dumps(cpu))
`

// measureFiles loads files into typed Parquet with `twgd run --once`: one of NDJSON and one of CSV beside
// DuckDB, and many small ones.
func measureFiles(ctx context.Context, b *bench) error {
	orders, _ := newFlatOrders(max(b.records, manyFiles), 1, time.Now())
	lines := make([][]byte, len(orders[0]))
	for i, r := range orders[0] {
		lines[i] = append(r.Value, '\n')
	}
	for _, file := range []struct {
		format  string
		content []byte
	}{{"ndjson", bytes.Join(lines[:b.records], nil)}, {"csv", ordersAsCSV(lines[:b.records])}} {
		var ours, theirs []float64
		for range b.runs {
			u, duckDB, err := b.loadFiles(ctx, file.format, [][]byte{file.content})
			if err != nil {
				return err
			}
			ours, theirs = append(ours, float64(b.records)/u.cpu.Seconds()), append(theirs, float64(b.records)/duckDB)
		}
		b.report.addRivals(strings.ToUpper(file.format)+" file to typed Parquet", "DuckDB", ours, theirs, 0.6)
	}
	u, _, err := b.loadFiles(ctx, "ndjson", lines[:manyFiles])
	if err != nil {
		return err
	}
	b.report.add("100,000 files: peak RSS", "MB", []float64{float64(u.peak) / 1e6}, aim{AtMost: 300})
	b.report.add("100,000 files", "files/CPU-s", []float64{manyFiles / u.cpu.Seconds()})
	return nil
}

// ordersAsCSV converts lines of flat orders, whose values have no commas, quotes or braces.
func ordersAsCSV(lines [][]byte) []byte {
	header := regexp.MustCompile(`: \w+|[{} ]`).ReplaceAllString(flatOrderColumns, "")
	out := []byte(header + "\n")
	for _, line := range lines {
		for member := range bytes.SplitSeq(line, []byte(",")) {
			_, value, _ := bytes.Cut(member, []byte(":"))
			out = append(append(out, bytes.Trim(value, "\"}\n")...), ',')
		}
		out[len(out)-1] = '\n'
	}
	return out
}

// loadFiles returns what twgd used, including its startup, and DuckDB's CPU seconds.
func (b *bench) loadFiles(ctx context.Context, format string, files [][]byte) (u used, duckDB float64, err error) {
	err = b.inScratch(func(dir string) error {
		if err := os.Mkdir(filepath.Join(dir, "in"), 0o755); err != nil {
			return err
		}
		for i, content := range files {
			if err := os.WriteFile(filepath.Join(dir, "in", fmt.Sprintf("orders-%06d.%s", i, format)), content, 0o644); err != nil {
				return err
			}
		}
		// DuckDB takes minutes for so many files.
		if err := os.WriteFile(filepath.Join(dir, "all"), bytes.Join(files, nil), 0o644); err != nil {
			return err
		}
		if u, err = b.runOnce(ctx, dir, fmt.Sprintf(`
  - name: bench
    source: {files: {from: "file://%[1]s/in"}}
    raw: {to: "file://%[1]s/raw"}
    decode: {value: {format: json, columns: %[2]s}}
    sinks: [%[3]s]
`, dir, flatOrderColumns, typedLake(dir))); err != nil {
			return err
		}
		return servers.PythonJSON(ctx, duckDBScript, nil, &duckDB, dir, flatOrderColumns, format)
	})
	return u, duckDB, err
}

// runOnce polls the peak memory, because the one in the child's rusage includes this process's.
func (b *bench) runOnce(ctx context.Context, dir, streams string) (u used, err error) {
	file := filepath.Join(dir, "twgd.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "node: {id: bench, data_dir: %s/data, http: \"127.0.0.1:0\"}\nstreams:%s", dir, streams), 0o600); err != nil {
		return u, err
	}
	n, err := execute(filepath.Join(dir, "twgd.log"), b.env, b.twgd, "run", "--once", "-c", file)
	if err != nil {
		return u, err
	}
	for n.sleep(ctx, 10*time.Millisecond) == nil {
		u.peak = max(u.peak, field(procFile(n.cmd.Process.Pid, "status"), "VmHWM")<<10)
	}
	if err := n.kill(); err != nil || !n.cmd.ProcessState.Success() {
		return u, errors.Join(err, ctx.Err(), n.logTail())
	}
	u.cpu = n.cmd.ProcessState.UserTime() + n.cmd.ProcessState.SystemTime()
	return u, nil
}
