//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// The Connect schemas that Debezium's connector gives to some of MySQL's types.
const (
	mysqlBoolean = `"type":"boolean"`
	mysqlTinyint = `"type":"int16"`
	mysqlInt     = `"type":"int32"`
)

// migrating is a stream that keeps a replica of each of its topics in Postgres, Iceberg and Delta.
type migrating struct {
	replicaSet
	*bed
	t *testing.T
}

func layMigrating(t *testing.T, decode map[string]any, options map[string]any) migrating {
	b := lay(t, 1, func(s *harness.Stream) { s.Decode = decode })
	r := newReplicaSet(t, b.node)
	r.set("", "items", options)
	return migrating{r, b, t}
}

// mysqlField is a column of a row, with its Connect schema and its value as JSON.
type mysqlField struct{ name, schema, value string }

// mysqlRow returns an event of the MySQL connector. The first field is the key.
func mysqlRow(fields ...mysqlField) harness.Record {
	var schemas, values []string
	for _, f := range fields {
		schemas = append(schemas, fmt.Sprintf(`{%s,"optional":true,"field":%q}`, f.schema, f.name))
		values = append(values, fmt.Sprintf("%q:%s", f.name, f.value))
	}
	const source = `{"type":"struct","name":"io.debezium.connector.mysql.Source","fields":[{"type":"string","field":"db"}],"field":"source"}`
	return keyedRecord(fmt.Sprintf(`{"schema":{"type":"struct","fields":[%s]},"payload":{%s}}`, schemas[0], values[0]),
		fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"type":"struct","optional":true,"fields":[%s],"field":"after"},%s,{"type":"string","field":"op"}]},`+
			`"payload":{"after":{%s},"source":{"db":"shop"},"op":"u"}}`, strings.Join(schemas, ","), source, strings.Join(values, ",")))
}

func mysqlID(id int) mysqlField { return mysqlField{"id", mysqlInt, fmt.Sprint(id)} }

// inPostgres compares an expression over the rows of the Postgres replica, in the order of their ids.
func (m migrating) inPostgres(expression, want string) {
	m.t.Helper()
	got := harness.Query[string](m.t, m.dsn, "SELECT coalesce(("+expression+")::text, 'null') FROM items ORDER BY id")
	if strings.Join(got, "|") != want {
		m.t.Errorf("PostgreSQL has %s = %q, want %s", expression, got, want)
	}
}

// inLakes compares the columns of the Iceberg and Delta replicas, as Python prints their values, in the order of the ids.
func (m migrating) inLakes(want map[string]string) {
	m.t.Helper()
	const report = `
ordered = sorted(rows.to_pylist(), key=lambda row: row["id"])
print(json.dumps({name: "|".join(str(row[name]) for row in ordered) for name in rows.column_names}))`
	var iceberg, delta map[string]string
	harness.Must(m.t, m.house.catalog.Python(m.t.Context(), `import json
rows = catalog().load_table(("sales", "items")).scan().to_arrow()`+report, nil, &iceberg))
	harness.Must(m.t, servers.DeltaPython(m.t.Context(), `import deltalake, json, pyarrow
rows = pyarrow.table(deltalake.QueryBuilder().register("t", deltalake.DeltaTable(sys.argv[1])).execute("select * from t").read_all())`+report, nil, &delta, m.delta+"/items"))
	for reader, got := range map[string]map[string]string{"pyiceberg": iceberg, "deltalake": delta} {
		for name, values := range want {
			if got[name] != values {
				m.t.Errorf("%s reads %s = %q, want %q", reader, name, got[name], values)
			}
		}
	}
}

func TestBooleansAndIntegersShareAColumn_Long(t *testing.T) {
	t.Parallel()
	m := layMigrating(t, debeziumDecoding, nil)
	m.Send(mysqlRow(mysqlID(1), mysqlField{"active", mysqlBoolean, "true"}, mysqlField{"flag", mysqlTinyint, "0"}))
	m.loadCleanly()
	m.Send(mysqlRow(mysqlID(2), mysqlField{"active", mysqlTinyint, "1"}, mysqlField{"flag", mysqlBoolean, "true"}),
		mysqlRow(mysqlID(3), mysqlField{"active", mysqlTinyint, "0"}, mysqlField{"flag", mysqlBoolean, "false"}))
	m.loadCleanly()
	m.inPostgres("active || ' ' || flag", "true 0|true 1|false 0")
	m.inLakes(map[string]string{"active": "True|True|False", "flag": "0|1|0"})
}
