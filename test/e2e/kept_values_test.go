//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// says runs a command, and expects its exit code and a text in its output.
func (p *project) says(code int, want string, args ...string) {
	p.Helper()
	cmd := exec.CommandContext(p.Context(), suite.Program, args...)
	cmd.Dir = p.dir
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), want) {
		p.Fatalf("twgd %v exits with code %d, want %d and %q:\n%s", args, got, code, want, out)
	}
}

func TestRetypedPostgresColumnIsNeverNull_Long(t *testing.T) {
	t.Parallel()
	p := newProject(t, "postgres")
	p.save("a.csv", "total,seen\n12.50,1767225600000\n8.25,1767225601000\n")
	config := p.init("a.csv")
	p.twgd("run", "--once")
	harness.Exec(t, p.to[0], "alter table orders add check (total is not null and seen is not null)")
	p.save("twgd.yaml", strings.NewReplacer(`"decimal(18,2)"`, "double", "decimal(18,2)", "double", "seen: bigint", "seen: timestamp",
		"lenient: true", "column_options: {seen: {epoch: ms}}\n        lenient: true").Replace(config))
	p.twgd("apply", "--yes")
	p.has("total, seen at time zone 'UTC', _extra", "12.5 2026-01-01 00:00:00", "8.25 2026-01-01 00:00:01")
}

func TestRetypeConvertsPostgresRowsThatRawLacks_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.load("a.ndjson", `{"id":1,"email":"0.50"}`+"\n")
	l.exec(`insert into orders select (jsonb_populate_record(o, jsonb_build_object('__kafka_offset', n, '_twg_record_id', gen_random_uuid(),
		'email', case n when 1 then 'n/a' when 2 then '007' else n || '.50' end))).* from orders o, generate_series(1, 2500) n`)
	l.stream = "decode: {value: {format: json, lenient: true, others: infer, columns: {id: bigint, k: bigint, email: double}}}"
	l.twgd(0, "columns", "retype", "--column", "email")
	l.selects("count(email), sum(email)", "orders", "2499:3127496.5")
	l.selects("_extra->>'email'", "orders where _extra is not null", "007 n/a")
}

func TestFailedDownloadKeepsTheRowsOfASnapshot_Long(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"delta", "postgres", "iceberg"} {
		t.Run(kind, func(t *testing.T) {
			p := newProject(t, kind)
			p.save("export.csv", "id,n\n1,10\n2,20\n")
			p.init("export.csv", "--set", "snapshot=true")
			p.twgd("run", "--once")
			p.save("export.csv", "<html><body>502 Bad Gateway</body></html>\n")
			p.says(1, "it is an HTML page", "run", "--once")
			p.has("id, n", "1 10", "2 20")
			p.save("export.csv", "ID,N\n3,30\n")
			p.says(0, "2 earlier rows removed", "run", "--once", "--strict")
			p.has("id, n", "3 30")
			p.twgd("audit", "--end-to-end", "--strict")
		})
	}
}

// writeBinary prints a file with one column in base64.
const writeBinary = `import base64, fastavro, io, json, sys, pyarrow as pa, pyarrow.feather, pyarrow.parquet
kind, name = sys.argv[1:]
rows, out = [{name: 1}, {name: 2}], io.BytesIO()
if kind == "avro":
    fastavro.writer(out, {"type": "record", "name": "r", "fields": [{"name": name, "type": "long"}]}, rows, sync_interval=1)
else:
    (pa.parquet.write_table if kind == "parquet" else pa.feather.write_feather)(pa.Table.from_pylist(rows), out)
print(json.dumps(base64.b64encode(out.getvalue()).decode()))`

func TestFailedDownloadKeepsTheRowsOfABinarySnapshot_Long(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"parquet", "arrow", "avro"} {
		t.Run(format, func(t *testing.T) {
			var good, other []byte
			harness.Must(t, servers.PythonJSON(t.Context(), writeBinary, nil, &good, format, "id"))
			harness.Must(t, servers.PythonJSON(t.Context(), writeBinary, nil, &other, format, "code"))
			p := newProject(t, "postgres")
			name := "export." + format
			p.save(name, string(good))
			p.init(name, "--set", "snapshot=true")
			p.twgd("run", "--once")
			for _, bad := range []string{"<html>502</html>", string(good[:len(good)-10]), string(other)} {
				p.save(name, bad)
				p.says(1, "next complete version", "run", "--once")
				p.has("id", "1", "2")
			}
			p.save(name, string(good))
			p.twgd("run", "--once", "--strict")
			p.twgd("audit", "--end-to-end", "--strict")
		})
	}
}

func TestDottedFieldBesideANestedPathInIceberg_Long(t *testing.T) {
	t.Parallel()
	const (
		nested = `{"n":1,"a":{"b":{"c":1}}}` + "\n"
		dotted = `{"n":2,"a":{"b":{"x":0}},"a.b.c":5}` + "\n"
	)
	for name, c := range map[string]struct{ first, second, columns string }{
		"nested first": {nested, dotted, `a.b.c, -"a.b.c__2"::int`},
		"dotted first": {dotted, nested, `round(a.b.c__2)::int, -"a.b.c"::int`}, // DuckDB 2.0 cannot cast a member that a file lacks
	} {
		t.Run(name, func(t *testing.T) {
			p := newProject(t, "iceberg")
			p.save("a.ndjson", c.first)
			config := p.init("a.ndjson")
			p.twgd("run", "--once", "--strict")
			p.save("a.ndjson", c.first+c.second)
			p.twgd("run", "--once", "--strict")
			p.has(c.columns, "-5", "1")
			p.twgd("plan", "--check")

			p.save("twgd.yaml", strings.Replace(config, ": bigint", ": text", 1))
			p.says(0, "bigint -> text", "apply", "--yes")
			p.has(c.columns, "-5", "1")
			p.twgd("forget", "--where", "n=1", "--yes", "--no-wait")
			p.twgd("run", "--once")
			p.has(c.columns, "-5")
		})
	}
}

func TestHeaderInAnotherCaseFillsTheSameColumns_Long(t *testing.T) {
	t.Parallel()
	p := newProject(t, "parquet")
	harness.Must(t, os.Mkdir(filepath.Join(p.dir, "in"), 0o755))
	p.save("in/a.csv", "id,amount,day\n1,1.50,2026-01-01\n")
	p.save("in/b.csv", "Id,AMOUNT,Day\n2,2.50,2026-01-02\n")
	config := p.init("in")
	p.twgd("run", "--once", "--strict")

	const third = "ID,Amount,DAY\n3,3.50,2026-01-03\n"
	p.save("twgd.yaml", strings.Replace(config, "csv: {ignore_case: true}", "", 1))
	p.save("in/c.csv", third)
	p.says(0, "declared columns stayed null (amount, day, id)", "run", "--once")
	p.has("id, -ID__2", "-3", "1", "2")

	// The warning's remedy.
	p.save("twgd.yaml", config)
	p.twgd("audit", "--end-to-end", "--strict")
	p.save("in/d.csv", third)
	harness.Must(t, os.Remove(filepath.Join(p.dir, "in/c.csv")))
	p.twgd("forget", "--file", "c.csv", "--yes", "--no-wait")
	p.twgd("run", "--once", "--strict")
	p.has("id, amount, day", "1 1.50 2026-01-01", "2 2.50 2026-01-02", "3 3.50 2026-01-03")
	p.twgd("audit", "--end-to-end", "--strict")
}
