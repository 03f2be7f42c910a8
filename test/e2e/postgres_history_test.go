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

// onBothVersions runs tests in parallel, on one PostgreSQL 15 and one PostgreSQL 18.
func onBothVersions(t *testing.T, tests map[string]func(*testing.T, *servers.PostgresServer)) {
	t.Parallel()
	for _, version18 := range []bool{false, true} {
		server := logicalServer(t, version18, nil)
		for name, test := range tests {
			t.Run(fmt.Sprintf("version 18 %v/%s", version18, name), func(t *testing.T) {
				t.Parallel()
				test(t, server)
			})
		}
	}
}

func TestUnreadChangesSurviveARenameADropAndACopy_Long(t *testing.T) {
	t.Parallel()
	storesUnreadChanges(t, logicalServer(t, false, nil))
}

func TestEveryChangeInTheSlotReachesRaw_Long(t *testing.T) {
	onBothVersions(t, map[string]func(*testing.T, *servers.PostgresServer){
		"between runs":                 storesUnreadChanges,
		"of tables that swap names":    storesChangesOfSwappedTables,
		"of a table that tables names": storesChangesOfANamedTable,
		"of a table altered unseen":    storesChangesThatNoDefinitionFits,
		"through renames and kills":    storesEachChangeOnceThroughRenames,
		"before the first copy":        storesChangesBeforeAFirstCopy,
		"of a table just published":    storesChangesOfATableThatIsDroppedOncePublished,
		"or leaves a gap":              recordsTheGapOfAnUnreadableChange,
		"or a gap while unpublished":   recordsTheGapOfAnAbsentTable,
		"with large values":            looksUpLargeValuesOfUncopiedRows,
		"or reports lost values":       reportsLargeValuesThatCannotBeLookedUp,
		"and outlasts its partition":   keepsExpiredPartitions,
	})
}

// layHistory has a copy of items under each name, with a replica and a history.
func layHistory(t *testing.T, server *servers.PostgresServer, names ...string) *pgBed {
	b := layPostgres(t, server, "SELECT", "public.*")
	for _, name := range names {
		b.exec(strings.ReplaceAll(items, "items", name))
	}
	b.options["migrations"], b.options["copy_mode"] = "follow", "replace"
	b.logEvents()
	return b
}

// changeItems makes the changes that unreadEvents ends with.
func (b *pgBed) changeItems(tables ...string) {
	for _, table := range tables {
		b.exec(fmt.Sprintf("UPDATE %[1]s SET name = 'x' WHERE id = 1; UPDATE %[1]s SET name = 'y' WHERE id = 1; INSERT INTO %[1]s VALUES (3, 'z'); DELETE FROM %[1]s WHERE id = 3", table))
	}
}

const unreadEvents = "r1a r2b u1x u1y c3z d3"

// hasHistory compares the operation, id and name of each event of a table.
func (b *pgBed) hasHistory(table, want string) {
	b.Helper()
	got := harness.Query[string](b, b.replica, fmt.Sprintf(`SELECT concat(_op, _key->>'id', name) FROM events."public.%s" ORDER BY __kafka_offset`, table))
	if strings.Join(got, " ") != want {
		b.Errorf("the history of %s is %s, want %s", table, got, want)
	}
}

// hasReplica compares the id and name of each row of a table's replica.
func (b *pgBed) hasReplica(table, want string) {
	b.Helper()
	got := harness.Query[string](b, b.replica, fmt.Sprintf(`SELECT concat(id, name) FROM "public.%s" ORDER BY id`, table))
	if strings.Join(got, " ") != want {
		b.Errorf("the replica of %s has %s, want %s", table, got, want)
	}
}

func storesUnreadChanges(t *testing.T, server *servers.PostgresServer) {
	names := []string{"renamed", "dropped", "recreated", "copied"}
	b := layHistory(t, server, names...)
	b.twgd(0, "run --once")
	b.changeItems(names...)
	b.exec("ALTER TABLE renamed RENAME TO moved; DROP TABLE dropped, recreated;" + strings.ReplaceAll(items, "items", "recreated"))
	b.twgd(0, "source copy s public.copied")
	b.twgd(0, "run --once --strict", "no longer updated: public.dropped, public.renamed (now public.moved)")
	for _, name := range []string{"renamed", "dropped"} {
		b.hasHistory(name, unreadEvents)
		b.hasReplica(name, "1y 2b")
	}
	b.hasHistory("recreated", unreadEvents+" r1a r2b e")
	b.hasHistory("copied", unreadEvents+" r2b r1y e")

	b.exec("DELETE FROM moved WHERE id = 2")
	b.twgd(0, "source copy s")
	b.twgd(0, "run --once --strict")
	b.hasHistory("moved", "r2b r1y d2 r1y e")
	b.equal("public.moved", "public.recreated", "public.copied")
	b.twgd(0, "audit --end-to-end --strict")
}

func storesChangesOfATableThatIsDroppedOncePublished(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server, "items")
	b.twgd(0, "run --once")
	b.exec(strings.ReplaceAll(items, "items", "brief") + `
		CREATE FUNCTION use_and_drop() RETURNS event_trigger LANGUAGE plpgsql AS
			$$ BEGIN INSERT INTO public.brief VALUES (3, 'z'); DROP TABLE public.brief; END $$;
		CREATE EVENT TRIGGER published ON ddl_command_end WHEN TAG IN ('ALTER PUBLICATION') EXECUTE FUNCTION use_and_drop()`)
	b.twgd(0, "run --once")
	b.hasHistory("brief", "c3z")
}

func storesChangesBeforeAFirstCopy(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server, "items")
	b.exec("CREATE PUBLICATION twgd FOR ALL TABLES")
	b.twgd(0, "run --once")
	b.exec(strings.ReplaceAll(items, "items", "brief") + strings.ReplaceAll(items, "items", "lasting"))
	b.changeItems("brief", "lasting")
	holder := b.holdOpen("DROP TABLE brief")
	b.node.Start()
	b.statusSays(fmt.Sprint("process ", holder.PgConn().PID()))
	b.node.Kill()
	_, err := holder.Exec(t.Context(), "COMMIT")
	harness.Must(t, err)
	b.twgd(0, "run --once --strict")
	const changes = "c1a c2b u1x u1y c3z d3"
	b.hasHistory("brief", changes)
	b.hasReplica("brief", "1y 2b")
	b.hasHistory("lasting", changes+" r2b r1y")
	b.twgd(0, "audit --end-to-end --strict")
}

func storesChangesOfSwappedTables(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server, "blue", "green")
	b.twgd(0, "run --once")
	b.changeItems("blue")
	b.exec("DELETE FROM green WHERE id = 1; ALTER TABLE blue RENAME TO tmp; ALTER TABLE green RENAME TO blue; ALTER TABLE tmp RENAME TO green")
	b.twgd(0, "run --once --strict")
	b.hasHistory("blue", unreadEvents+" r2b e")
	b.hasHistory("green", "r1a r2b d1 r2b r1y e")
	b.equal("public.blue", "public.green")
	b.twgd(0, "audit --end-to-end --strict")
}

func storesChangesOfANamedTable(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server, "first")
	b.options["tables"] = []string{"public.first"}
	b.twgd(0, "run --once")
	b.changeItems("first")
	b.exec("ALTER TABLE first RENAME TO second")
	b.options["tables"] = []string{"public.second"}
	b.twgd(0, "run --once --strict")
	b.hasHistory("first", unreadEvents)

	b.exec("DELETE FROM second WHERE id = 1; DROP TABLE second")
	b.twgd(1, "run --once", "table public.second does not exist")
	b.hasHistory("second", "r2b r1y d1")
}

func storesChangesThatNoDefinitionFits(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server, "items")
	b.twgd(0, "run --once")
	b.changeItems("items")
	b.exec("ALTER TABLE items RENAME TO goods; ALTER TABLE goods RENAME id TO number; ALTER TABLE goods RENAME name TO title; UPDATE goods SET title = 'late' WHERE number = 2")
	b.twgd(0, "run --once --strict")
	awaitRows(t, b.replica, `SELECT concat(_op, number, title) FROM events."public.items" WHERE title IS NOT NULL`, "u2late")
	b.hasReplica("items", "1y 2b")
	b.equal("public.goods")
	b.twgd(0, "audit --end-to-end --strict")
	b.twgd(0, "sink rebuild s/db")
	b.hasReplica("items", "1y 2b")
}

func storesEachChangeOnceThroughRenames(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server, "t0")
	b.exec("CREATE VIEW target AS TABLE t0")
	b.node.Start()
	b.converges("public.t0")
	const rounds, inserts = 4, 400
	histories := `SELECT id, _op FROM events."public.t0"`
	for round := 1; round <= rounds; round++ {
		writing := harness.Connect(t, b.source).PgConn().Exec(t.Context(), fmt.Sprintf(
			`DO $$ BEGIN FOR i IN 1..%d LOOP INSERT INTO target VALUES (%d + i); COMMIT; PERFORM pg_sleep(0.005); END LOOP; END $$`, inserts, round*inserts))
		b.exec(fmt.Sprintf("ALTER TABLE t%d RENAME TO t%d", round-1, round))
		b.node.Says(sourcePatience, fmt.Sprintf("(now public.t%d)", round))
		if round%2 == 0 {
			b.node.Kill()
			b.node.Start()
		}
		harness.Must(t, writing.Close())
		b.converges(fmt.Sprint("public.t", round))
		histories += fmt.Sprintf(` UNION ALL SELECT id, _op FROM events."public.t%d"`, round)
	}
	awaitRows(t, b.replica, "SELECT count(*) || ' ' || count(DISTINCT id) FROM ("+histories+") e WHERE _op = 'c'", fmt.Sprint(rounds*inserts, " ", rounds*inserts))
	b.statusSays("public.t0 (now public.t4)")
	b.node.Stop()
	b.options["exclude_tables"] = []string{"public.t0", "public.t1", "public.t2", "public.t3"}
	if printed := b.twgd(0, "run --once --strict"); strings.Contains(printed, "no longer updated") {
		t.Errorf("exclude_tables does not end the warning:\n%s", printed)
	}
}

func recordsTheGapOfAnUnreadableChange(t *testing.T, server *servers.PostgresServer) {
	b := layUnchecked(t, server, items, "public.items")
	b.logEvents()
	b.twgd(0, "run --once")
	b.changeItems("items")
	b.exec("INSERT INTO items VALUES (4, " + invalidText + "); DELETE FROM items WHERE id = 4")
	b.twgd(1, "run --once", "twgd source copy s -c")
	b.twgd(0, "source copy s")
	b.twgd(0, "run --once -o json", `"gaps": 1`)
	b.hasHistory("items", unreadEvents+" r2b r1y e")
}

const largeRows = `CREATE TABLE docs (id int PRIMARY KEY, name text, body text); ALTER TABLE docs ALTER body SET STORAGE EXTERNAL;
	INSERT INTO docs SELECT i, 'a', repeat(i::text, 6000) FROM generate_series(1, 3) i;`

func looksUpLargeValuesOfUncopiedRows(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, largeRows, "public.docs")
	b.options["copy"] = false
	b.logEvents()
	s, lake := &b.node.Streams[0], harness.Dir(t)
	s.Sinks = append(s.Sinks, harness.Sink{Name: "lake", Other: map[string]any{"delta": map[string]any{"to": "file://" + lake, "keep": "latest"}}})
	b.twgd(0, "run --once")
	b.exec("UPDATE docs SET name = 'b' WHERE id = 1; UPDATE docs SET id = 4 WHERE id = 2; INSERT INTO docs VALUES (5, 'a', repeat('5', 6000)); UPDATE docs SET name = 'b' WHERE id = 5")
	b.twgd(0, "run --once --strict")
	b.node.Start()
	for _, name := range []string{"c", "d"} {
		b.exec("UPDATE docs SET name = '" + name + "' WHERE id = 3")
		b.converges("public.docs")
	}
	b.slotAdvances()
	b.node.Stop()
	b.twgd(0, "run --once --strict")
	b.hasHistory("docs", "u1b d2 c4a c5a u5b r1b r4a u3c r3c u3d")
	var inLake []string
	harness.Must(t, servers.DeltaPython(t.Context(), queryDelta, nil, &inLake, lake, "concat(id, name, body)"))
	slices.Sort(inLake)
	if want := harness.Query[string](t, b.source, "SELECT concat(id, name, body) FROM docs ORDER BY id"); !slices.Equal(inLake, want) {
		t.Errorf("the lake has %.80q, want %.80q", inLake, want)
	}
	b.twgd(0, "audit --end-to-end --strict")
}

func reportsLargeValuesThatCannotBeLookedUp(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, largeRows+"CREATE PUBLICATION twgd FOR TABLE docs")
	b.exec("CREATE ROLE " + b.slot + " LOGIN REPLICATION")
	b.options["copy"], b.options["dsn"] = false, strings.Replace(b.source, "postgres@", b.slot+"@", 1)
	b.twgd(0, "run --once")
	b.exec("UPDATE docs SET name = 'b'")
	b.node.Start()
	b.statusSays("could not be looked up; run `twgd source copy s public.docs")
	b.slotAdvances()
	awaitRows(t, b.replica, `SELECT count(*)::text FROM "public.docs"`, "3")
	b.twgd(3, "audit --values", "the value is lost")
	b.exec("GRANT SELECT ON docs TO " + b.slot)
	b.twgd(0, "source copy s public.docs")
	b.converges("public.docs")
}

func keepsExpiredPartitions(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server)
	both := func(sql string) {
		b.exec(strings.ReplaceAll(sql, "@", "kept") + ";" + strings.ReplaceAll(sql, "@", "exact"))
	}
	both(partitionedTable + "; INSERT INTO @ VALUES (21)")
	b.options["keep_expired"], b.options["exclude_tables"] = []string{"*.kept", "*.typo"}, []string{"*.*_b"}
	b.twgd(0, "validate --connect", "keep_expired match no partitioned table: *.typo")
	b.twgd(0, "run --once")
	both("INSERT INTO @ VALUES (2); DROP TABLE @_a; ALTER TABLE @ DETACH PARTITION @_b; TRUNCATE @_empty; INSERT INTO @ VALUES (22), (23); DELETE FROM @ WHERE id = 23")
	both(createPartition + "; INSERT INTO @ VALUES (31); DROP TABLE @_new")
	b.twgd(0, "run --once --strict", "keep_expired does not list the table")
	const rows = "1x 2x 11x 21x 22x 31x"
	b.hasHistory("kept", "r1x r11x r21x c2x c22x c23x d23 c31x")
	b.hasReplica("kept", rows)
	b.equal("public.exact")
	b.twgd(0, "audit --strict")
	b.twgd(0, "audit --end-to-end --strict", "has kept 5 rows")

	b.twgd(0, "source copy s")
	b.twgd(0, "run --once --strict")
	b.twgd(0, "sink rebuild s/db")
	b.hasReplica("kept", rows)
	harness.Exec(t, b.replica, `DELETE FROM "public.kept" WHERE id = 1`)
	b.twgd(3, "audit --end-to-end")
	b.twgd(0, "apply --yes")

	b.exec("ALTER TABLE kept ALTER name DROP DEFAULT, ALTER name TYPE int USING 7")
	b.twgd(1, "run --once", "--allow-loss")
	b.hasReplica("kept", rows)
}

func recordsTheGapOfAnAbsentTable(t *testing.T, server *servers.PostgresServer) {
	const gap = "out of the publication or the selection"
	b := layHistory(t, server, "items")
	b.twgd(0, "run --once")
	for _, tables := range []string{"TABLE items, TABLES IN SCHEMA public", "TABLE items (id, name)", "TABLE items WHERE (id > 0)"} {
		b.exec("ALTER PUBLICATION twgd SET " + tables)
		b.twgd(0, "run --once --strict")
	}
	b.twgd(0, "audit --end-to-end --strict")

	b = layHistory(t, server, "items")
	b.twgd(0, "run --once")
	b.changeItems("items")
	b.exec("ALTER PUBLICATION twgd DROP TABLE items")
	b.exec("DELETE FROM items WHERE id = 2")
	b.twgd(0, "run --once")
	b.hasHistory("items", unreadEvents+" r1y e")
	b.twgd(3, "audit", gap)

	b = layHistory(t, server, "items", "other")
	for _, sql := range []string{"CREATE SCHEMA away", "ALTER TABLE items SET SCHEMA away", "DELETE FROM away.items WHERE id = 2", "ALTER TABLE away.items SET SCHEMA public"} {
		b.exec(sql)
		b.twgd(0, "run --once")
	}
	b.hasReplica("items", "1a")
	b.twgd(3, "audit", gap)
}
