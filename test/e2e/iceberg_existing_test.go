//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// existingTables has the functions with which pyiceberg creates and reads tables.
const existingTables = `
from pyiceberg.schema import Schema
from pyiceberg.types import *

def F(name, type, required=False):
    return NestedField(next(ids), name, type, required)

def List(element, required=False):
    return ListType(next(ids), element, required)

def Map(key, value):
    return MapType(next(ids), key, next(ids), value, False)

def create(name, columns):
    fields = eval("[" + columns + "]")
    catalog().create_namespace_if_not_exists("sales")
    catalog().create_table("sales." + name, Schema(*fields, identifier_field_ids=[f.field_id for f in fields[:1] if f.required]))
    return []

def own(name):
    return name.startswith(("__kafka", "_twg", "_key", "_unchanged"))

def describe(name):
    return [str(f) for f in catalog().load_table("sales." + name).schema().fields if not f.name.startswith("_")]

def rows(name):
    rows = sorted(catalog().load_table("sales." + name).scan().to_arrow().to_pylist(), key=lambda r: r.get("__kafka_offset"))
    return [" ".join(f"{k}={v}" for k, v in r.items() if v is not None and not own(k)) for r in rows]

ids = iter(range(1, 1000))
print(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])))
`

func (l *lakehouse) existing(args ...string) (lines []string) {
	l.t.Helper()
	harness.Must(l.t, l.catalog.Python(l.t.Context(), existingTables, nil, &lines, args...))
	return lines
}

// reads compares what pyiceberg reads from a table, in the order of the offsets.
func (l *lakehouse) reads(table string, want ...string) {
	l.t.Helper()
	if got := l.existing("rows", table); !slices.Equal(got, want) {
		l.t.Errorf("pyiceberg reads from %s:\n%s\nwant:\n%s", table, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// layExisting returns a bed whose sink has a table that pyiceberg has created.
func (l *lakehouse) layExisting(t *testing.T, table, columns string, decode map[string]any) (*lakehouse, *bed) {
	l = &lakehouse{t: t, catalog: l.catalog, gateway: l.gateway}
	l.existing("create", table, columns)
	return l, lay(t, 1, func(s *harness.Stream) { s.Decode, s.Sinks = decode, l.sink(map[string]any{"table": "sales." + table}) })
}

const (
	everyType = `F("id", LongType(), True), F("ok", BooleanType()), F("n", IntegerType()), F("f", FloatType()), F("d", DoubleType()),
		F("price", DecimalType(9, 2)), F("name", StringType()), F("day", DateType()), F("t", TimeType()), F("local", TimestampType()),
		F("at", TimestamptzType()), F("u", UUIDType()), F("fix", FixedType(3)), F("bin", BinaryType()),
		F("address", StructType(F("zip", IntegerType(), True), F("geo", StructType(F("lat", DoubleType()))), F("since", TimestampType()))),
		F("tags", List(StringType(), True)), F("counts", Map(IntegerType(), List(DecimalType(5, 1))))`
	everyValue = `{"id":9007199254740993,"ok":true,"n":-5,"f":0.5,"d":2,"price":19.99,"name":7,"day":"2024-02-29","t":"01:02:03.000004",
		"local":"2024-01-01T02:00:00+02:00","at":"2024-01-01T02:00:00+02:00","u":"70000000-0000-0000-0000-000000000001","fix":"AAH/","bin":"aGk=",
		"address":{"ZIP":75001,"geo":{"lat":48.5},"since":"2020-01-01T00:00:00Z"},"tags":["a",1],"counts":{"1":[1.5,null],"2":null}}`
	everyRow = `id=9007199254740993 ok=True n=-5 f=0.5 d=2.0 price=19.99 name=7 day=2024-02-29 t=01:02:03.000004 local=2024-01-01 00:00:00 ` +
		`at=2024-01-01 00:00:00+00:00 u=70000000-0000-0000-0000-000000000001 fix=b'\x00\x01\xff' bin=b'hi' ` +
		`address={'zip': 75001, 'geo': {'lat': 48.5}, 'since': datetime.datetime(2020, 1, 1, 0, 0)} tags=['a', '1'] counts=[(1, [Decimal('1.5'), None]), (2, None)]`
)

func TestIcebergExistingTables_Long(t *testing.T) {
	t.Parallel()
	l := newLakehouse(t, servers.IcebergOptions{})
	for name, value := range map[string]map[string]any{
		"undeclared": {"format": "json"},
		"inferred":   {"format": "json", "others": "infer"},
		"asked":      {"format": "json", "others": "infer", "infer_from_tables": true, "infer_numbers": "double", "infer_times": "timestamp"},
	} {
		t.Run(name, func(t *testing.T) { testEveryType(t, l, name, value) })
	}
	t.Run("Avro", func(t *testing.T) { testAvroConversions(t, l) })
	t.Run("Text", func(t *testing.T) { testTextFormats(t, l) })
	t.Run("Debezium", func(t *testing.T) { testDeletesFillIdentifiers(t, l) })
	t.Run("Mismatches", func(t *testing.T) { testValidateFindsMismatches(t, l) })
	t.Run("Files", func(t *testing.T) { testValidateSamplesFiles(t, l) })
	t.Run("FromConnect", func(t *testing.T) { testConvertedConnector(t, l) })
}

func testEveryType(t *testing.T, l *lakehouse, table string, value map[string]any) {
	l, b := l.layExisting(t, table, everyType, map[string]any{"value": value})
	types := l.existing("describe", table)
	b.sendValues(everyValue, `{"id":2,"n":3000000000}`, `{"id":3,"price":1.005}`, `{"id":4,"address":{"zip":1,"floor":2}}`, `{"id":5,"tags":[null]}`, `{"name":"no id"}`)
	b.exits(0, "", "validate", "--connect")
	b.exits(0, "5 rows written, 1 record rejected, 4 misfits", "run", "--once")
	want := []string{everyRow, `id=2 _extra={"n":3000000000}`, `id=3 _extra={"price":1.005}`,
		`id=4 address={'zip': 1, 'geo': None, 'since': None} _extra={"address":{"zip":1,"floor":2}}`, `id=5 _extra={"tags":[null]}`}
	l.reads(table, want...)
	if table == "inferred" { // without infer_from_tables, a fraction is a double
		types[3] = strings.Replace(types[3], "float", "double", 1)
	}
	if got := l.existing("describe", table); !slices.Equal(got, types) {
		t.Errorf("the columns are %q, want %q", got, types)
	}
	b.exits(0, "5 rows compared with raw, 0 differences", "audit", "--values")
	b.exits(0, "5 rows rebuilt", "sink", "rebuild", "s/lake")
	harness.Must(t, l.catalog.Python(t.Context(), inDuckDB, nil, new([]string), "delete from lake.sales."+table+" where id = 3"))
	b.node.Start()
	b.committed()
	b.exits(0, "", "recover", "--sink", "lake", "--topic", b.topic.Name, "--from", "0", "--to", "6")
	harness.Await(t, "the deleted row", icebergPatience, func() (string, bool) {
		n := len(l.existing("rows", table))
		return fmt.Sprint(n, " rows"), n == len(want)
	})
	b.exits(0, "", "forget", "--where", "id=2", "--reason", "test", "--yes")
	b.stop()
	l.reads(table, slices.Delete(want, 1, 2)...)
	b.exits(0, "4 rows compared with raw, 0 differences", "audit", "--values")
}

func avroSchemaFile(t *testing.T, fields string) map[string]any {
	path := filepath.Join(t.TempDir(), "row.avsc")
	harness.Must(t, os.WriteFile(path, []byte(`{"type":"record","name":"Row","fields":[`+fields+`]}`), 0o600))
	return map[string]any{"value": map[string]any{"format": "avro", "schema": "file://" + path}}
}

func testAvroConversions(t *testing.T, l *lakehouse) {
	l, b := l.layExisting(t, "avro", `F("local", TimestampType()), F("at", TimestamptzType())`,
		avroSchemaFile(t, `{"name":"local","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"at","type":"string"}`))
	b.exits(0, "local timestamp", "validate", "--connect")
	b.sendValues("\xd0\x0f\x322024-01-01T02:00:00+02:00", "\x00\x08soon")
	b.exits(0, "2 rows written, 0 records rejected, 1 misfit", "run", "--once")
	l.reads("avro", "local=1970-01-01 00:00:01 at=2024-01-01 00:00:00+00:00", `local=1970-01-01 00:00:00 _extra={"at":"soon"}`)
	b.exits(0, "2 rows compared with raw, 0 differences", "audit", "--values")
}

func testTextFormats(t *testing.T, l *lakehouse) {
	const columns = `F("id", IntegerType(), True), F("zip", StringType()), F("price", DecimalType(9, 2)), F("day", DateType())`
	for name, text := range map[string]string{
		"csv": "id,zip,price,day\n1,75001,2.5,2024-02-29\n2,,3,\n",
		"xml": "<all><row><id>1</id><zip>75001</zip><price>2.5</price><day>2024-02-29</day></row><row><id>2</id><price>3</price></row></all>",
	} {
		for _, sampled := range []bool{false, true} {
			table, dir := fmt.Sprint(name, "_", sampled), t.TempDir()
			harness.Must(t, os.WriteFile(filepath.Join(dir, "rows."+name), []byte(text), 0o600))
			l, b := l.layExisting(t, table, columns, map[string]any{"value": map[string]any{"others": "infer", "infer_from_tables": sampled}})
			source := &b.node.Streams[0].Source
			source.Kafka, source.Other = harness.Kafka{}, map[string]any{"files": map[string]any{"from": "file://" + dir, "format": name, "sample_types": sampled}}
			b.exits(0, "2 rows written, 0 records rejected, 0 misfits", "run", "--once")
			l.reads(table, "id=1 zip=75001 price=2.50 day=2024-02-29", "id=2 price=3.00")
			b.exits(0, "2 rows compared with raw, 0 differences", "audit", "--values")
		}
	}
}

func testDeletesFillIdentifiers(t *testing.T, l *lakehouse) {
	l, b := l.layExisting(t, "changes", `F("id", IntegerType(), True), F("name", StringType())`, map[string]any{"value": debeziumDecoding["value"]})
	b.Send(changeEvent(9, ""), changeEvent(1, `"name":"a"`), changeEvent(1, ""), harness.Record{Key: []byte(`{"id":1}`)})
	b.exits(1, "set decode.key", "validate", "--connect")
	b.node.Streams[0].Decode = debeziumDecoding
	b.exits(0, "", "validate", "--connect")
	b.exits(0, "4 rows written", "run", "--once")
	l.reads("changes", "id=9 _op=d", "id=1 name=a _op=u", "id=1 _op=d", "id=1")
	b.exits(0, "4 rows compared with raw, 0 differences", "audit", "--values")
	b.node.Start()
	b.exits(0, "", "forget", "--key", `{"id":1}`, "--reason", "test", "--yes")
	b.stop()
	b.exits(0, "1 row rebuilt", "sink", "rebuild", "s/lake")
	l.reads("changes", "id=9 _op=d")
}

func testValidateFindsMismatches(t *testing.T, l *lakehouse) {
	l, b := l.layExisting(t, "strict", `F("id", LongType(), True), F("at", TimestamptzType())`, nil)
	f := func(decode map[string]any, code int, want string) {
		t.Helper()
		b.node.Streams[0].Decode = decode
		b.expect(code, want, "validate", "--connect")
	}
	asked := map[string]any{"value": map[string]any{"format": "json", "others": "infer", "infer_from_tables": true}}
	f(asked, 0, "ok, but not fully checked\n  warning: table sales.strict: each commit leaves a metadata file behind")
	f(asked, 0, "\n  not checked: whether the catalog lets twgd create, update and drop this sink's own tables\n  not checked: whether records fit; no records were compared")
	f(avroSchemaFile(t, `{"name":"id","type":"long"},{"name":"at","type":"long"}`), 1, "column at has type timestamptz, which cannot store the field's type long")
	f(avroSchemaFile(t, `{"name":"id","type":"string"}`), 1, "column id has type long")
	f(avroSchemaFile(t, `{"name":"key","type":"long"}`), 1, "column id is required, but the records have no such field")

	// The table of a topic is checked while the topic is empty, because its JSON records would not decode as Avro.
	strict := b.node.Streams[0].Sinks
	l.existing("create", b.topic.Name, `F("id", TimestamptzType())`)
	b.node.Streams[0].Sinks = l.sink(map[string]any{"table": "sales.{topic}"})
	f(avroSchemaFile(t, `{"name":"id","type":"long"}`), 1, "column id has type timestamptz")
	b.node.Streams[0].Sinks = strict

	b.sendValues(`{"key":1}`)
	f(asked, 1, "all sampled records would be rejected: column id is required")
	b.sendValues(`{"id":1,"at":1700000000}`)
	f(asked, 1, "can hold none of the sampled values of field at")
	b.sendValues(`{"id":2,"at":"2024-01-01T00:00:00Z"}`)
	f(asked, 0, "")
}

func testValidateSamplesFiles(t *testing.T, l *lakehouse) {
	dir := t.TempDir()
	harness.Must(t, os.WriteFile(filepath.Join(dir, "rows.csv"), []byte("name,at\nAda,2024-01-01 02:00:00\n"), 0o600))
	lay := func(table, columns string) *bed {
		_, b := l.layExisting(t, table, columns, map[string]any{"value": map[string]any{"others": "infer", "infer_from_tables": true}})
		source := &b.node.Streams[0].Source
		source.Kafka, source.Other = harness.Kafka{}, map[string]any{"files": map[string]any{"from": "file://" + dir, "sample_types": true}}
		return b
	}
	lay("files_required", `F("id", LongType(), True)`).exits(1, "all sampled records would be rejected", "validate", "--connect")
	lay("files_number", `F("name", LongType())`).exits(1, "none of the sampled values of field name", "validate", "--connect")
	lay("files_zone", `F("at", TimestamptzType())`).exits(1, "cannot store the field's type timestamp;", "validate", "--connect")
	b := lay("files_fit", `F("at", TimestampType())`)
	if code, out := b.node.Ask("validate", "--connect"); code != 0 || strings.Contains(out, "no records were compared") {
		t.Errorf("validate exits with code %d: %s", code, out)
	}
	b.exits(0, "1 row written, 0 records rejected, 0 misfits", "run", "--once")
}

func testConvertedConnector(t *testing.T, l *lakehouse) {
	for table, evolves := range map[string]bool{"fixed": false, "evolving": true} {
		l, b := l.layExisting(t, table, everyType, nil)
		b.sendValues(everyValue, `{"id":2,"new":"x"}`)
		dir := t.TempDir()
		connector, config := filepath.Join(dir, "sink.properties"), filepath.Join(dir, "twgd.yaml")
		harness.Must(t, os.WriteFile(connector, fmt.Appendf(nil, `name=%[1]s
connector.class=org.apache.iceberg.connect.IcebergSinkConnector
topics=%[1]s
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
iceberg.catalog.type=rest
iceberg.catalog.uri=%s
iceberg.tables=sales.%s
iceberg.tables.evolve-schema-enabled=%t
`, b.topic.Name, l.catalog.URL, table, evolves), 0o600))
		text, err := b.node.Command("config", "from-connect", connector, "--brokers", suite.Kafka.Brokers()[0], "--raw", b.raw).Output()
		if len(text) == 0 {
			t.Fatal(err)
		}
		text = bytes.Replace(text, []byte("start: committed"), []byte("start: earliest"), 1) // no connector has run
		harness.Must(t, os.WriteFile(config, fmt.Appendf(text, "node: {data_dir: %s/data, http: \"127.0.0.1:0\"}\n", dir), 0o600))
		for _, args := range [][]string{{"validate", "--connect"}, {"run", "--once"}, {"audit", "--values"}} {
			if out, err := b.node.Command(append(args, "-c", config)...).CombinedOutput(); err != nil {
				t.Fatalf("%q: %v\n%s\n%s", args, err, out, text)
			}
		}
		l.reads(table, everyRow, map[bool]string{false: "id=2", true: "id=2 new=x"}[evolves])
	}
}

func TestSparkCreatesAndReadsIcebergTable_Long(t *testing.T) {
	l := newLakehouse(t, servers.IcebergOptions{})
	harness.Must(t, l.catalog.Spark(t.Context(), `
spark.sql("create namespace sales")
spark.sql("""create table sales.orders (id int not null, price decimal(9, 2), f float, at timestamp, local timestamp_ntz,
    items array<struct<sku: string, qty: int>>, labels map<string, bigint>) using iceberg partitioned by (days(at), bucket(2, id))""")
`))
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode, s.Sinks = map[string]any{"value": map[string]any{"format": "json", "others": "infer", "infer_from_tables": true}}, l.sink(nil)
	})
	b.sendValues(`{"id":1,"price":2.5,"f":0.1,"at":"2024-01-01T00:00:00Z","local":"2024-01-01T03:00:00","items":[{"sku":"a","qty":2}],"labels":{"x":1}}`, `{"id":2}`)
	b.exits(0, "2 rows written, 0 records rejected, 0 misfits", "run", "--once")
	harness.Must(t, l.catalog.Spark(t.Context(), `
table = spark.table("sales.orders").select("id", "price", "f", "at", "local", "items", "labels").orderBy("id")
assert [t for _, t in table.dtypes] == ["int", "decimal(9,2)", "float", "timestamp", "timestamp_ntz", "array<struct<sku:string,qty:int>>", "map<string,bigint>"], table.dtypes
rows = table.toJSON().collect()
assert rows == ['{"id":1,"price":2.50,"f":0.1,"at":"2024-01-01T00:00:00.000Z","local":"2024-01-01T03:00:00.000","items":[{"sku":"a","qty":2}],"labels":{"x":1}}', '{"id":2}'], rows
spark.sql("call system.rewrite_data_files(table => 'sales.orders', options => map('rewrite-all', 'true'))").collect()
`))
	b.exits(0, "2 rows compared with raw, 0 differences", "audit", "--values")
}
