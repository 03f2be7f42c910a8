//go:build e2e

package catalog

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/test/servers"
)

func connect(t *testing.T, dsn string) *DB {
	conn, err := pgconn.Connect(t.Context(), dsn)
	must(t, err)
	t.Cleanup(func() { _ = conn.Conn().Close() }) // the server may have crashed
	return New(conn)
}

func expectBorn(t *testing.T, db *DB, when string, want ...string) {
	t.Helper()
	tables, err := db.Tables(t.Context(), "p", []string{"public.root", "public.narrow"}, nil)
	must(t, err)
	var born []string
	for _, table := range tables {
		for _, p := range table.Parts {
			if p.Born && p.Parent != 0 {
				born = append(born, p.Name)
			}
		}
	}
	slices.Sort(born)
	if !slices.Equal(born, want) {
		t.Errorf("version %d, %s: %v count as created as partitions, want %v", db.Version, when, born, want)
	}
}

// Recovery resets the command numbers of rows, except those in the image of a page that follows a checkpoint.
func TestAttachedPartitionsAreRecognizedAfterACrash_Long(t *testing.T) {
	for _, version18 := range []bool{false, true} {
		server, err := servers.Postgres(t.Context(), servers.PostgresOptions{Version18: version18,
			Settings: map[string]string{"full_page_writes": "on", "synchronous_commit": "on"}})
		must(t, err)
		defer server.Close()
		dsn, err := server.NewDatabase(t.Context())
		must(t, err)
		db := connect(t, dsn)
		for _, transaction := range []string{
			"CREATE TABLE root (id int PRIMARY KEY, name text) PARTITION BY LIST (id); CREATE TABLE narrow (id int) PARTITION BY LIST (id); CREATE TABLE other (id int)",
			"CHECKPOINT",
			"INSERT INTO other VALUES (1); CREATE TABLE born1 PARTITION OF root FOR VALUES IN (1)",
			"CREATE TABLE born2 PARTITION OF root FOR VALUES IN (2)",
			"CREATE TABLE a (LIKE root); INSERT INTO a VALUES (3); ALTER TABLE root ATTACH PARTITION a FOR VALUES IN (3)",
			"CREATE TABLE b (LIKE root INCLUDING ALL); INSERT INTO b VALUES (4); ALTER TABLE root ATTACH PARTITION b FOR VALUES IN (4)",
			"CREATE TABLE c (id int PRIMARY KEY, name text); INSERT INTO c VALUES (5); ALTER TABLE root ATTACH PARTITION c FOR VALUES IN (5)",
			"CREATE TABLE d PARTITION OF root FOR VALUES IN (6)",
			"ALTER TABLE root DETACH PARTITION d; INSERT INTO d VALUES (6); ALTER TABLE root ATTACH PARTITION d FOR VALUES IN (6)",
			"CREATE TABLE e (id int PRIMARY KEY); INSERT INTO e VALUES (7); ALTER TABLE e ADD name text; ALTER TABLE root ATTACH PARTITION e FOR VALUES IN (7)",
			"CREATE TABLE born3 PARTITION OF narrow FOR VALUES IN (1)",
			"CREATE TABLE f (id int); INSERT INTO f VALUES (2); ALTER TABLE narrow ATTACH PARTITION f FOR VALUES IN (2)",
		} {
			must(t, db.Exec(t.Context(), transaction))
		}
		expectBorn(t, db, "before the crash", "born1", "born2", "born3")
		must(t, db.Exec(t.Context(), "DROP TABLE e")) // only command numbers show that its TOAST table was added later
		must(t, server.Crash())
		must(t, server.Start(t.Context()))
		expectBorn(t, connect(t, dsn), "after the crash", "born1", "born2") // nothing tells born3 from f any more
	}
}
