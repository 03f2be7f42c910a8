//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const keyTypes = "CREATE TYPE mood AS ENUM ('ok'); CREATE TYPE pair AS (a int, b text)"

// keyValues has values of each type that a primary key can have, by the name of a table.
var keyValues = map[string][]string{
	"bytes":   {`'\x00ff5c22'::bytea`, `''::bytea`},
	"numbers": {"true", "-1::int2", "9007199254740993", "7::oid", "1.50::numeric(9,3)", "100::numeric(9,0)", "0::numeric(9,2)", "1.50::numeric", "1234.5::money"},
	"floats":  {"0.1::real", "1e30::float8", "1e-7::float8", "'NaN'::float8", "'-Infinity'::real", "'-0'::float8"},
	"times": {"'0001-01-02'::date", "'10:00:00.12'::time", "'10:00+02'::timetz", "'2024-01-02 03:04:05.1'::timestamp", "'2024-01-02 03:04:05+02'::timestamptz",
		"'1 day 2 hours'::interval"},
	"texts": {`'\x41'::text`, `E'<é>"\n'::text`, "'a'::char(3)", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid", "'::1'::inet", "B'101'::varbit", "'[1,5)'::int4range",
		"'ok'::mood", "(1, 'x y')::pair"},
	"documents": {`'{"a": [1, 2.50], "b": "x <y>"}'::jsonb`, `'"s"'::jsonb`},
	"arrays": {"'{1,NULL}'::int[]", "'{}'::int[]", `ARRAY['', 'NULL', 'a,"b"\', '{}']`, "'{t,f}'::bool[]", `ARRAY['\x00'::bytea]`, "'{0.1}'::real[]", "'{1.5}'::numeric(5,2)[]",
		"'{2024-01-02}'::date[]", "'{10:00}'::time[]", `'{"2024-01-02 03:04"}'::timestamp[]`, `'{"2024-01-02 03:04+02"}'::timestamptz[]`, "'{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}'::uuid[]"},
}

func TestUpdatedKeysOfEveryTypeKeepLargeValuesInLakes_Long(t *testing.T) {
	t.Parallel()
	b := layPostgres(t, logicalServer(t, false, nil), keyTypes, "public.*")
	b.node.Streams[0].Sinks = nil
	lakes := b.withLakes()
	b.updateKeys(slices.Collect(maps.Keys(keyValues))...)
	for table := range keyValues {
		topic := "public." + table
		var inIceberg, inDelta []string
		harness.Must(t, lakes.iceberg.catalog.Python(t.Context(),
			`print(json.dumps([f"{r['id']} {r['body']}" for r in catalog().load_table(("sales", sys.argv[1])).scan(selected_fields=("id", "body")).to_arrow().to_pylist()]))`, nil, &inIceberg, topic))
		harness.Must(t, servers.DeltaPython(t.Context(), queryDelta, nil, &inDelta, lakes.delta.to+"/"+topic, "concat(id, ' ', body)"))
		for kind, got := range map[string][]string{"Iceberg": inIceberg, "Delta": inDelta} {
			if len(got) != 1 || got[0] != "3 "+strings.Repeat("x", 6000) {
				t.Errorf("%s in %s has %.20q", topic, kind, got)
			}
		}
	}
	b.twgd(0, "audit --values --strict")
	b.twgd(0, "audit --end-to-end")
}

func TestUpdatedKeysKeepLargeValuesInPostgres_Long(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, nil)
	for _, table := range []string{"bytes", "numbers", "floats", "times", "texts"} { // the sink refuses other keys
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			b := layPostgres(t, server, keyTypes, "public.*")
			b.updateKeys(table)
			if got := harness.Query[int](t, b.replica, `SELECT id FROM "public.`+table+`" WHERE body = repeat('x', 6000)`); !slices.Equal(got, []int{3}) {
				t.Errorf("the rows with the large value are %v", got)
			}
		})
	}
}

// updateKeys loads some tables of keyValues, and then two updates of their keys.
func (b *pgBed) updateKeys(tables ...string) {
	for _, table := range tables {
		key := "id"
		for i := range keyValues[table] {
			key += fmt.Sprint(", k", i)
		}
		b.exec(fmt.Sprintf(`CREATE TABLE %[1]s (%[2]s, body) AS SELECT 1, %[3]s, ''; ALTER TABLE %[1]s ADD PRIMARY KEY (%[2]s), ALTER body SET STORAGE EXTERNAL;
			UPDATE %[1]s SET body = repeat('x', 6000)`, table, key, strings.Join(keyValues[table], ", ")))
	}
	b.twgd(0, "run --once --strict")
	for _, table := range tables {
		b.exec(fmt.Sprintf("UPDATE %[1]s SET id = 2; UPDATE %[1]s SET id = 3", table))
	}
	b.twgd(0, "run --once --strict")
}
