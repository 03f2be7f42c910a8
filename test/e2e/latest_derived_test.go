//go:build e2e

package e2e

import (
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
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

func TestLatestRowsOfADerivedTable(t *testing.T) {
	t.Parallel()
	changeDerivedRows(derivedReplica(t, harness.Postgres{}, filteredShares...), "db")
}

// The audit compares the rows of the Delta table with the same derivation that those in Postgres are compared with.
func TestLatestRowsOfADerivedTableInTheLake_Long(t *testing.T) {
	t.Parallel()
	r := derivedReplica(t, harness.Postgres{})
	s := &r.node.Streams[0]
	s.Sinks = append(s.Sinks, harness.Sink{Name: "lake", Deadline: "1h", Other: map[string]any{"delta": map[string]any{"to": "file://" + harness.Dir(t), "keep": "latest", "roll": map[string]any{"age": "1s"}}}})
	r.derive(filteredShares...)
	changeDerivedRows(r, "db", "lake")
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
