//go:build e2e

package e2e

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed version2.py
var version2Script string

const (
	identityColumns = "_twg_record_id __kafka_topic __kafka_partition __kafka_offset"
	allMetadata     = identityColumns + " __kafka_timestamp __kafka_timestamp_type __kafka_leader_epoch __kafka_producer_id __kafka_producer_epoch" +
		" __kafka_headers __kafka_key __kafka_tombstone"
)

// readTable is a destination as another program reads it.
type readTable struct {
	Columns []string
	Types   map[string]string
	Rows    []map[string]json.RawMessage
}

// values returns the sorted rows, each as the compact JSON of some columns.
func (r readTable) values(columns ...string) string {
	var rows []string
	for _, row := range r.Rows {
		var cells []json.RawMessage
		for _, c := range columns {
			cells = append(cells, row[c])
		}
		text, _ := json.Marshal(cells) // they have been parsed
		rows = append(rows, strings.Trim(string(text), "[]"))
	}
	slices.Sort(rows)
	return strings.Join(rows, " ")
}

// fileLoad is a stream that loads a folder with `run --once`. Its fields are parts of the configuration.
type fileLoad struct {
	*testing.T
	dir            string
	version        int
	source, stream string
	sinks          []string
	readers        map[string]func() readTable
}

func newFileLoad(t *testing.T, version int) *fileLoad {
	l := &fileLoad{T: t, dir: harness.Dir(t), version: version, readers: map[string]func() readTable{}}
	harness.Must(t, os.Mkdir(filepath.Join(l.dir, "in"), 0o700))
	return l
}

func (l *fileLoad) python(args ...string) func() readTable {
	return func() (r readTable) {
		harness.Must(l, servers.PythonJSON(l.Context(), version2Script, nil, &r, args...))
		return r
	}
}

func (l *fileLoad) toParquet(name, options string) {
	l.sinks = append(l.sinks, fmt.Sprintf("{name: %s, %s parquet: {to: 'file://%s/%[1]s', rows: typed}}", name, options, l.dir))
	l.readers[name] = l.python("pyarrow_files", filepath.Join(l.dir, name))
}

func (l *fileLoad) toPostgres(name, options string) (dsn string) {
	dsn = suite.Database(l)
	l.sinks = append(l.sinks, fmt.Sprintf("{name: %s, postgres: {dsn: %q, table: orders, rows: typed, %s}}", name, dsn, options))
	l.readers[name] = func() readTable {
		return readTable{Rows: harness.Query[map[string]json.RawMessage](l, dsn, "SELECT to_jsonb(o) FROM orders o"),
			Columns: harness.Query[string](l, dsn, "SELECT column_name::text FROM information_schema.columns WHERE table_name = 'orders' ORDER BY ordinal_position")}
	}
	return dsn
}

func (l *fileLoad) toIceberg(house *lakehouse, table string) {
	l.sinks = append(l.sinks, fmt.Sprintf("{name: ice, iceberg: {catalog: {uri: %q}, table: 'sales.%s_{topic}'}}", house.gateway.URL, table))
	for _, reader := range []string{"pyiceberg_table", "duckdb_table"} {
		l.readers[reader] = func() (r readTable) {
			harness.Must(l, house.catalog.Python(l.Context(), version2Script, nil, &r, reader, "sales."+table+"_orders"))
			return r
		}
	}
}

func (l *fileLoad) toArrow(kind string) {
	store, sink := arrowSinks[kind](l.T)
	options, err := json.Marshal(sink.Other[kind])
	harness.Must(l, err)
	l.sinks = append(l.sinks, fmt.Sprintf("{name: %s, %[1]s: %s}", kind, options))
	l.readers[kind] = l.python("arrow_streams", store.Dir)
}

// command returns a command with the current configuration.
func (l *fileLoad) command(args ...string) *exec.Cmd {
	file := filepath.Join(l.dir, "twgd.yaml")
	harness.Must(l, os.WriteFile(file, fmt.Appendf(nil, `version: %d
node: {id: n, data_dir: %s/node, http: "127.0.0.1:0"}
streams:
  - name: orders
    source: {files: {from: "file://%[2]s/in", %s}}
    raw: {to: "file://%[2]s/raw"}
    sinks: [%[4]s]
    %s
`, l.version, l.dir, l.source, strings.Join(l.sinks, ", "), l.stream), 0o600))
	return exec.CommandContext(l.Context(), suite.Program, append(args, "-c", file)...)
}

// forget erases records, for which a node must run.
func (l *fileLoad) forget(selection ...string) {
	l.Helper()
	node, forget := l.command("run"), l.command(append([]string{"forget", "--yes"}, selection...)...)
	harness.Must(l, node.Start())
	l.expectExit(0, forget)
	harness.Must(l, node.Process.Signal(os.Interrupt))
	harness.Must(l, node.Wait())
}

// twgd runs a command and returns its output.
func (l *fileLoad) twgd(wantCode int, args ...string) string {
	l.Helper()
	return l.expectExit(wantCode, l.command(args...))
}

func (l *fileLoad) expectExit(wantCode int, cmd *exec.Cmd) string {
	l.Helper()
	out, _ := cmd.CombinedOutput()
	if code := cmd.ProcessState.ExitCode(); code != wantCode {
		l.Fatalf("%q exits with code %d, want %d:\n%s", cmd.Args, code, wantCode, out)
	}
	return string(out)
}

func (l *fileLoad) load(name, content string) {
	l.Helper()
	harness.Must(l, os.WriteFile(filepath.Join(l.dir, "in", name), []byte(content), 0o600))
	l.twgd(0, "run", "--once")
}

// expect checks every destination. The order of the columns is compared without _extra, whose place depends on the sink.
func (l *fileLoad) expect(columns, rows string) {
	l.Helper()
	for name, read := range l.readers {
		r := read()
		if got := strings.Join(slices.DeleteFunc(r.Columns, func(c string) bool { return c == "_extra" }), " "); got != columns {
			l.Errorf("%s has the columns %s, want %s", name, got, columns)
		}
		if got := r.values("id", "name"); got != rows {
			l.Errorf("%s has the rows %s, want %s", name, got, rows)
		}
	}
}

const declaredPeople = "decode: {value: {format: json, columns: {id: bigint, name: text}}}"

// followsTheSource loads files into new destinations, changes the source and the version, and edits the rows.
func followsTheSource(l *fileLoad) {
	l.stream = declaredPeople
	l.load("a.csv", "id,name\n1,Ann\n2,Bo\n")
	l.expect("id name "+identityColumns, `1,"Ann" 2,"Bo"`)

	l.version = 1
	l.load("b.csv", "id,name\n3,Cy\n")
	l.twgd(0, "audit", "--values", "--strict")
	l.forget("--file", "a.csv")
	l.expect("id name "+identityColumns, `3,"Cy"`)

	l.version, l.source = 2, "key: id"
	l.load("c.csv", "id,name\n4,Di\n5,Ed\n")
	l.twgd(0, "audit", "--values", "--strict")
	l.forget("--key", "4")
	for _, sink := range l.sinks {
		l.twgd(0, "sink", "rebuild", "orders/"+strings.TrimSuffix(strings.Fields(sink)[1], ","))
	}
	l.twgd(0, "audit", "--values", "--strict")
	l.expect("id name "+identityColumns+" __kafka_key", `3,"Cy" 5,"Ed"`)
}

// keepsOldColumns adds version: 2 to a stream that has rows.
func keepsOldColumns(l *fileLoad) {
	l.stream = declaredPeople
	l.load("a.csv", "id,name\n1,Ann\n")
	l.version = 2
	l.load("b.csv", "id,name\n2,Bo\n")
	l.expect(allMetadata+" id name", `1,"Ann" 2,"Bo"`)
}

func TestVersion2WritesTheMetadataOfItsSource_Long(t *testing.T) {
	t.Parallel()
	l := newFileLoad(t, 2)
	l.toParquet("lake", "")
	dsn := l.toPostgres("db", "")
	followsTheSource(l)
	harness.Exec(t, dsn, "UPDATE orders SET __kafka_key = NULL")
	if out := l.twgd(3, "audit", "--values"); !strings.Contains(out, "__kafka_key") {
		t.Errorf("the audit does not report the missing key:\n%s", out)
	}
}

func TestVersion2KeepsTheColumnsOfExistingSinks_Long(t *testing.T) {
	t.Parallel()
	l := newFileLoad(t, 1)
	l.toParquet("lake", "")
	l.toPostgres("db", "")
	keepsOldColumns(l)
	l.twgd(0, "audit", "--values", "--strict")
}

func TestVersion2KeepsTheLatestRowOfEachKey_Long(t *testing.T) {
	t.Parallel()
	l := newFileLoad(t, 2)
	l.source, l.stream = "key: id", declaredPeople
	l.toPostgres("by-bytes", "keep: latest")
	l.toPostgres("by-field", "keep: latest, key: [id], key_from: value, deletes: ignore")
	l.load("a.csv", "id,name\n1,Ann\n2,Bo\n")
	l.load("b.csv", "id,name\n1,Cy\n")
	l.twgd(0, "audit", "--values", "--strict")
	l.expect("id name "+identityColumns+" __kafka_key _twg_version _twg_unchanged", `1,"Cy" 2,"Bo"`)
}

func TestVersion2InALakeByDay_Long(t *testing.T) {
	t.Parallel()
	l := newFileLoad(t, 2)
	l.toParquet("lake", "")
	l.sinks[0] = strings.Replace(l.sinks[0], "rows: typed", "rows: typed, partition_by: day", 1)
	followsTheSource(l)
}

func TestVersion2InIceberg_Long(t *testing.T) {
	t.Parallel()
	house := newLakehouse(t, servers.IcebergOptions{})
	fresh, old := newFileLoad(t, 2), newFileLoad(t, 1)
	fresh.toIceberg(house, "fresh")
	followsTheSource(fresh)
	old.toIceberg(house, "old")
	keepsOldColumns(old)
	old.twgd(0, "audit", "--values", "--strict")
}

func TestVersion2InArrowSinks_Long(t *testing.T) {
	t.Parallel()
	fresh, old := newFileLoad(t, 2), newFileLoad(t, 1)
	for kind := range arrowSinks {
		fresh.toArrow(kind)
		old.toArrow(kind)
	}
	keepsOldColumns(old)
	fresh.stream = declaredPeople
	fresh.load("a.csv", "id,name\n1,Ann\n")
	fresh.load("b.csv", "id,name\n2,Bo\n")
	fresh.version = 1
	fresh.load("c.csv", "id,name\n3,Cy\n")
	fresh.expect("id name "+identityColumns, `1,"Ann" 2,"Bo" 3,"Cy"`)
}
