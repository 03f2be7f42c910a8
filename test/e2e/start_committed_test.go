//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// foreignLake has a function for each format, which writes the ids 0 to 2 to a new table, or reads a table.
const foreignLake = `
import json, sys, pyarrow as pa
rows = pa.table({"id": [0, 1, 2], "v": ["old"] * 3})

def iceberg(action, name):
    if action == "write":
        catalog().create_namespace_if_not_exists("sales")
        return catalog().create_table(name, rows.schema).append(rows) or []
    return catalog().load_table(name).scan().to_arrow().to_pylist()

def delta(action, location):
    import deltalake
    if action == "write":
        return deltalake.write_deltalake(location, rows) or []
    return pa.table(deltalake.QueryBuilder().register("t", deltalake.DeltaTable(location)).execute("select id, v from t").read_all()).to_pylist()

print(json.dumps(sorted(f"{r['id']} {r['v']}" for r in globals()[sys.argv[1]](*sys.argv[2:]))))
`

// layAfterPredecessor returns a stream with start: committed. Its group is past the ids 0 to 2, and an update follows.
// key is the format of a record's key.
func layAfterPredecessor(t *testing.T, key string, sink harness.Sink) *bed {
	b := lay(t, 1, func(s *harness.Stream) {
		s.Source.Kafka.Start = "committed"
		s.Decode = map[string]any{"key": map[string]any{"format": "json", "others": "infer"}, "value": map[string]any{"format": "json", "others": "infer"}}
		s.Sinks = []harness.Sink{sink}
	})
	for i, v := range []string{"old", "old", "old", "new"} {
		b.Send(harness.Record{Key: fmt.Appendf(nil, key, i%3), Value: fmt.Appendf(nil, `{"v":%q}`, v)})
	}
	suite.SetCommitted(t, b.topic, 0, 3)
	return b
}

func TestRemedyForAnotherWritersUpsertTableLoadsAllRows_Long(t *testing.T) {
	t.Parallel()
	t.Run("Iceberg", func(t *testing.T) {
		l := newLakehouse(t, servers.IcebergOptions{})
		followUpsertRemedy(t, func(table string) harness.Sink {
			return l.sink(map[string]any{"table": "sales." + table, "rows": "typed", "keep": "latest"})[0]
		}, func(action, table string) (rows []string) {
			harness.Must(t, l.catalog.Python(t.Context(), foreignLake, nil, &rows, "iceberg", action, "sales."+table))
			return rows
		})
	})
	t.Run("Delta", func(t *testing.T) {
		dir := harness.Dir(t)
		followUpsertRemedy(t, func(table string) harness.Sink {
			return harness.Sink{Name: "lake", Other: map[string]any{"delta": map[string]any{"to": "file://" + dir + "/" + table, "rows": "typed", "keep": "latest"}}}
		}, func(action, table string) (rows []string) {
			harness.Must(t, servers.DeltaPython(t.Context(), foreignLake, nil, &rows, "delta", action, dir+"/"+table))
			return rows
		})
	})
}

func followUpsertRemedy(t *testing.T, sinkFor func(table string) harness.Sink, lake func(action, table string) []string) {
	const remedy = "twgd cannot take them over. Give the sink a new table, and load that from the start of the source: for Kafka, set `start: earliest`. " +
		"If the source no longer has every row, also let its producer send a new snapshot. " +
		"If the stream has already started at a later position, move the sink to a stream with a new name and a new group"
	lake("write", "theirs")
	b := layAfterPredecessor(t, `{"id":%d}`, sinkFor("theirs"))
	for _, args := range [][]string{{"validate", "--connect"}, {"run", "--once"}, {"validate", "--connect"}, {"plan"}, {"apply", "--yes", "--allow-loss"}} {
		code, out := b.node.Ask(args...)
		if code == 0 || !strings.Contains(out, remedy) || strings.Contains(out, "run `twgd apply") {
			t.Errorf("%q exits with code %d, want a refusal with only the remedy:\n%s", args, code, out)
		}
	}

	// Each part of the remedy is needed, and twgd says so until all of it is followed.
	stream := &b.node.Streams[0]
	stream.Sinks = []harness.Sink{sinkFor("ours")}
	for _, args := range [][]string{{"validate", "--connect"}, {"plan"}} {
		if _, out := b.node.Ask(args...); !strings.Contains(out, "sink lake has no table for "+b.topic.Name) || !strings.Contains(out, "a new name and a new group") {
			t.Errorf("%q does not warn of the missing rows:\n%s", args, out)
		}
	}
	stream.Source.Kafka.Start = "earliest"
	for _, args := range [][]string{{"validate", "--connect"}, {"plan"}, {"run", "--once"}} {
		if _, out := b.node.Ask(args...); !strings.Contains(out, "`start: earliest` has no effect") || !strings.Contains(out, "offsets 0 to 2 of "+b.topic.Name+"/0 are not read") {
			t.Errorf("%q ignores the edit silently:\n%s", args, out)
		}
	}
	stream.Name = "reloaded"
	stream.Source.Kafka.Group += "-reloaded"
	stream.Sinks = []harness.Sink{sinkFor("complete")} // the run above has put one row into the other table
	b.exits(0, "reloaded: source: ok\nreloaded: raw", "validate", "--connect")
	b.exits(0, "loaded 4 new records", "run", "--once")
	b.exits(0, "0 differences", "audit", "--values")
	if got, want := lake("read", "complete"), []string{"0 new", "1 old", "2 old"}; !slices.Equal(got, want) {
		t.Errorf("the new table has %q, want %q", got, want)
	}
	if got, want := lake("read", "theirs"), []string{"0 old", "1 old", "2 old"}; !slices.Equal(got, want) {
		t.Errorf("the other writer's table has %q, want %q", got, want)
	}
}

func TestReplicaWithoutTheEarlierRowsIsReported_Long(t *testing.T) {
	t.Parallel()
	const noTable, noKeys = "sink db has no table for", "sink db has none of the keys of the last records before the start"
	for name, c := range map[string]struct{ key, sql, want string }{
		"another table":    {`{"id":%d}`, `CREATE TABLE "Orders" (id bigint PRIMARY KEY, v text)`, noTable},
		"another encoding": {`{"id":"oid(%d)"}`, `CREATE TABLE orders (id varchar(24) PRIMARY KEY, v text); INSERT INTO orders VALUES ('0'), ('1'), ('2')`, noKeys},
		"some of the keys": {`{"id":%d,"region":"eu"}`,
			`CREATE TABLE orders (id integer, region char(4), v text, PRIMARY KEY (id, region)); INSERT INTO orders VALUES (2, 'eu')`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dsn := suite.Database(t)
			harness.Exec(t, dsn, c.sql)
			b := layAfterPredecessor(t, c.key, harness.Sink{Name: "db", Postgres: &harness.Postgres{DSN: dsn, Table: "orders", Rows: "typed", Keep: "latest"}})
			code, out := b.node.Ask("validate", "--connect")
			if code != 0 || !strings.Contains(out, "s: source: ok\n") || !strings.Contains(out, c.want) || c.want == "" && strings.Contains(out, "warning: sink db") {
				t.Errorf("validate exits with code %d, want 0 and the warning %q:\n%s", code, c.want, out)
			}
			// The node may have created the table before it checks the start, and then gives the other warning.
			code, out = b.node.Ask("run", "--once")
			if warned := strings.Contains(out, noTable) || strings.Contains(out, noKeys); code != 0 || warned != (c.want != "") {
				t.Errorf("run exits with code %d, want 0 and the warning %q:\n%s", code, c.want, out)
			}
		})
	}
}
