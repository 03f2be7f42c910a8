//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// fileStream is a version 2 stream of local files, with no option but its sinks.
type fileStream struct {
	t   *testing.T
	dir string
}

// newFileStream has a Parquet sink, and further ones in YAML.
func newFileStream(t *testing.T, sinks ...string) *fileStream {
	s := &fileStream{t, harness.Dir(t)}
	harness.Must(t, os.Mkdir(filepath.Join(s.dir, "in"), 0o755))
	sinks = append([]string{fmt.Sprintf(`{name: files, parquet: {to: "file://%s/lake", rows: typed}}`, s.dir)}, sinks...)
	harness.Must(t, os.WriteFile(filepath.Join(s.dir, "twgd.yaml"), fmt.Appendf(nil, `version: 2
node: {data_dir: %[1]s/node, http: "127.0.0.1:0"}
streams:
  - {name: s, source: {files: {from: "file://%[1]s/in"}}, raw: {to: "file://%[1]s/raw"}, sinks: [%s]}
`, s.dir, strings.Join(sinks, ", ")), 0o600))
	return s
}

func (s *fileStream) folder() string { return filepath.Join(s.dir, "lake", "s") }

func (s *fileStream) write(name, content string) {
	harness.Must(s.t, os.WriteFile(filepath.Join(s.dir, "in", name), []byte(content), 0o600))
}

func (s *fileStream) twgd(code int, args ...string) string {
	s.t.Helper()
	cmd := suite.Node(s.t, "n0").Command(append(args, "-c", filepath.Join(s.dir, "twgd.yaml"))...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		s.t.Fatalf("twgd %s: %v, want exit code %d\n%s", args, err, code, out)
	}
	return string(out)
}

// load fails unless every value reaches its column.
func (s *fileStream) load() {
	s.t.Helper()
	s.twgd(0, "run", "--once", "--strict")
	s.twgd(0, "audit", "--end-to-end", "--strict")
}

// salesFiles loads three files whose only fraction in qty is in the second.
func salesFiles(t *testing.T) *fileStream {
	s := newFileStream(t)
	s.write("1.csv", "id,note,qty,price,year,zip,paid,day,at,seen\n"+
		"9007199254740993,,12,20,2026,01234,TRUE,2026-01-05,2026-01-05T11:00:00.123456789+01:00,2026-01-05 10:00\n"+
		"2,,3,NA,N/A,99999,NA,NA,,2026-01-06 10:00:00\n")
	s.write("2.csv", "id,qty,price,day\n3,0.25,+1.5,2026/01/06\n4,NaN,.5,2026-01-07\n5,1,1E2,\\N\n")
	s.write("3.json", `[{"id": 6, "qty": NaN, "year": 2025, "day": "2026-01-04"}]`+"\n")
	s.load()
	return s
}

func TestInferredTypesSuitDuckDBAndPandas_Long(t *testing.T) {
	t.Parallel()
	const script = `
import datetime, duckdb, glob, json, pandas as pd
files = glob.glob(sys.argv[1] + "/**/*.parquet", recursive=True)
db = duckdb.connect()
db.execute("create table t as select columns(lambda c: c not like '\\_%' escape '\\') from read_parquet(?)", [files])
row = db.execute("""select max(id), count(note), sum(qty), sum(qty * price), sum(price), max(make_date(year, 1, 1)), min(zip), count_if(paid),
    count_if(day > date '2026-01-05'), max(epoch_us("at")), max(seen) from t""").fetchone()
frame = pd.read_parquet(files, columns=[c[0] for c in db.execute("describe t").fetchall()])
print(json.dumps({
    "types": ", ".join(c[0] + " " + c[1] for c in db.execute("describe t").fetchall()),
    "duckdb": " ".join(map(str, row)),
    "numbers": " ".join(frame.select_dtypes("number").columns),
    "pandas": " ".join(map(str, [frame.id.max(), (frame.qty * 2).sum(), (frame.qty * frame.price).sum(),
        (frame.day.dropna() > datetime.date(2026, 1, 5)).sum(), (frame.seen >= "2026-01-06").sum()]))}))
`
	s := salesFiles(t)
	want := map[string]string{
		"types":   "id BIGINT, note VARCHAR, qty DOUBLE, price DOUBLE, year BIGINT, zip VARCHAR, paid BOOLEAN, day DATE, at TIMESTAMP WITH TIME ZONE, seen TIMESTAMP",
		"duckdb":  "9007199254740993 0 16.25 340.375 122.0 2026-01-01 01234 1 2 1767607200123456 2026-01-06 10:00:00",
		"numbers": "id qty price year",
		"pandas":  "9007199254740993 32.5 340.375 2 1",
	}
	var got map[string]string
	harness.Must(t, servers.PandasJSON(t.Context(), script, nil, &got, s.folder()))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}

	// A fraction in a later load does not fit the column, and is reported until the column is retyped.
	s.write("4.csv", "id,year\n7,2026.5\n")
	if out := s.twgd(3, "run", "--once", "--strict"); !strings.Contains(out, "year") || !strings.Contains(out, "misfit") {
		t.Errorf("the run does not name the misfit:\n%s", out)
	}
	s.twgd(3, "audit", "--values", "--strict")
	s.twgd(0, "columns", "retype", "--column", "year", "--type", "double")
	s.load()
	var sum float64
	harness.Must(t, servers.PythonJSON(t.Context(), `import duckdb
print(duckdb.execute("select sum(year) from read_parquet(?)", [sys.argv[1] + "/**/*.parquet"]).fetchone()[0])`, nil, &sum, s.folder()))
	if sum != 2026+2025+2026.5 {
		t.Errorf("after the retype, the sum is %v", sum)
	}
}

// sparkSums checks the table of salesFiles in the folder sys.argv[1].
const sparkSums = `
sales = spark.read.parquet(sys.argv[1], recursiveFileLookup=True)
got = tuple(sales.selectExpr("max(id)", "sum(qty)", "sum(qty * price)", "count_if(day > date '2026-01-05')", "count_if(seen >= date '2026-01-06')",
    "max(unix_micros(at))").first())
assert got == (9007199254740993, 16.25, 340.375, 2, 1, 1767607200123456), got
`

func TestExistingTablesDecideInferredTypes_Long(t *testing.T) {
	t.Parallel()
	dsn, l := suite.Database(t), newLakehouse(t, servers.IcebergOptions{})
	harness.Exec(t, dsn, `CREATE TABLE sales (_twg_record_id uuid PRIMARY KEY, __kafka_topic text, __kafka_partition integer, __kafka_offset bigint,
		__kafka_tombstone boolean, amount numeric(22,2), "at" text)`)
	const create = `
import pyarrow as pa
catalog().create_namespace_if_not_exists("sales")
catalog().create_table("sales.orders", pa.schema([("qty", pa.float64()), ("day", pa.string())]))
print(0)
`
	harness.Must(t, l.catalog.Python(t.Context(), create, nil, new(any)))
	s := newFileStream(t, fmt.Sprintf(`{name: db, postgres: {dsn: %q, table: sales, rows: typed, metadata: key}}`, dsn),
		fmt.Sprintf(`{name: ice, iceberg: {catalog: {uri: %q}, table: sales.orders}}`, l.gateway.URL))
	s.write("1.csv", "qty,day,Amount,at,n\n3,2026/01/05,12345678901234567.89,2026-01-05T11:00:00+01:00,1\n")
	s.load()
	var got []string
	harness.Must(t, l.catalog.Python(t.Context(), `
row = catalog().load_table("sales.orders").scan().to_arrow().to_pylist()[0]
print(json.dumps([repr(row[name]) for name in ("qty", "day", "Amount", "at", "n")]))`, nil, &got))
	if want := []string{"3.0", "'2026/01/05'", "Decimal('12345678901234567.89')", "'2026-01-05T11:00:00+01:00'", "1"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
