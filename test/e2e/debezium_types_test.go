//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// capturedTypes has values from the whole range of each type, as far as Debezium's events can carry them.
var capturedTypes = map[string][]string{
	"boolean":          {"t", "f"},
	"smallint":         {"-32768", "32767"},
	"integer":          {"-2147483648", "2147483647"},
	"bigint":           {"-9223372036854775808", "9223372036854775807"},
	"oid":              {"0", "4294967295"},
	"real":             {"0.1", "1e-45", "-3.4028235e38", "NaN", "Infinity"},
	"double precision": {"0.1", "5e-324", "-1.7976931348623157e308", "NaN", "-Infinity"},
	"numeric(12,2)":    {"-9999999999.99", "0.01"},
	"numeric(60,20)":   {"-" + strings.Repeat("9", 40) + "." + strings.Repeat("9", 20), "1"},
	"numeric":          {"1" + strings.Repeat("7", 200), "-0." + strings.Repeat("0", 200) + "1", "0"},
	"money":            {"-92233720368547758.08", "1.50"},
	"text":             {"", "é\t\\😀"},
	"varchar(3)":       {"abc", " a "},
	"char(3)":          {"a", "abc"},
	"bytea":            {`\x`, `\x00ff`},
	"uuid":             {"00000000-0000-0000-0000-000000000000", "ffffffff-ffff-ffff-ffff-ffffffffffff"},
	"json":             {`{"a": [1, null]}`, `1.50`, `"text"`, `null`, `"{\"a\": 1}"`},
	"jsonb":            {`{"a": 1e100}`, `[]`, `true`, `null`, `"[1]"`},
	"xml":              {"<a b='c'/>"},
	"mood":             {"sad", "ok"},
	"date":             {"2024-02-29", "1582-10-10", "0044-03-15 BC", "4713-01-01 BC", "5874897-12-31", "infinity", "-infinity"},
	"time":             {"00:00", "23:59:59.999999", "24:00"},
	"time(3)":          {"23:59:59.999", "24:00"},
	"timetz":           {"00:00:00.000001+00", "23:59:59.999999+00"},
	"timestamp":        {"1969-12-31 23:59:59.999999", "0044-03-15 12:00:00.5 BC", "4713-01-01 BC", "294246-12-31 23:59:59.999999", "infinity", "-infinity"},
	"timestamp(3)":     {"2024-01-01 00:00:00.001", "0044-03-15 12:00 BC", "294276-12-31 23:59:59.999", "infinity", "-infinity"},
	"timestamptz":      {"2024-06-01 12:00:00.123456+02", "0044-03-15 12:00+00 BC", "4713-01-01 00:00+00 BC", "294276-12-31 23:59:59.999999+00", "infinity", "-infinity"},
	"interval":         {"0", "-00:00:00.000001", "2000000:04:05.678"},
	"bit(1)":           {"0", "1"},
	"bit(10)":          {"0000000000", "0000000101", "1000000000"},
	"varbit":           {"1", "1000000001"},
	"inet":             {"192.168.0.1/24", "::1"},
	"cidr":             {"10.0.0.0/8"},
	"macaddr":          {"08:00:2b:01:02:03"},
	"point":            {"(0.1,-2e300)"},
	"hstore":           {`"a b"=>"\"", c=>NULL`, ""},
	"int4range":        {"[1,5)", "empty", "(,)"},
	"numrange":         {"[1.50,2]"},
	"daterange":        {"[2024-01-01,infinity)", "[0044-03-15 BC,2024-01-01)"},
	"tsrange":          {"[2024-01-01 00:00:00.5,)"},
	"tstzrange":        {"[2024-01-01 00:00+02,2025-01-01 00:00+00)"},
	"integer[]":        {"{}", "{1,NULL}"},
	"text[]":           {`{"a,b","",NULL,"NULL"}`},
	"numeric(5,1)[]":   {"{1.5,-2}"},
	"uuid[]":           {"{ffffffff-ffff-ffff-ffff-ffffffffffff}"},
	"jsonb[]":          {`{"{\"a\": 1}",1}`},
	"date[]":           {"{2024-02-29,NULL}"},
	"timestamp[]":      {`{"2024-01-01 00:00:00.000001"}`},
	"timestamptz[]":    {`{"2024-01-01 00:00:00.000001+00"}`},
}

// changedBySnapshots has the dates that Debezium's snapshot misreads.
var changedBySnapshots = []string{"1582-10-10", "0044-03-15 BC", "4713-01-01 BC"}

// converters runs a test with the stream's decoding and the connector's settings for JSON, and for Avro.
func converters(t *testing.T, run func(t *testing.T, configure func(*harness.Node), settings []string)) {
	t.Run("json", func(t *testing.T) {
		run(t, func(n *harness.Node) { n.Streams[0].Decode = debeziumDecoding }, nil)
	})
	t.Run("avro", func(t *testing.T) {
		registry, err := servers.Registry(t.Context())
		harness.Must(t, err)
		t.Cleanup(func() { harness.Must(t, registry.Close()) })
		run(t, func(n *harness.Node) {
			n.Registries = []any{map[string]any{"name": "main", "confluent": map[string]any{"urls": []string{registry.URL()}}}}
			n.Streams[0].Decode = map[string]any{"key": map[string]any{"registry": "main"}, "value": map[string]any{"registry": "main", "unwrap": "debezium"}}
		}, registry.AvroSettings())
	})
}

func TestDebeziumTypesFillATableWithTheSourcesDefinition_Long(t *testing.T) {
	t.Parallel()
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical", "fsync": "off"}})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	types := slices.Sorted(maps.Keys(capturedTypes))
	ddl := "CREATE EXTENSION hstore; CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TABLE orders (id integer PRIMARY KEY, serial bigint GENERATED ALWAYS AS IDENTITY"
	var columns []string
	for i, name := range types {
		columns = append(columns, fmt.Sprintf("c%d_%s", i, strings.FieldsFunc(name, func(r rune) bool { return r < 'a' })[0]))
		ddl += ", " + columns[i] + " " + name
	}
	ddl += ")"
	const rows = 8 // the last has only nulls
	insert := func(t *testing.T, dsn string, first int) {
		for row := range rows {
			values := fmt.Sprint(first+row, ", DEFAULT")
			for _, name := range types {
				if all := capturedTypes[name]; row < len(all) && (first > 0 || name != "date" || !slices.Contains(changedBySnapshots, all[row])) {
					values += ", $$" + all[row] + "$$"
				} else {
					values += ", NULL"
				}
			}
			harness.Exec(t, dsn, "INSERT INTO orders VALUES ("+values+")")
		}
	}
	converters(t, func(t *testing.T, configure func(*harness.Node), settings []string) {
		source, err := server.NewDatabase(t.Context())
		harness.Must(t, err)
		dsn, prefix := suite.Database(t), fmt.Sprintf("shop%x", rand.Uint64())
		harness.Exec(t, source, ddl)
		harness.Exec(t, dsn, ddl)
		insert(t, source, 0) // for the snapshot
		b := layOn(t, suite.TopicNamed(t, prefix+".public.orders", 1, nil), func(s *harness.Stream) {
			s.Sinks = []harness.Sink{{Name: "db", Deadline: "1h", Postgres: &harness.Postgres{DSN: dsn, Table: "orders", Rows: "typed", Keep: "latest"}}}
		})
		configure(b.node)
		connector, err := servers.Debezium(t.Context(), source, suite.Kafka.Brokers(), prefix, settings...)
		harness.Must(t, err)
		t.Cleanup(func() { harness.Must(t, connector.Close()) })
		insert(t, source, rows)
		harness.Exec(t, source, fmt.Sprint("UPDATE orders SET id = id WHERE id >= ", rows))
		b.node.Start()
		awaitRows(t, dsn, "SELECT spans::text FROM _twg_coverage", fmt.Sprintf(`{"[0,%d)"}`, 3*rows))
		for _, column := range append(columns, "serial") {
			if strings.HasSuffix(column, "_json") { // which loses its white space
				column += "::jsonb"
			}
			query := "SELECT concat(id, ': ', quote_nullable(" + column + "::text)) FROM orders ORDER BY id"
			got, want := harness.Query[string](t, dsn, query), harness.Query[string](t, source, query)
			if i := slices.IndexFunc(want, func(v string) bool { return !slices.Contains(got, v) }); i >= 0 {
				t.Errorf("column %s lacks %.80s, and has %.80q", column, want[i], slices.DeleteFunc(got, func(v string) bool { return slices.Contains(want, v) }))
			}
		}
		b.compare("_extra", harness.Query[string](t, dsn, "SELECT concat(id, ': ', _extra) FROM orders WHERE _extra IS NOT NULL"), nil)
		b.expect(0, fmt.Sprintf("%d rows compared with raw, 0 differences\n", 2*rows), "audit", "--values", "--strict")
	})
}

func TestReplicaOfAMongoDBCollection_Long(t *testing.T) {
	t.Parallel()
	r := layReplica(t, debeziumDecoding, "", harness.Postgres{})
	const text = `{"type":"string","optional":true,"name":"io.debezium.data.Json","field":`
	change := func(op, id, after string) harness.Record {
		return keyedRecord(fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"type":"string","field":"id"}]},"payload":{"id":%q}}`, id),
			fmt.Sprintf(`{"schema":{"type":"struct","fields":[%s"before"},%[1]s"after"},{"type":"string","field":"op"}]},"payload":{"before":null,"after":%s,"op":%q}}`, text, after, op))
	}
	const first, second = `{"$oid": "6553f100a1b2c3d4e5f60001"}`, `{"$oid": "6553f100a1b2c3d4e5f60002"}`
	document := func(id, fields string) string { return strconv.Quote(`{"_id": ` + id + "," + fields + "}") }
	r.load(change("r", first, document(first, `"n": 1,"note": "a"`)), change("c", second, document(second, `"n": 2`)), change("d", second, "null"),
		change("u", first, document(first, `"n": 4.5,"at": {"$date": 1700000000000}`)))
	r.has("id, _id, n, note, at", first+" "+first+` 4.5 {"$date": 1700000000000}`)
	r.passesAudit()
}
