//go:build e2e

package e2e

import (
	_ "embed"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed erasure.py
var erasureReader string

// customerTables loads Postgres and Iceberg tables of the same names, with raw in a bucket.
type customerTables struct {
	people
	dsn string
}

func (c customerTables) sinks(table, keep string) []harness.Sink {
	lake := c.lake.sink(map[string]any{"table": "sales." + table, "rows": "typed", "keep": keep})[0]
	lake.Name = "lake-" + table
	return []harness.Sink{lake, {Name: "db-" + table, Postgres: &harness.Postgres{DSN: c.dsn, Table: table, Rows: "typed", Keep: keep}}}
}

func (c customerTables) set(key, name string) {
	c.Send(harness.Record{Key: []byte(key), Value: fmt.Appendf(nil, `{"email":"%s@x.org","n":1}`, name)})
}

func (c customerTables) succeeds(arguments string) string {
	c.Helper()
	code, out := c.node.Ask(strings.Fields(arguments)...)
	if code != 0 {
		c.Fatalf("%s exits with code %d:\n%s", arguments, code, out)
	}
	return out
}

// expect compares the names in the addresses of both tables, and in any file of the Iceberg table.
func (c customerTables) expect(table, rows, stored string) {
	c.Helper()
	var lake struct {
		Rows   map[string][]string
		Stored []string
		Others []string // the files with an address that no row has
	}
	harness.Must(c, c.lake.catalog.Python(c.Context(), erasureReader, nil, &lake, table))
	db := harness.Query[string](c, c.dsn, "SELECT email FROM "+table+" WHERE email IS NOT NULL ORDER BY 1")
	got := strings.ReplaceAll(fmt.Sprint(db, lake.Rows[table], lake.Stored), "@x.org", "")
	if want := fmt.Sprintf("[%s] [%[1]s] [%s]", rows, stored); got != want {
		c.Errorf("%s: Postgres, Iceberg and its files have %s, want %s; see %v", table, got, want, lake.Others)
	}
}

func layCustomers(t *testing.T, raw harness.Raw) customerTables {
	c := customerTables{people{lake: newLakehouse(t, servers.IcebergOptions{})}, suite.Database(t)}
	c.bed = lay(t, 1, func(s *harness.Stream) {
		s.Raw = raw
		s.Raw.To = suite.Bucket(t, "raw")
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"email": "text", "n": "bigint"}}}
		s.Sinks = append(c.sinks("history", "all"), c.sinks("latest", "latest")...)
	})
	return c
}

func TestErasedCustomersStayErasedAfterEditsRepairsAndNewSinks_Long(t *testing.T) {
	t.Parallel()
	c := layCustomers(t, harness.Raw{}) // its logs would stay for days
	c.set("3", "old")
	c.set("4", "kept")
	c.set("3", "new")
	c.node.Start()
	c.committed()
	request := strings.Fields(c.succeeds("forget --where email=new@x.org --yes --no-wait"))[1]
	harness.Await(t, "the erasure to begin", icebergPatience, func() (string, bool) {
		out := c.succeeds("raw cat")
		return out, !strings.Contains(out, "new@x.org")
	})
	c.node.Stop()

	harness.Exec(c, c.dsn, "DROP TABLE latest")
	stream := &c.node.Streams[0]
	stream.Sinks = append(stream.Sinks, c.sinks("added", "latest")...)
	stream.Decode["value"] = map[string]any{"format": "json", "columns": map[string]string{"email": "text", "n": "text"}}
	c.succeeds("apply --yes")
	c.expect("added", "kept", "kept")
	c.node.Start()
	c.forget(0, "--request "+request, "1 earlier record", "--earlier "+request)
	c.node.Stop()
	c.succeeds("sink rebuild s/db-added")
	c.succeeds("sink rebuild s/lake-added")
	c.expect("history", "kept old", "kept old")
	c.expect("added", "kept", "kept")
	c.succeeds("audit --values --strict")

	c.node.Start()
	c.forget(0, "--earlier "+request+" --yes")
	c.node.Stop()
	c.expect("history", "kept", "kept")
	c.expect("latest", "kept", "kept")

	stream.Sinks[1].Postgres.Table = "moved"
	c.reportsFormerTable()
	stream.Sinks[1].Postgres.Table = "history"
	stream.Sinks[1].Postgres.DSN = suite.Database(t)
	c.reportsFormerTable()
}

// reportsFormerTable checks that a dry run names the table history, and passes with the flag that it suggests.
func (c customerTables) reportsFormerTable() {
	c.Helper()
	code, out := c.node.Ask("forget", "--key", "4")
	suggested := regexp.MustCompile(`--dropped-sink '?(postgres://[^\s']+history)`).FindStringSubmatch(out)
	if code != 3 || suggested == nil {
		c.Fatalf("the former table is not reported; exit code %d:\n%s", code, out)
	}
	c.forget(0, "--key 4 --dropped-sink "+suggested[1])
}

// awaitRetention returns when raw has no address any more.
func (c customerTables) awaitRetention() {
	harness.Await(c, "retention", icebergPatience, func() (string, bool) {
		c.Send(harness.Record{Key: []byte("filler"), Value: []byte("{}")})
		code, out := c.node.Ask("raw", "cat")
		return out, code == 0 && strings.Contains(out, "filler") && !strings.Contains(out, "@x.org")
	})
}

func TestWhereErasesRowsOlderThanRawFromPostgresAndIceberg_Long(t *testing.T) {
	t.Parallel()
	c := layCustomers(t, harness.Raw{Fold: "2s", Retain: "4s"})
	c.set("1", "gone")
	c.set("2", "gone")
	c.set("3", "kept")
	c.succeeds("run --once")
	c.set("2", "moved") // the replica's file keeps the replaced row
	c.node.Start()
	c.awaitRetention()
	const rows = "db-history 2, db-latest 1, lake-history 2, lake-latest 1"
	c.forget(0, "--where email=gone@x.org", rows)
	c.forget(0, "--where email=gone@x.org --yes", rows)
	c.node.Stop()
	c.expect("history", "kept moved", "kept moved")
	c.expect("latest", "kept moved", "kept moved")
	c.succeeds("audit --values")

	harness.Exec(c, c.dsn, "ALTER TABLE history RENAME email TO mail; ALTER TABLE history ADD email text")
	stream := &c.node.Streams[0]
	stream.Sinks = stream.Sinks[1:2]
	c.forget(3, "--where email=kept@x.org", "no sink has the field")
}

func TestWherePointsOutTombstonesAndOtherTopicsOfAReplica_Long(t *testing.T) {
	t.Parallel()
	c := layCustomers(t, harness.Raw{})
	other := suite.Topic(t, 1, nil)
	source := &c.node.Streams[0].Source.Kafka
	source.Topics = append(source.Topics, other.Name)
	suite.Producer(t, other).Send(harness.Record{Key: []byte("ann@x.org")})
	c.set("ann@x.org", "ann")
	c.succeeds("run --once")
	c.forget(0, "--where email=ann@x.org", "1 tombstone has this value as the key", "other topics in the same replica")
	c.forget(0, "--key ann@x.org", "2 records would be removed")
}
