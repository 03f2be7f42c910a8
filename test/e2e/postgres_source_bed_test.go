//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// logicalServer starts a PostgreSQL that a Postgres source can read.
func logicalServer(t *testing.T, version18 bool, settings map[string]string) *servers.PostgresServer {
	t.Helper()
	suite.NeedsOurOwn(t, servers.EnvPG)
	all := map[string]string{"wal_level": "logical", "fsync": "off", "max_replication_slots": "40", "max_wal_senders": "40", "wal_writer_delay": "10ms"}
	maps.Copy(all, settings)
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{Settings: all, Version18: version18})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	return server
}

// pgBed is a stream from a Postgres source into a Postgres replica.
type pgBed struct {
	*testing.T
	source, replica string // DSNs
	slot            string
	options         map[string]any // source.postgres
	node            *harness.Node
}

// layPostgres creates a database with the given statements, and a node that is to read the tables.
func layPostgres(t *testing.T, server *servers.PostgresServer, sql string, tables ...string) *pgBed {
	t.Helper()
	source, err := server.NewDatabase(t.Context())
	harness.Must(t, err)
	b := &pgBed{T: t, source: source, replica: suite.Database(t)}
	b.exec(sql)
	b.slot = b.value("SELECT current_database()")
	b.options = map[string]any{"dsn": source, "slot": b.slot, "publication": "twgd", "tables": tables, "discover": "200ms"}
	stream := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + harness.Dir(t)}, Sinks: []harness.Sink{
		{Name: "db", Postgres: &harness.Postgres{DSN: b.replica, Table: "{topic}", Rows: "typed", Keep: "latest", Batch: map[string]any{"age": "50ms"}}}}}
	stream.Source.Other = map[string]any{"postgres": b.options}
	b.node = suite.Node(t, "a", stream)
	return b
}

func (b *pgBed) exec(sql string) {
	b.Helper()
	harness.Exec(b, b.source, sql)
}

// value returns the result of a query on the source, as text.
func (b *pgBed) value(sql string) string {
	b.Helper()
	return harness.Query[string](b, b.source, "SELECT coalesce(("+sql+")::text, 'null')")[0]
}

// await waits until a condition holds on the source.
func (b *pgBed) await(what, condition string) {
	b.Helper()
	harness.Await(b, what, sourcePatience, func() (string, bool) { return condition, b.value(condition) == "true" })
}

// twgd runs a command, which must exit with a code and print some words.
func (b *pgBed) twgd(code int, args string, words ...string) string {
	b.Helper()
	got, printed := b.node.Ask(strings.Fields(args)...)
	if got != code || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(printed, w) }) {
		b.Fatalf("twgd %s exits with code %d, want %d and %q:\n%s", args, got, code, words, printed)
	}
	return printed
}

// difference returns the first rows that only a table or only its replica has. The source's server converts the
// replica's values to the table's types, and compares their text.
func (b *pgBed) difference(table string) string {
	b.Helper()
	replica := harness.Connect(b, b.replica)
	defer replica.Close(b.Context())
	var rows string
	if err := replica.QueryRow(b.Context(), "SELECT coalesce(jsonb_agg(r), '[]')::text FROM "+pgx.Identifier{table}.Sanitize()+" r").Scan(&rows); err != nil {
		return err.Error()
	}
	return strings.Join(harness.Query[string](b, b.source, fmt.Sprintf(`WITH
		source AS (SELECT t::text FROM %[1]s t), replica AS (SELECT t::text FROM jsonb_populate_recordset(NULL::%[1]s, $1::jsonb) t)
		(SELECT 'source:  ' || left(t, 2000) FROM (TABLE source EXCEPT ALL TABLE replica) d ORDER BY 1 LIMIT 3) UNION ALL
		(SELECT 'replica: ' || left(t, 2000) FROM (TABLE replica EXCEPT ALL TABLE source) d ORDER BY 1 LIMIT 3)`,
		pgx.Identifier(strings.SplitN(table, ".", 2)).Sanitize()), rows), "\n")
}

// equal compares tables with their replicas now.
func (b *pgBed) equal(tables ...string) {
	b.Helper()
	for _, table := range tables {
		if d := b.difference(table); d != "" {
			b.Fatalf("%s differs from its replica:\n%s", table, d)
		}
	}
}

// converges waits until the replicas equal their tables.
func (b *pgBed) converges(tables ...string) {
	b.Helper()
	for _, table := range tables {
		harness.Await(b, "the replica of "+table, 2*time.Minute, func() (string, bool) {
			d := b.difference(table)
			return d, d == ""
		})
	}
}

// logEvents adds a sink that appends every event to a table of the same name in the schema events.
func (b *pgBed) logEvents() {
	harness.Exec(b, b.replica, "CREATE SCHEMA events")
	s := &b.node.Streams[0]
	s.Sinks = append(s.Sinks, harness.Sink{Name: "events", Postgres: &harness.Postgres{DSN: b.replica, Table: "events.{topic}", Rows: "typed", Batch: map[string]any{"age": "50ms"}}})
}

// operations returns the _op of each logged event of a table, in order.
func (b *pgBed) operations(table string) string {
	b.Helper()
	return harness.Query[string](b, b.replica, "SELECT coalesce(string_agg(_op, '' ORDER BY __kafka_offset), '') FROM "+pgx.Identifier{"events", table}.Sanitize())[0]
}
