//go:build e2e

package e2e

import (
	"bytes"
	_ "embed"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed delta_clients.py
var deltaClients string

// deltaTable is the location of a table.
type deltaTable struct {
	t  *testing.T
	to string
}

func newDeltaTable(t *testing.T) deltaTable {
	return deltaTable{t, "file://" + harness.Dir(t) + "/orders"}
}

func (d deltaTable) dir() string { return strings.TrimPrefix(d.to, "file://") }

// sink returns a sink that commits often. options are added to its configuration.
func (d deltaTable) sink(options map[string]any) []harness.Sink {
	config := map[string]any{"to": d.to, "roll": map[string]any{"age": "1s"}}
	maps.Copy(config, options)
	return []harness.Sink{{Name: "lake", Deadline: "10m", Other: map[string]any{"delta": config}}}
}

// call runs a function of delta_clients.py and decodes its result into out, which may be nil.
func (d deltaTable) call(out any, function string, args ...string) {
	d.t.Helper()
	if out == nil {
		out = new(any)
	}
	script := deltaClients + "\nprint(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])))"
	if err := servers.DeltaReaders(d.t.Context(), script, nil, out, append([]string{function, d.to}, args...)...); err != nil {
		d.t.Fatalf("%s %q: %v", function, args, err)
	}
}

// answers checks the rows that deltalake and DuckDB return for each query on the table t.
func (d deltaTable) answers(want map[string][]string) {
	d.t.Helper()
	var got map[string][][]string
	queries := slices.Sorted(maps.Keys(want))
	d.call(&got, "lines", queries...)
	for _, reader := range []string{"deltalake", "duckdb"} {
		for i, query := range queries {
			if !slices.Equal(got[reader][i], want[query]) {
				d.t.Errorf("%s: %s\n got %q\nwant %q", reader, query, got[reader][i], want[query])
			}
		}
	}
}

// lacks checks that no file has a text. The sink must not compress.
func (d deltaTable) lacks(text string) {
	d.t.Helper()
	harness.Must(d.t, filepath.WalkDir(d.dir(), func(path string, e fs.DirEntry, err error) error {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) || strings.Contains(path, text) {
			d.t.Errorf("%s has %q", path, text)
		}
		return err
	}))
}

// sendOrders produces the JSON objects with these ids to all partitions, and waits for the sinks.
func (b *bed) sendOrders(from, to int, more string) {
	b.Helper()
	var records []harness.Record
	for i := from; i < to; i++ {
		records = append(records, harness.Record{Partition: int32(i) % b.topic.Partitions, Key: fmt.Append(nil, "person-", i),
			Value: fmt.Appendf(nil, `{"id":%d,"name":"name-%d.","region":"%s"%s}`, i, i, []string{"eu/west", "us east"}[i/2%2], more)})
	}
	b.Send(records...)
	b.committed()
}

func layOrders(t *testing.T, d deltaTable, options map[string]any) *bed {
	return lay(t, 2, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "others": "infer", "columns": map[string]string{"id": "bigint", "region": "text"}}}
		s.Sinks = d.sink(options)
	})
}

func TestDelta(t *testing.T) {
	t.Parallel()
	d := newDeltaTable(t)
	b := layOrders(t, d, map[string]any{"partition_by": []string{"day"}})
	b.node.Start()
	b.sendOrders(0, 4, "")
	b.exits(0, "4 rows compared with raw, 0 differences", "audit", "--values")
	b.stop()
	var got []string
	const script = `import deltalake, json
rows = deltalake.QueryBuilder().register("t", deltalake.DeltaTable(sys.argv[1])).execute("select name from t order by name").read_all()
print(json.dumps(rows["name"].to_pylist()))`
	harness.Must(t, servers.DeltaPython(t.Context(), script, nil, &got, d.dir()))
	if !slices.Equal(got, []string{"name-0.", "name-1.", "name-2.", "name-3."}) {
		t.Errorf("deltalake reads %q", got)
	}
}

func TestDeltaWithAnotherWriter_Long(t *testing.T) {
	t.Parallel()
	d := newDeltaTable(t)
	b := layOrders(t, d, map[string]any{"partition_by": []string{"day", "region"}, "compression": "none"})
	b.node.Start()
	b.sendOrders(0, 8, "")
	var first int
	d.call(&first, "version")
	b.sendOrders(8, 12, `,"gift":true`)

	d.call(nil, "restore", fmt.Sprint(first))
	b.sendOrders(12, 16, "")
	b.exits(0, "16 rows compared with raw, 0 differences", "audit", "--values")

	d.call(nil, "optimize")
	d.call(nil, "delete", "id in (3, 4)")
	b.exits(3, "14 rows compared with raw", "audit", "--values")
	b.exits(0, "", "recover", "--sink", "lake", "--from", "0", "--to", "8")
	b.exits(0, "16 rows compared with raw, 0 differences", "audit", "--values")

	b.exits(0, "", "forget", "--key", "person-9", "--key", "person-10", "--yes")
	d.lacks("name-9.")
	d.lacks("name-10.")
	b.exits(0, "", "sink", "rebuild", "s/lake")
	b.sendOrders(16, 17, "")
	b.auditsClean()
	b.stop()
	d.answers(map[string][]string{
		"select id, name, region, gift from t where id between 7 and 12 order by id": {"7 name-7. us east None", "8 name-8. eu/west True", "11 name-11. us east True", "12 name-12. eu/west None"},
		"select count(*), count(distinct id) from t where _twg_day > '2020-01-01'":   {"15 15"},
		"select id from t where region = 'us east' and name > 'name-5' order by id":  {"6", "7"},
	})

	d.call(nil, "constrain")
	b.exits(1, `constraint "positive" (table feature checkConstraints)`, "validate", "--connect")
}

func TestDeltaUsersTable_Long(t *testing.T) {
	t.Parallel()
	d := newDeltaTable(t)
	d.call(nil, "create")
	b := layOrders(t, d, nil)
	b.node.Start()
	b.sendOrders(127, 129, "")
	b.exits(0, "2 rows compared with raw, 0 differences", "audit", "--values")
	b.stop()
	d.answers(map[string][]string{`select "ID", "Name", "Region", _extra from t order by "Name"`: {"-1 by deltalake asia None", "127 name-127. us east None", `None name-128. eu/west {"id":128}`}})
}

func TestDeltaWithConstraintsAndGeneratedColumns_Long(t *testing.T) {
	t.Parallel()
	d := newDeltaTable(t)
	d.call(nil, "create_with_rules")
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "ts": "timestamp", "name": "text"}}}
		s.Sinks = d.sink(map[string]any{"compression": "none"})
	})
	b.node.Start()
	b.sendValues(`{"id":1,"ts":"2026-03-01T00:30:00+01:00"}`, `{"id":2,"ts":"1969-12-31T23:59:59.999999Z","day":"1969-12-31"}`, `{"id":3}`,
		`{"id":4,"ts":"2026-02-28T12:00:00Z","name":"Zebulon"}`, `{"id":5,"ts":"2026-01-01T00:00:00Z","day":"2026-01-02"}`, `{"id":13}`, `{"id":0}`, `{"name":"no id"}`)
	b.committed()
	var written int
	if d.call(&written, "rows_written"); written != 4 {
		t.Errorf("the history has %d rows", written)
	}
	b.exits(0, "4 rows compared with raw, 0 differences", "audit", "--values")
	b.exits(0, "", "forget", "--where", "id=4", "--yes")
	d.lacks("Zebulon")
	b.exits(0, "", "sink", "rebuild", "s/lake")
	b.exits(0, "3 rows compared with raw, 0 differences", "audit", "--values")
	b.stop()
	d.answers(map[string][]string{
		`select id, "day", state from t order by id`:             {"1 2026-02-28 new", "2 1969-12-31 new", "3 None new"},
		`select id from t where "day" < '1970-01-01' and id > 1`: {"2"},
	})
	var types []string
	if d.call(&types, "checkpoint_types"); !slices.Equal(types, []string{"date32[day]", "int64", "timestamp[us, tz=UTC]"}) {
		t.Errorf("the checkpoint has the types %q", types)
	}
	d.call(nil, "recheck")
}

func TestDeltaTypes_Long(t *testing.T) {
	t.Parallel()
	d := newDeltaTable(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "ok": "boolean", "x": "double", "price": "decimal(12,2)",
			"raw": "bytes", "u": "uuid", "day": "date", "at": "timestamp", "wall": "timestamp_ntz", "tags": "list<text>", "unit price": "struct<n: bigint>"}}}
		s.Sinks = d.sink(map[string]any{"partition_by": []string{"ok", "price", "at", "`day`"}, "metadata": "key"})
	})
	b.node.Start()
	b.sendValues(`{"id":1,"ok":true,"x":-0.5,"price":"-0.05","raw":"AP8=","u":"00112233-4455-6677-8899-aabbccddeeff","day":"1969-12-31",`+
		`"at":"2026-01-02T03:04:05.000006Z","wall":"2026-01-02T03:04:05.000007","tags":["a",null],"unit price":{"n":9007199254740993}}`, `{"id":2}`)
	b.committed()
	b.auditsClean()
	b.stop()
	var types []string
	if d.call(&types, "types"); !slices.Equal(slices.Sorted(slices.Values(types)), []string{"at timestamp[us, tz=UTC]", "day date32[day]", "id int64", "ok bool",
		"price decimal128(38, 2)", "raw binary", "tags list<element: string>", "u string", "unit_price struct<n: int64>", "wall timestamp[us]", "x double"}) {
		t.Errorf("the types are %q", types)
	}
	d.answers(map[string][]string{
		`select id, ok, x, price, raw, u, "day", "at", wall, tags, unit_price from t order by id`: {`1 True -0.5 -0.05 b'\x00\xff' 00112233-4455-6677-8899-aabbccddeeff 1969-12-31 ` +
			`2026-01-02 03:04:05.000006+00:00 2026-01-02 03:04:05.000007 ['a', None] 9007199254740993`, "2" + strings.Repeat(" None", 10)},
		"select id from t where wall > '2026-01-02 03:04:05.000006' and x < 0 and price < 0 and u > '00' and unit_price.n = 9007199254740993": {"1"},
	})
}

// deltaOfExtremes writes values that are hard to bound, with one file for each value of the column part. It returns
// the ids of the rows that each of some predicates selects.
func deltaOfExtremes(t *testing.T) (deltaTable, map[string]string) {
	d := newDeltaTable(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "part": "text", "ok": "boolean", "s": "text",
			"x": "double", "n": "bigint", "price": "decimal(38,18)", "ts": "timestamp", "wall": "timestamp_ntz", "d": "date"}}}
		s.Sinks = d.sink(map[string]any{"partition_by": []string{"part"}, "metadata": "key"})
	})
	long, cut := strings.Repeat("語", 100), strings.Repeat("é", 32)+"z"
	b.sendValues(`{"id":1,"part":"a=b/c%20d","ok":true,"s":"","x":0.1,"n":9007199254740993,"price":"1.000000000000000001","ts":"2026-01-02T03:04:05.999999Z"}`,
		`{"id":2,"part":" :*?é","ok":false,"s":"`+long+`","x":"Infinity","n":-9223372036854775808,"price":"-99999999999999999999.999999999999999999","d":"9999-12-31"}`,
		`{"id":3,"part":" :*?é","s":"a","x":-0.0,"wall":"1969-12-31T23:59:59.000001"}`,
		`{"id":4,"part":"nan","x":"NaN","s":"`+cut+`"}`, `{"id":5,"part":"nan","x":2}`, `{"id":6,"s":"`+cut+`","x":1e308}`)
	b.node.Start()
	b.committed()
	b.auditsClean()
	b.stop()
	return d, map[string]string{"ok": "1", "not ok": "2", "ok is null": "3 4 5 6", "s = ''": "1", "s = '" + long + "'": "2", "s = '" + cut + "'": "4 6", "s = 'a'": "3",
		"x = 0.1": "1", "x > 5": "2 4 6", "x = 2": "5", "n > 9007199254740992": "1", "n < 0": "2", "price > 1": "1", "price < 0": "2", "d > '9999-12-30'": "2",
		"ts > '2026-01-02T03:04:05.999998Z'": "1", "wall > '1969-12-31 23:59:59'": "3", "part = 'a=b/c%20d'": "1", "part = ' :*?é'": "2 3", "part is null": "6"}
}

func TestDeltaStatisticsSkipNoRow_Long(t *testing.T) {
	t.Parallel()
	d, filters := deltaOfExtremes(t)
	want := map[string][]string{"select min(s) = '', length(max(s)), count(ok) from t": {"True 100 2"}}
	for predicate, ids := range filters {
		want["select id from t where "+predicate+" order by id"] = strings.Fields(ids)
	}
	d.answers(want)
	var skipped []string
	if d.call(&skipped, "skipped_by_pyarrow"); len(skipped) > 0 {
		t.Errorf("the default reader of deltalake misses rows for %q", skipped)
	}
}

func TestDeltaOfADerivedTable_Long(t *testing.T) {
	t.Parallel()
	d := newDeltaTable(t)
	b := lay(t, 2, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "name": "text", "tags": "list<text>"}}}
		s.Tables = []harness.Table{{Name: "tags", SQL: "select id, name, tag from s, unnest(tags) as tag where id > 0"}}
		s.Sinks = d.sink(map[string]any{"compression": "none"})
		s.Sinks[0].From = "tags"
	})
	b.node.Start()
	b.sendOrders(0, 4, `,"tags":["a","b"]`)
	b.exits(0, "", "forget", "--key", "person-2", "--yes")
	d.lacks("name-2.")
	d.call(nil, "delete", "id = 3")
	b.exits(3, "", "audit", "--values")
	b.exits(0, "", "recover", "--sink", "lake", "--from", "0", "--to", "2")
	b.auditsClean()
	b.exits(0, "", "sink", "rebuild", "s/lake")
	b.auditsClean()
	b.stop()
	d.answers(map[string][]string{"select id, name, tag from t order by id, tag": {"1 name-1. a", "1 name-1. b", "3 name-3. a", "3 name-3. b"}})
}

func TestDeltaKeepsLatest_Long(t *testing.T) {
	t.Parallel()
	d := newDeltaTable(t)
	b := layOrders(t, d, map[string]any{"keep": "latest", "partition_by": []string{"region"}, "compression": "none"})
	b.node.Start()
	b.sendOrders(0, 40, "")
	b.Send(harness.Record{Partition: 1, Key: []byte("person-1")}, harness.Record{Key: []byte("person-2"), Value: []byte(`{"id":2,"name":"moved","region":"asia"}`)})
	b.sendOrders(3, 5, `,"gift":true`)
	want := map[string][]string{
		"select id, name, region, gift from t where id < 6 order by id": {"0 name-0. eu/west None", "2 moved asia None", "3 name-3. us east True", "4 name-4. eu/west True", "5 name-5. eu/west None"},
		"select count(*) from t": {"39"},
	}
	d.answers(want)
	b.auditsClean()
	b.exits(0, "", "forget", "--key", "person-30", "--yes")
	d.lacks("name-30.")
	b.exits(0, "", "recover", "--sink", "lake", "--from", "0", "--to", "10")
	b.sendOrders(6, 8, "")
	d.call(nil, "vacuum")
	b.auditsClean()
	b.exits(0, "", "sink", "rebuild", "s/lake")
	b.auditsClean()
	b.stop()
	want["select count(*) from t"] = []string{"38"}
	d.answers(want)
}

func TestDeltaOnGCSAndAzure_Long(t *testing.T) {
	t.Parallel()
	for name, value := range servers.AzuriteEnv() { // parallel tests cannot call t.Setenv
		harness.Must(t, os.Setenv(name, value))
	}
	for name, start := range map[string]func() (*servers.Emulator, error){
		"GCS":       func() (*servers.Emulator, error) { return servers.GCS(t.Context()) },
		"Azure":     func() (*servers.Emulator, error) { return servers.Azurite(t.Context()) },
		"Data Lake": func() (*servers.Emulator, error) { return servers.DataLake(), nil },
	} {
		t.Run(name, func(t *testing.T) {
			server, err := start()
			harness.Must(t, err)
			t.Cleanup(func() { server.Close() })
			bucket, err := server.NewBucket(t.Context())
			harness.Must(t, err)
			c := cloudBucket{t, server, bucket}
			b := layOrders(t, deltaTable{t, c.url("lake/{topic}")}, nil)
			b.node.Start()
			b.sendOrders(0, 3, "")
			b.exits(0, "", "forget", "--key", "person-1", "--yes")
			b.node.Kill()
			b.node.Start()
			b.sendOrders(3, 5, "")
			b.auditsClean()
			b.stop()
			deltaTable{t, "file://" + c.download() + "/lake/" + b.topic.Name}.answers(map[string][]string{"select id from t order by id": {"0", "2", "3", "4"}})
		})
	}
}
