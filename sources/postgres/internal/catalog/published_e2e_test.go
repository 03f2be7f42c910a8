//go:build e2e

package catalog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/test/servers"
)

const publishable = `CREATE SCHEMA other; CREATE TABLE plain (id int, gone int, n int, twice int GENERATED ALWAYS AS (2 * id) STORED); ALTER TABLE plain DROP gone;
	CREATE TABLE heir () INHERITS (plain); CREATE UNLOGGED TABLE scratch (id int);
	CREATE TABLE root (id int, n int) PARTITION BY LIST (id); CREATE TABLE other.middle PARTITION OF root DEFAULT PARTITION BY LIST (n);
	CREATE TABLE leaf PARTITION OF other.middle DEFAULT; CREATE UNLOGGED TABLE other.fast PARTITION OF root FOR VALUES IN (1)`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestPublishedTablesAreThoseOfTheServersView_Long(t *testing.T) {
	for _, version18 := range []bool{false, true} {
		server, err := servers.Postgres(t.Context(), servers.PostgresOptions{Version18: version18})
		must(t, err)
		defer server.Close()
		dsn, err := server.NewDatabase(t.Context())
		must(t, err)
		conn, err := pgconn.Connect(t.Context(), dsn)
		must(t, err)
		db := New(conn)
		must(t, db.Exec(t.Context(), publishable))
		for _, tables := range []string{"ALL TABLES", "TABLE plain", "TABLE ONLY plain (id) WHERE (n > 0)", "TABLE root", "TABLE other.middle", "TABLE leaf (n)",
			"TABLE root, leaf WHERE (n > 1)", "TABLES IN SCHEMA public", "TABLES IN SCHEMA other", "TABLES IN SCHEMA public, TABLE ONLY plain WHERE (n > 2)",
			"TABLES IN SCHEMA other, TABLE leaf WHERE (n > 3)", db.since(18, "TABLE ONLY plain (id, twice)", "TABLE heir")} {
			for _, option := range []string{"publish_via_partition_root", "publish = 'insert'", db.since(18, "publish_generated_columns = stored", "publish = ''")} {
				statement := fmt.Sprintf("CREATE PUBLICATION p FOR %s WITH (%s)", tables, option)
				must(t, db.Exec(t.Context(), "DROP PUBLICATION IF EXISTS p;"+statement))
				got, want := published(t, db), inView(t, db)
				if !slices.Equal(got, want) {
					t.Errorf("version %d, %s:\n got %q\nwant %q", db.Version, statement, got, want)
				}
			}
		}
	}
}

func published(t *testing.T, db *DB) (lines []string) {
	tables, err := db.Tables(t.Context(), "p", nil, nil)
	must(t, err)
	for i := range tables {
		table, err := db.WithFilter(t.Context(), &tables[i])
		must(t, err)
		var columns []string
		for _, c := range table.Relation().Columns {
			columns = append(columns, c.Name)
		}
		lines = append(lines, fmt.Sprint(table.Name, columns, table.filter))
	}
	return lines
}

func inView(t *testing.T, db *DB) (lines []string) {
	// The view of PostgreSQL 15 lists generated columns, although the server does not send them.
	rows, err := query[struct {
		Name, RowFilter string
		Columns         []string
	}](t.Context(), db, `SELECT DISTINCT schemaname || '.' || tablename AS name, rowfilter, `+db.since(18, "attnames", "array_remove(attnames, 'twice')")+` AS columns
		FROM pg_publication_tables ORDER BY 1`)
	must(t, err)
	for _, r := range rows {
		lines = append(lines, fmt.Sprint(r.Name, r.Columns, r.RowFilter))
	}
	return lines
}
