//go:build e2e

package mysql

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// table has the content of a table as a reader sees it. A nil value is null.
type table struct {
	Columns []column
	Rows    [][]*string
}

type column struct {
	Name, Type string
	key        bool
	required   bool
}

// family returns the name of a MySQL type without its parameters.
func (c column) family() string {
	if c.Type == "tinyint(1)" {
		return "boolean"
	}
	return regexp.MustCompile(`\(.*\)`).ReplaceAllString(c.Type, "")
}

func (t table) keyless() bool {
	return !slices.ContainsFunc(t.Columns, func(c column) bool { return c.key })
}

// describe returns the tables of a MySQL database, without their rows.
func describe(t *testing.T, database string) map[string]table {
	t.Helper()
	tables := map[string]table{}
	for _, row := range query(t, `SELECT table_name, column_name, column_type, column_key, is_nullable FROM information_schema.columns
		WHERE table_schema = '%s' ORDER BY table_name, ordinal_position`, database) {
		f := strings.Split(row, "\t")
		tables[f[0]] = table{Columns: append(tables[f[0]].Columns, column{Name: f[1], Type: f[2], key: f[3] == "PRI", required: f[4] == "NO"})}
	}
	return tables
}

// dump returns the tables of a MySQL database, with values in the notation of readerPrelude.
func dump(t *testing.T, database string) map[string]table {
	t.Helper()
	tables := describe(t, database)
	for name, content := range tables {
		var values []string
		for _, c := range content.Columns {
			value := "`" + c.Name + "`"
			switch c.family() {
			case "datetime", "timestamp":
				value = "DATE_FORMAT(" + value + ", '%Y-%m-%dT%H:%i:%s.%f')"
			case "time":
				value = "IF(" + value + " < '00:00:00', -1, 1) * ((HOUR(" + value + ") * 3600 + MINUTE(" + value + ") * 60 + SECOND(" + value + ")) * 1000000 + MICROSECOND(" + value + "))"
			case "varbinary", "blob":
				value = "HEX(" + value + ")"
			case "float":
				value = "CAST(" + value + " AS DOUBLE)"
			}
			values = append(values, "CAST("+value+" AS CHAR)")
		}
		for _, line := range query(t, "SELECT JSON_ARRAY(%s) FROM %s.%s", strings.Join(values, ", "), database, name) {
			var row []*string
			harness.Must(t, json.Unmarshal([]byte(line), &row))
			content.Rows = append(content.Rows, row)
		}
		tables[name] = content
	}
	return tables
}

// readerPrelude defines table(), which writes times in UTC, durations in microseconds, and bytes in hexadecimal.
const readerPrelude = `
import datetime, json, os
def text(v):
    if v is None or isinstance(v, str): return v
    if isinstance(v, bool): return str(int(v))
    if isinstance(v, bytes): return v.hex().upper()
    if isinstance(v, (dict, list)): return json.dumps(v, default=str)
    if isinstance(v, datetime.timedelta): return str(v // datetime.timedelta(microseconds=1))
    if isinstance(v, datetime.datetime):
        return (v.astimezone(datetime.timezone.utc).replace(tzinfo=None) if v.tzinfo else v).isoformat(timespec="microseconds")
    return str(v)
def table(columns, rows):
    return {"columns": [{"name": n, "type": str(t)} for n, t in columns], "rows": [[text(v) for v in row] for row in rows]}
tables = {}
`

var readers = map[sink]string{
	postgres: `
import psycopg
db = psycopg.connect(sys.argv[1], options="-c TimeZone=UTC")
for name, in db.execute("select tablename from pg_tables where schemaname = 'public' and tablename !~ '^_twg'").fetchall():
    columns = db.execute("""select attname, format_type(atttypid, atttypmod) from pg_attribute
        where attrelid = quote_ident(%s)::regclass and attnum > 0 and not attisdropped order by attnum""", [name]).fetchall()
    tables[name] = table(columns, db.execute(f'select * from "{name}"'))
`,
	iceberg: `
lake = catalog()
for name in lake.list_tables(sys.argv[1]):
    if not name[-1].endswith("__deleted"):
        t = lake.load_table(name)
        tables[name[-1]] = table([(f.name, f.field_type) for f in t.schema().fields], [r.values() for r in t.scan().to_arrow().to_pylist()])
`,
	delta: `
db = duck()
for name in os.listdir(sys.argv[1]):
    t = db.sql(f"select * from delta_scan('{sys.argv[1]}/{name}')")
    tables[name] = table(zip(t.columns, t.types), [r.values() for r in t.to_arrow_table().to_pylist()])
`,
}

// read returns the replica's tables, as psycopg, pyiceberg or DuckDB reads them.
func (r *replica) read(t *testing.T) (tables map[string]table) {
	t.Helper()
	script := readerPrelude + readers[r.sink] + "print(json.dumps(tables))"
	switch r.sink {
	case postgres:
		harness.Must(t, servers.PythonJSON(t.Context(), script, nil, &tables, r.dsn))
	case iceberg:
		harness.Must(t, r.catalog.Python(t.Context(), script, nil, &tables, r.name))
	case delta:
		harness.Must(t, servers.DeltaReaders(t.Context(), script, nil, &tables, filepath.Join(r.dir, "lake")))
	}
	return tables
}

// sinkTypes has a pattern for the types that may hold a MySQL type, in the order of sinks. The scale of a decimal is
// compared separately. Debezium describes a BOOLEAN as an integer in snapshots, and as a boolean otherwise.
var sinkTypes = map[string][3]string{
	"boolean":         {"boolean|bigint", "boolean|int|long", "BOOLEAN|BIGINT"},
	"tinyint":         {"bigint", "int|long", "BIGINT"},
	"int":             {"bigint", "int|long", "BIGINT"},
	"year":            {"bigint", "int|long", "BIGINT"},
	"int unsigned":    {"bigint", "long", "BIGINT"},
	"bigint":          {"bigint", "long", "BIGINT"},
	"bigint unsigned": {`numeric.*`, `decimal\((2\d|3\d), 0\)`, `DECIMAL\((2\d|3\d),0\)`},
	"decimal":         {`numeric.*`, `decimal.*`, `DECIMAL.*`},
	"float":           {"real|double precision", "float|double", "FLOAT|DOUBLE"},
	"double":          {"double precision", "double", "DOUBLE"},
	"varchar":         {"text", "string", "VARCHAR"},
	"text":            {"text", "string", "VARCHAR"},
	"enum":            {"text", "string", "VARCHAR"},
	"set":             {"text", "string", "VARCHAR"},
	"json":            {"jsonb", "string", "VARCHAR"},
	"varbinary":       {"bytea", "binary", "BLOB"},
	"blob":            {"bytea", "binary", "BLOB"},
	"date":            {"date", "date", "DATE"},
	"time":            {"interval", "long", "BIGINT"},
	"datetime":        {"timestamp without time zone", "timestamp", "TIMESTAMP"},
	"timestamp":       {"timestamp with time zone", "timestamptz", "TIMESTAMP WITH TIME ZONE"},
}

var decimalParameters = regexp.MustCompile(`\((\d+), ?(\d+)\)`)

// digits returns how many digits a decimal type has before and after the point, if it limits them.
func digits(typ string) (before, after int, limited bool) {
	m := decimalParameters.FindStringSubmatch(typ)
	if m == nil {
		return 0, 0, false
	}
	precision, _ := strconv.Atoi(m[1])
	scale, _ := strconv.Atoi(m[2])
	return precision - scale, scale, true
}

// holds reports whether a type of the sink is right for a MySQL column.
func (s sink) holds(typ string, source column) bool {
	wantBefore, wantAfter, _ := digits(source.Type)
	if before, after, limited := digits(typ); limited && (before < wantBefore || after < wantAfter) {
		return false
	}
	return regexp.MustCompile("^(" + sinkTypes[source.family()][slices.Index(sinks, s)] + ")$").MatchString(typ)
}

// canonical returns the one notation of a value of a MySQL column.
func canonical(c column, value *string) string {
	if value == nil {
		return "NULL"
	}
	switch c.family() {
	case "decimal":
		if n, ok := new(big.Rat).SetString(*value); ok {
			return n.RatString()
		}
	case "float", "double":
		if f, err := strconv.ParseFloat(*value, 64); err == nil {
			return strconv.FormatFloat(f, 'g', -1, 64)
		}
	case "json":
		var members map[string]json.RawMessage
		if json.Unmarshal([]byte(*value), &members) == nil {
			sorted, _ := json.Marshal(members) // valid JSON can be written again
			return string(sorted)
		}
	}
	return strconv.Quote(*value)
}

// lines returns the sorted rows of a table, with the given columns, whose positions in the table are in at.
func (t table) lines(columns []column, at []int) (lines []string) {
	for _, row := range t.Rows {
		var line strings.Builder
		for i, c := range columns {
			fmt.Fprintf(&line, " %s=%s", c.Name, canonical(c, row[at[i]]))
		}
		lines = append(lines, line.String())
	}
	slices.Sort(lines)
	return lines
}

// formerPrefix begins the names of the columns that a test drops or renames in MySQL. Replicas may keep those.
const formerPrefix = "former_"

// differences compares the replica's tables with those of MySQL.
func (r *replica) differences(t *testing.T, source map[string]table) (found []string) {
	t.Helper()
	tables := r.read(t)
	for _, name := range slices.Sorted(maps.Keys(source)) {
		want := source[name]
		if want.keyless() {
			name += "_changes"
		}
		for _, difference := range r.sink.differences(tables[name], want) {
			found = append(found, "table "+name+": "+difference)
		}
		delete(tables, name)
	}
	for name := range tables {
		found = append(found, "MySQL has no table "+name)
	}
	return found
}

func (s sink) differences(got, want table) (found []string) {
	var gotAt, wantAt []int
	for i, c := range want.Columns {
		at := slices.IndexFunc(got.Columns, func(g column) bool { return strings.EqualFold(g.Name, c.Name) }) // as MySQL compares names
		if at < 0 {
			return append(found, fmt.Sprintf("column %s is not in %v", c.Name, got.Columns))
		}
		if !s.holds(got.Columns[at].Type, c) {
			found = append(found, fmt.Sprintf("column %s is %s, and %s in MySQL", c.Name, got.Columns[at].Type, c.Type))
		}
		gotAt, wantAt = append(gotAt, at), append(wantAt, i)
	}
	for i, c := range got.Columns {
		switch {
		case c.Name == "_extra":
			if row := slices.IndexFunc(got.Rows, func(row []*string) bool { return row[i] != nil }); row >= 0 {
				found = append(found, "a row has _extra: "+*got.Rows[row][i])
			}
		case !slices.Contains(gotAt, i) && !strings.HasPrefix(c.Name, "_") && !strings.HasPrefix(c.Name, formerPrefix):
			found = append(found, "MySQL has no column "+c.Name)
		}
	}
	gotLines, wantLines := got.lines(want.Columns, gotAt), want.lines(want.Columns, wantAt)
	if want.keyless() { // a second snapshot appends its rows again
		gotLines = slices.Compact(gotLines)
	}
	if !slices.Equal(gotLines, wantLines) {
		found = append(found, fmt.Sprintf("%d rows, and %d in MySQL\nonly here:\n%s\nonly in MySQL:\n%s",
			len(gotLines), len(wantLines), someBut(gotLines, wantLines), someBut(wantLines, gotLines)))
	}
	return found
}

// someBut returns the first lines that are not among others.
func someBut(lines, others []string) string {
	lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
	return strings.Join(lines[:min(len(lines), 3)], "\n")
}

// equals fails the test unless the replica has exactly the tables, types and values of source.
func (r *replica) equals(t *testing.T, source map[string]table) {
	t.Helper()
	for _, difference := range r.differences(t, source) {
		t.Error(difference)
	}
}
