//go:build e2e

package mysql

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// allTypes are the columns of a table with each type in sinkTypes.
const allTypes = `id INT PRIMARY KEY, flag BOOLEAN, tiny TINYINT, whole INT, positive INT UNSIGNED, big BIGINT, huge BIGINT UNSIGNED,
	vintage YEAR, price DECIMAL(20,6), single FLOAT, measure DOUBLE, status VARCHAR(40), body TEXT, choice ENUM('a','b'),
	choices SET('a','b'), doc JSON, digest VARBINARY(16), image BLOB, born DATE, took TIME(6), seen DATETIME(6), seen_second DATETIME,
	changed TIMESTAMP(6) NULL`

// migration alters a table of its own, which has these columns at first.
type migration struct{ table, columns, alter string }

var migrations = []migration{
	{"added", "id INT PRIMARY KEY, v INT", "ADD note VARCHAR(40), ADD active BOOLEAN"},
	{"dropped", "id INT PRIMARY KEY, v INT, former_v INT", "DROP former_v"},
	{"int_to_decimal", "id INT PRIMARY KEY, v INT", "MODIFY v DECIMAL(12,2)"},
	{"wider_decimal", "id INT PRIMARY KEY, v DECIMAL(10,2)", "MODIFY v DECIMAL(12,4)"},
	{"date_to_datetime", "id INT PRIMARY KEY, v DATE", "MODIFY v DATETIME"},
	{"other_case", "id INT PRIMARY KEY, email VARCHAR(40)", "CHANGE email Email VARCHAR(40)"},
	{"other_case_key", "id INT PRIMARY KEY, v INT", "CHANGE id ID INT"},
	{"longer_key", "id INT PRIMARY KEY, day DATE NOT NULL, v INT", "DROP PRIMARY KEY, ADD PRIMARY KEY (id, day)"},
	{"retyped_key", "id INT PRIMARY KEY, v INT", "MODIFY id VARCHAR(36)"},
}

// event is something that happens in the life of a database.
type event struct {
	name   string
	happen func(*testing.T)
}

// series is a database, and the connectors that capture it.
type series struct {
	writer
	connectors []*connector
}

func (s *series) statement(sql string) event {
	return event{sql, func(t *testing.T) { query(t, "USE %s; %s", s.database, sql) }}
}

// kill ends the worker while it sends changes, so that it sends some again.
func (s *series) kill(t *testing.T) {
	s.catchUp(t)
	s.change(t)
	harness.Must(t, worker.Kill())
	s.change(t)
	s.restart(t)
}

func (s *series) restart(t *testing.T) {
	t.Helper()
	harness.Must(t, worker.Start(t.Context()))
	for _, c := range s.connectors {
		c.put(t)
	}
}

// loseBinlog deletes the binlog of some changes before the connectors have read it, so that they take another snapshot.
func (s *series) loseBinlog(t *testing.T, change func(*testing.T)) {
	s.catchUp(t)
	harness.Must(t, worker.Kill())
	change(t)
	query(t, "FLUSH BINARY LOGS")
	current := strings.Fields(query(t, "SHOW BINARY LOG STATUS")[0])[0]
	harness.Await(t, "the old binlog to go", patience, func() (string, bool) { // a reader that is still connected keeps it
		logs := query(t, "PURGE BINARY LOGS TO '%s'; SHOW BINARY LOGS", current)
		return fmt.Sprint(logs), len(logs) == 1
	})
	s.restart(t)
	s.catchUp(t)
}

func (s *series) catchUp(t *testing.T) {
	t.Helper()
	for _, c := range s.connectors {
		c.catchUp(t)
	}
}

// events returns all events in a random order, except that a snapshot follows a table with a BOOLEAN from the binlog.
func (s *series) events() []event {
	events := []event{
		s.statement("TRUNCATE emptied"),
		s.statement("TRUNCATE emptied"),
		{"kill the worker", s.kill},
		{"kill the worker", s.kill},
	}
	for _, m := range migrations {
		events = append(events, s.statement("ALTER TABLE "+m.table+" "+m.alter))
	}
	s.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	half := len(events) / 2
	events = slices.Insert(events, half+s.IntN(half), event{"lose the binlog", func(t *testing.T) { s.loseBinlog(t, s.change) }})
	return slices.Insert(events, s.IntN(half), s.statement("CREATE TABLE later ("+allTypes+")"))
}

// eventsPerLoad is the number of events between two comparisons.
const eventsPerLoad = 4

func TestReplicasFollowADatabaseWithOnlyThePrintedRemedies(t *testing.T) {
	const database = "shop"
	needServers(t)
	chosen := cmp.Or(*seed, rand.Uint64())
	t.Logf("repeat this series with SEED=%d", chosen)
	s := &series{writer: writer{Rand: rand.New(rand.NewPCG(chosen, 0)), database: database}}
	query(t, `CREATE DATABASE %[1]s; USE %[1]s; CREATE TABLE all_types (%[2]s); CREATE TABLE emptied (id INT PRIMARY KEY, v INT);
		CREATE TABLE log (n INT, line TEXT)`, database, allTypes)
	for _, m := range migrations {
		query(t, "CREATE TABLE %s.%s (%s)", database, m.table, m.columns)
	}
	s.change(t)
	s.connectors = []*connector{startConnector(t, "json", database, false, nil), startConnector(t, "avro", database, true, nil)}
	var replicas []*replica
	for _, c := range s.connectors {
		for _, to := range sinks {
			replicas = append(replicas, newReplica(t, c, database+".", to))
		}
	}

	source := dump(t, database)
	forEach(t, "snapshot", replicas, func(t *testing.T, r *replica) {
		r.succeeds(t, "twgd run --once --strict")
		r.succeeds(t, "twgd audit --values --strict")
		r.equals(t, source)
	})
	for events := range slices.Chunk(s.events(), eventsPerLoad) {
		for _, e := range events {
			t.Logf("%.80s", e.name)
			e.happen(t)
			s.change(t)
		}
		s.catchUp(t)
		source = dump(t, database)
		forEach(t, "changes", replicas, func(t *testing.T, r *replica) {
			r.loadAndRepair(t)
			r.equals(t, source)
		})
	}
	forEach(t, "end", replicas, func(t *testing.T, r *replica) { r.succeeds(t, "twgd audit --end-to-end --strict") })
}
