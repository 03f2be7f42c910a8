//go:build e2e

package e2e

import (
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// derivedReplica keeps the latest rows of the last of some tables, which are named a, b and so on.
func derivedReplica(t *testing.T, options harness.Postgres, queries ...string) replica {
	r := layReplica(t, decodingOf(true, map[string]any{"unwrap": "debezium", "truncates": "apply"}), "", options)
	r.derive(queries...)
	return r
}

func (r replica) derive(queries ...string) {
	s := &r.node.Streams[0]
	s.Tables = nil
	for i, query := range queries {
		name := string(rune('a' + i))
		s.Tables = append(s.Tables, harness.Table{Name: name, SQL: query})
		for k := range s.Sinks {
			s.Sinks[k].From = name
		}
	}
}

func TestLatestRowsOfADerivedTable_Long(t *testing.T) {
	t.Parallel()
	changeDerivedRows(derivedReplica(t, harness.Postgres{}, filteredShares...), "db")
}

// inTheLake adds an Iceberg and a Delta sink to a replica. The result returns the rows of both, as pyiceberg and
// deltalake read them.
func (r replica) inTheLake() (read func(columns ...string) []string) {
	l, dir, s := newLakehouse(r.T, servers.IcebergOptions{}), harness.Dir(r.T), &r.node.Streams[0]
	s.Sinks = append(s.Sinks, l.sink(map[string]any{"keep": "latest"})[0],
		harness.Sink{Name: "delta", Deadline: "1h", Other: map[string]any{"delta": map[string]any{"to": "file://" + dir, "keep": "latest"}}})
	deltalake, err := servers.DeltaPythonPath(r.Context())
	harness.Must(r.T, err)
	const script = `sys.path.append(sys.argv[1])
import deltalake, pyarrow
delta = pyarrow.table(deltalake.QueryBuilder().register("t", deltalake.DeltaTable(sys.argv[2])).execute("select * from t").read_all())
print(json.dumps([sorted(" ".join(str(row[c]) for c in sys.argv[3:]) for row in t.to_pylist()) for t in (catalog().load_table("sales.orders").scan().to_arrow(), delta)]))`
	return func(columns ...string) []string {
		var tables [2][]string
		harness.Must(r.T, l.catalog.Python(r.Context(), script, nil, &tables, append([]string{deltalake, dir}, columns...)...))
		r.compare("deltalake", tables[1], tables[0])
		return tables[0]
	}
}

func TestLatestRowsOfADerivedTableInTheLake_Long(t *testing.T) {
	t.Parallel()
	r := derivedReplica(t, harness.Postgres{})
	read := r.inTheLake()
	r.derive(filteredShares...)
	changeDerivedRows(r, "db", "lake", "delta")
	r.compare("pyiceberg", read("id", "n", "about"), []string{"1 2.000000000000000000 one", "2 1.000000000000000000 two", "5 0E-18 five"})
}

func TestRowsReturnToTheLakeWithTheirUnchangedValues_Long(t *testing.T) {
	t.Parallel()
	r := derivedReplica(t, harness.Postgres{})
	read, s := r.inTheLake(), &r.node.Streams[0]
	s.Sinks = s.Sinks[1:]
	r.derive("select id, n, bio as about from s where n > 0")
	const unchanged = `,"bio":` + placeholder
	r.load(changeEvent(1, `"n":1,"bio":"shown"`), changeEvent(2, `"n":1,"bio":"stale"`), changeEvent(3, `"n":1,"bio":"moved"`), changeEvent(5, `"n":0,"bio":"private"`))
	r.load(changeEvent(1, `"n":0`+unchanged), changeEvent(2, `"n":0,"bio":"hidden"`), withHeader(changeEvent(3, ""), "__debezium.newkey", `{"id":4}`))
	r.load(changeEvent(1, `"n":2`+unchanged), changeEvent(2, `"n":2`+unchanged), withHeader(changeEvent(4, `"n":2`+unchanged), "__debezium.oldkey", `{"id":3}`))
	r.compare("pyiceberg", read("id", "about"), []string{"1 shown", "2 hidden", "4 moved"})
	r.expect(0, "6 rows compared with raw, 0 differences", "audit", "--values")

	r.node.Start()
	r.expect(0, "", "forget", "--where", "after.bio=private", "--reason", "test", "--yes")
	r.expect(0, "", "forget", "--where", "after.bio=hidden", "--reason", "test", "--yes")
	r.stop()
	r.load(changeEvent(5, `"n":1`+unchanged), changeEvent(1, `"n":3,"bio":`))
	r.load(changeEvent(1, `"n":4`+unchanged))
	r.compare("pyiceberg", read("id", "about"), []string{"1 None", "2 None", "4 moved", "5 None"})
	r.expect(3, "column about: the value is lost", "audit", "--values")
}

var filteredShares = []string{"select * from s where state = 'on'", "select 100 / n as share, bio as about from a"}

func changeDerivedRows(r replica, sinks ...string) {
	compared := func(rows int) string { return fmt.Sprintf("%d rows compared with raw, 0 differences", rows*len(sinks)) }
	const unchanged = `,"bio":` + placeholder
	r.load(changeEvent(9, `"state":"on","n":1,"bio":"truncated"`), truncateEvent,
		changeEvent(1, `"state":"on","n":1,"bio":"one"`), changeEvent(2, `"state":"on","n":1,"bio":"two"`), changeEvent(3, `"state":"on","n":1,"bio":"three"`),
		changeEvent(4, `"state":"on","n":1,"bio":"old"`), changeEvent(5, `"state":"off","n":0,"bio":"five"`))
	r.expect(0, "", "validate", "--connect")
	r.load(changeEvent(1, `"state":"on","n":2`+unchanged), changeEvent(2, `"state":"off","n":1`+unchanged), changeEvent(3, ""),
		changeEvent(4, `"state":"on","n":0,"bio":"new"`))
	r.has("id, share::int, about", "1 50 one", "4 100 old")
	r.expect(3, "offset 10: the latest record of its key was rejected", "audit", "--values")

	r.load(changeEvent(4, `"state":"on","n":4`+unchanged))
	r.has("id, share::int, about", "1 50 one", "4 25 new")
	r.expect(0, compared(2), "audit", "--values")
	harness.Exec(r.T, r.dsn, "UPDATE orders SET about = 'wrong' WHERE id = 1")
	r.expect(3, "offset 7, column about", "audit", "--values")

	r.derive("select * from s where id <> 4", "select n, bio as about from a")
	r.node.Start()
	for _, sink := range sinks {
		r.expect(0, "", "sink", "rebuild", "s/"+sink)
	}
	r.has("id, share, n, about", "1 2 one", "2 1 two", "5 0 five")
	r.expect(0, compared(3), "audit", "--values")
}

func TestDerivedReplicaNeverTakesAnUnchangedValueForNull_Long(t *testing.T) {
	t.Parallel()
	r := derivedReplica(t, harness.Postgres{}, "select id, bio from s where n > 0 or bio is null")
	const unchanged = `,"bio":` + placeholder
	r.load(changeEvent(1, `"n":0,"bio":"long"`), changeEvent(2, `"n":1,"bio":"long"`), changeEvent(1, `"n":0`+unchanged))
	r.has("id, bio", "2 long")
	r.expect(0, "where: the update leaves out the unchanged value of", "quarantine", "cat")
	r.load(changeEvent(1, `"n":1`+unchanged))
	r.expect(3, "offset 3, column bio: the value is lost", "audit", "--values")
}
