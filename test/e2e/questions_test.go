//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// blocks returns the blocks of a language in docs/reference/questions.md.
func blocks(t *testing.T, language string) (out []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/questions.md")
	harness.Must(t, err)
	for i, part := range strings.Split(string(page), "```") {
		if text, ok := strings.CutPrefix(part, language+"\n"); ok && i%2 == 1 {
			out = append(out, strings.TrimSuffix(strings.TrimSpace(text), ";"))
		}
	}
	return out
}

const askDuckDB = `
import duckdb, json, sys
db = duckdb.connect()
db.execute("set timezone = 'UTC'")
views, questions = json.load(sys.stdin)
for v in views: db.execute(v)
print(json.dumps([[r[0] for r in db.execute(f"select cast(to_json(q) as varchar) from ({text}) as q").fetchall()] for text in questions]))
`

// duckDB returns the rows of each question as JSON.
func duckDB(t *testing.T, views, questions []string) (rows [][]string) {
	t.Helper()
	harness.Must(t, servers.PythonJSON(t.Context(), askDuckDB, [][]string{views, questions}, &rows))
	return rows
}

// TestGuideQueriesAgreeInDuckDBAndPostgres_Long: the sink of the guide is added to a running demo, and
// DuckDB and Postgres answer the guide's questions with the same rows.
func TestGuideQueriesAgreeInDuckDBAndPostgres_Long(t *testing.T) {
	t.Parallel()
	dsn, dir := suite.Database(t), filepath.Join(harness.Dir(t), "demo")
	fill := strings.NewReplacer("postgres://user:password@localhost:5432/demo", dsn, "/tmp/twgd-demo", dir)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	demo := exec.CommandContext(ctx, suite.Program, "demo", "--dir", dir)
	out, err := demo.StdoutPipe()
	harness.Must(t, err)
	harness.Must(t, demo.Start())
	file, said := filepath.Join(dir, "twgd.yaml"), ""
	var added, stopped bool
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var at string
		var produced, taken, covered int
		said += lines.Text() + "\n"
		if n, _ := fmt.Sscanf(lines.Text(), "%s  produced %d, in raw %d, in Parquet %d", &at, &produced, &taken, &covered); n != 4 {
			continue
		}
		if covered > taken {
			t.Errorf("the demo counts the rows of the new sink as those of Parquet: %s", lines.Text())
		}
		switch {
		case !added:
			addSink(t, file, fill.Replace(blocks(t, "yaml")[0]))
			added = true
		case !stopped && produced >= 11_000 && backfilled(t, file):
			harness.Must(t, demo.Process.Signal(syscall.SIGTERM))
			stopped = true
		}
	}
	if err := demo.Wait(); err != nil {
		t.Fatalf("the demo ended with %v:\n%s", err, said)
	}
	sql := blocks(t, "sql")
	questions := sql[1 : len(sql)-1]
	for i, files := range duckDB(t, []string{fill.Replace(sql[0])}, questions) {
		table := harness.Query[string](t, dsn, "select to_jsonb(q)::text from ("+questions[i]+") as q")
		if len(files) == 0 || len(files) != len(table) {
			t.Errorf("%s\nhas %d rows in DuckDB, %d in Postgres", questions[i], len(files), len(table))
			continue
		}
		for k := range files {
			if f, p := plain(t, files[k]), plain(t, table[k]); !reflect.DeepEqual(f, p) {
				t.Errorf("%s\nDuckDB:   %v\nPostgres: %v", questions[i], f, p)
				break
			}
		}
	}
}

// backfilled reports whether all sinks of the demo are live, and none has to be filled from raw.
func backfilled(t *testing.T, file string) bool {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), suite.Program, "status", "-o", "json", "-c", file).Output()
	var st struct {
		Streams []struct {
			Sinks []struct {
				State string
				Gap   *int64 `json:"gap_records"`
			}
		}
	}
	if err != nil || json.Unmarshal(out, &st) != nil || len(st.Streams) == 0 {
		t.Logf("status: %v: %s", err, out)
		return false
	}
	for _, k := range st.Streams[0].Sinks {
		if k.State != "live" || k.Gap == nil || *k.Gap > 0 {
			return false
		}
	}
	return true
}

// addSink appends a sink to the demo's configuration, and lets the demo take it.
func addSink(t *testing.T, file, sink string) {
	t.Helper()
	text, err := os.ReadFile(file)
	harness.Must(t, err)
	harness.Must(t, os.WriteFile(file, append(text, "      "+sink+"\n"...), 0o644))
	out, err := exec.CommandContext(t.Context(), suite.Program, "reload", "-c", file).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "streams[orders].sinks[db]: added, in effect") {
		t.Errorf("reload: %v: %s", err, out)
	}
}

// plain decodes a row. Times are written in two ways, and nested values are text in files.
func plain(t *testing.T, row string) (out map[string]any) {
	t.Helper()
	harness.Must(t, json.Unmarshal([]byte(row), &out))
	for name, v := range out {
		text, ok := v.(string)
		if at, err := time.Parse("2006-01-02 15:04:05.999999-07", text); err == nil {
			out[name] = at.UTC().Format(time.RFC3339Nano)
		} else if at, err := time.Parse(time.RFC3339, text); err == nil {
			out[name] = at.UTC().Format(time.RFC3339Nano)
		} else if ok && strings.HasPrefix(text, "[") {
			var list any
			harness.Must(t, json.Unmarshal([]byte(text), &list))
			out[name] = list
		}
	}
	return out
}

// TestGuideQuerySkipsUndecodableValues_Long: the guide's query passes over values that are no text or no
// JSON.
func TestGuideQuerySkipsUndecodableValues_Long(t *testing.T) {
	t.Parallel()
	lake := harness.Dir(t)
	b := lay(t, 1, func(s *harness.Stream) { s.Sinks = []harness.Sink{harness.ToParquet("lake", "file://"+lake)} })
	b.node.Start()
	b.Send(harness.Record{Value: []byte(`{"country":"DE"}`)}, harness.Record{Value: []byte{0xff, 0xfe}}, harness.Record{Value: []byte("{")}, harness.Record{Value: []byte(`{"country":"DE"}`)})
	b.complete(4)
	b.stop()
	sql := blocks(t, "sql")
	got := duckDB(t, []string{}, []string{strings.Replace(sql[len(sql)-1], "/data/lake/orders", lake+"/s", 1)})[0]
	b.compare("DuckDB", got, []string{`{"country":"DE","changes":2}`, `{"country":null,"changes":2}`})
}
