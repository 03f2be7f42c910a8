//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestPostgresCopiesRunBesideChanges_Long(t *testing.T) {
	t.Parallel()
	for _, version18 := range []bool{false, true} {
		server := logicalServer(t, version18, map[string]string{"autovacuum": "off"})
		tests := map[string]func(*testing.T, *servers.PostgresServer){
			"resumes after a kill":           copyResumesAfterAKill,
			"waits only for its own writers": copyWaitsForItsWriters,
			"before large values arrive":     auditWaitsForTheCopyOfALargeValue,
			"gives way to a lock":            readsGiveWay,
			"stops repeating a snapshot":     copyStopsRepeating,
			"under writes":                   copiesUnderWrites,
		}
		if version18 {
			tests["replaces rows"], tests["with constraints"] = copyReplacesRows, copyMeetsConstraints
		}
		for name, test := range tests {
			t.Run(fmt.Sprintf("version 18 %v/%s", version18, name), func(t *testing.T) { test(t, server) })
		}
	}
}

// invalidText stops a copy at its row, in a database from layUnchecked.
const invalidText = `E'\xff'`

// layUnchecked is like layPostgres, with a database that stores any bytes as text.
func layUnchecked(t *testing.T, server *servers.PostgresServer, sql string, tables ...string) *pgBed {
	b := layPostgres(t, server, "SELECT", tables...)
	b.exec("CREATE DATABASE " + b.slot + "_ascii TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C'")
	b.source = strings.Replace(b.source, b.slot, b.slot+"_ascii", 1) + "&client_encoding=UTF8"
	b.options["dsn"], b.options["copy_mode"] = b.source, "replace"
	b.exec(sql)
	return b
}

func (b *pgBed) statusSays(text string) {
	b.Helper()
	harness.Await(b, "the status "+text, sourcePatience, func() (string, bool) {
		_, printed := b.node.Ask("status")
		return printed, strings.Contains(printed, text)
	})
}

// slotAdvances waits until the slot has passed the server's present position.
func (b *pgBed) slotAdvances() {
	b.Helper()
	b.await("the slot", fmt.Sprintf("SELECT confirmed_flush_lsn >= '%s' FROM pg_replication_slots WHERE slot_name = '%s'", b.value("pg_current_wal_lsn()"), b.slot))
}

func copyResumesAfterAKill(t *testing.T, server *servers.PostgresServer) {
	b := layUnchecked(t, server, items+`; CREATE EXTENSION citext; CREATE TABLE docs (id int, tag citext, name text, body text, PRIMARY KEY (tag, id));
		ALTER TABLE docs ALTER body SET STORAGE EXTERNAL;
		INSERT INTO docs SELECT n, 'it''s', CASE n WHEN 5000 THEN `+invalidText+` ELSE repeat('n', 100) END, CASE WHEN n IN (5500, 5501) THEN repeat('large', 2000) END
		FROM generate_series(1, 6000) n; DELETE FROM docs WHERE id <= 100`, "public.docs", "public.items")
	b.exec("VACUUM (INDEX_CLEANUP ON) docs")
	b.logEvents()
	b.node.Start()
	b.statusSays("correct the row")
	b.exec("INSERT INTO items VALUES (3, 'c')")
	b.converges("public.items")
	b.slotAdvances()
	b.node.Kill()

	b.exec("UPDATE docs SET name = repeat('m', 200), id = CASE id WHEN 5500 THEN 1 ELSE id END WHERE body IS NOT NULL")
	if page := b.value("SELECT max((ctid::text::point)[0]) FROM docs WHERE body IS NOT NULL"); len(page) > 1 {
		t.Fatalf("the rows are on page %s, which was not copied", page)
	}
	b.twgd(1, "run --once", "copying public.docs")
	b.exec("DELETE FROM docs WHERE id = 5000")
	b.twgd(6, "audit --end-to-end", "it is being copied")
	b.twgd(0, "run --once --strict")
	b.equal("public.docs")
	awaitRows(t, b.replica, `SELECT count(*)::text FROM events."public.docs" WHERE _op IN ('r', 't', 'e') AND body IS NULL`, "5897")
	b.audit(0)
}

func auditWaitsForTheCopyOfALargeValue(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+largeRows, "public.items")
	b.twgd(0, "run --once")
	writer := harness.Connect(t, b.source)
	_, err := writer.Exec(t.Context(), "BEGIN; INSERT INTO docs VALUES (9)")
	harness.Must(t, err)
	b.options["tables"] = []string{"public.docs", "public.items"}
	b.node.Start()
	b.statusSays("waiting for the open transaction")
	b.exec("UPDATE docs SET name = 'b' WHERE id = 1")
	awaitRows(t, b.replica, `SELECT name FROM "public.docs"`, "b")
	b.twgd(6, "audit --values", "the copy of the table has not delivered it yet")
	_, err = writer.Exec(t.Context(), "COMMIT")
	harness.Must(t, err)
	b.converges("public.docs")
	b.twgd(0, "audit --values")
}

func copyWaitsForItsWriters(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"; CREATE TABLE busy (id int PRIMARY KEY); CREATE TABLE calm (LIKE busy INCLUDING ALL); INSERT INTO calm VALUES (1)", "public.items")
	b.twgd(0, "run --once")
	writer := harness.Connect(t, b.source)
	_, err := writer.Exec(t.Context(), "BEGIN; INSERT INTO busy VALUES (1)") // which precedes the publication, and has no event
	harness.Must(t, err)
	b.options["tables"] = []string{"public.busy", "public.calm", "public.items"}
	b.node.Start()
	b.statusSays(fmt.Sprint("copying public.busy: 0% (0 rows), waiting for the open transaction of process ", writer.PgConn().PID()))
	b.exec("INSERT INTO items VALUES (3, 'c')")
	b.converges("public.calm", "public.items")
	b.slotAdvances()
	_, err = writer.Exec(t.Context(), "COMMIT")
	harness.Must(t, err)
	b.converges("public.busy")
}

func readsGiveWay(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE slow AS SELECT generate_series(1, 50000) AS n; ALTER TABLE slow REPLICA IDENTITY FULL;
		CREATE PUBLICATION twgd FOR TABLE slow WHERE (md5(repeat('x', 20000000 + n)) <> '')`, "public.slow") // takes hours
	b.logEvents()
	b.node.Streams[0].Sinks = b.node.Streams[0].Sinks[1:]
	migrate := func(sql string) {
		b.await("a read", `EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'twgd'
			AND state = 'active' AND query LIKE '%md5(%' AND query NOT LIKE '%LIMIT 0')`)
		b.exec("SET lock_timeout = '90s'; " + sql)
	}
	audited := make(chan string, 1)
	b.options["copy"] = false
	b.twgd(0, "run --once")
	go func() {
		_, printed := b.node.Ask("audit", "--end-to-end")
		audited <- printed
	}()
	migrate("ALTER TABLE slow ADD note text")
	if printed := <-audited; !strings.Contains(printed, "gave way to process") {
		t.Errorf("the audit prints:\n%s", printed)
	}
	b.twgd(0, "source copy s public.slow")
	b.node.Start()
	migrate("TRUNCATE slow; INSERT INTO slow VALUES (1)")
	awaitRows(t, b.replica, `SELECT concat(_op, n) FROM events."public.slow" ORDER BY __kafka_offset`, "t", "c1", "t", "r1")
}

func copyStopsRepeating(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE big AS SELECT generate_series(1, 50) AS n, repeat('x', 100000) AS body; ALTER TABLE big REPLICA IDENTITY FULL;
		CREATE PUBLICATION twgd FOR TABLE big WHERE (repeat('x', n / 50 * 2000000000) = '')`, "public.big") // fails at the last row
	b.node.Streams[0].Sinks = nil
	b.twgd(1, "run --once", "copying public.big: its snapshot was interrupted 3 times")
}

func copiesUnderWrites(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE parts (id int PRIMARY KEY, n int, body text) PARTITION BY HASH (id); ALTER TABLE parts ALTER body SET STORAGE EXTERNAL;
		CREATE TABLE p0 PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 0); CREATE TABLE p1 PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 1);
		INSERT INTO parts SELECT n, 0, CASE n % 100 WHEN 0 THEN repeat(n::text, 1000) END FROM generate_series(1, 12000) n;
		CREATE TABLE keyless AS SELECT id % 6000 AS id, n FROM parts; ALTER TABLE keyless REPLICA IDENTITY FULL; CREATE INDEX ON keyless (id);
		CREATE TABLE granted (id int PRIMARY KEY, n int); INSERT INTO granted SELECT id, n FROM parts;
		CREATE TABLE wide (id int PRIMARY KEY, body text); INSERT INTO wide SELECT n, repeat('w', 900000) FROM generate_series(1, 12) n;
		CREATE TABLE finished (); CREATE PUBLICATION twgd FOR TABLE parts, keyless, granted, wide WITH (publish_via_partition_root);
		CREATE ROLE copier LOGIN REPLICATION PASSWORD 'p'; GRANT SELECT ON parts, p0, keyless, wide TO copier; GRANT SELECT (id, n) ON granted TO copier`)
	b.options["dsn"], b.options["copy_mode"] = b.source+"&user=copier&password=p", "replace"
	b.node.Streams[0].Sinks = []harness.Sink{harness.ToParquet("lake", "file://"+harness.Dir(t))}
	writer, written := harness.Connect(t, b.source), make(chan error, 1)
	go func() {
		_, err := writer.Exec(t.Context(), `DO $$ DECLARE k int; BEGIN WHILE NOT EXISTS (TABLE finished) LOOP k := 100 * (random() * 120)::int;
			UPDATE parts SET n = n + 1, id = CASE n % 2 WHEN 0 THEN id ELSE -id END WHERE id IN (k, -k);
			UPDATE keyless SET n = n + 1 WHERE id = k; INSERT INTO keyless VALUES (-1, 0); UPDATE granted SET n = n + 1, id = -id WHERE id IN (k, -k);
			PERFORM pg_sleep(0.01); COMMIT; END LOOP; END $$`)
		written <- err
	}()
	b.node.Start().WaitUntil("the first rows", sourcePatience, func(s harness.StreamStatus) bool { return s.Raw() > 1000 })
	b.node.Kill()
	b.twgd(0, "run --once --strict")
	b.twgd(0, "source copy s public.parts")
	b.twgd(0, "source copy s public.granted")
	b.twgd(0, "run --once --strict")
	b.exec("INSERT INTO finished DEFAULT VALUES")
	harness.Must(t, <-written)
	b.twgd(0, "run --once --strict")
	b.audit(0)
}

func copyReplacesRows(t *testing.T, server *servers.PostgresServer) {
	b := layUnchecked(t, server, `CREATE TABLE docs (id int PRIMARY KEY, name text, pad text);
		INSERT INTO docs SELECT n, 'old', repeat('p', 500) FROM generate_series(1, 1000) n`, "public.docs")
	house, delta, s := newLakehouse(t, servers.IcebergOptions{}), newDeltaTable(t), &b.node.Streams[0]
	s.Tables = []harness.Table{{Name: "loud", SQL: "select id, upper(name) as name from s"}}
	s.Sinks = append(s.Sinks, house.sink(map[string]any{"rows": "typed", "keep": "latest"})[0], delta.sink(map[string]any{"keep": "latest"})[0],
		harness.Sink{Name: "derived", From: "loud", Postgres: &harness.Postgres{DSN: b.replica, Table: "loud", Rows: "typed", Keep: "latest"}})
	s.Sinks[2].Name = "delta"
	b.logEvents()
	have := func(want string) {
		t.Helper()
		const query = `SELECT count(*) || ' ' || min(lower(name)) || ' ' || max(lower(name)) FROM `
		awaitRows(t, b.replica, query+`"public.docs" UNION ALL `+query+"loud", want, want)
		delta.answers(map[string][]string{query + "t": {want}})
		var names []string
		harness.Must(t, house.catalog.Python(t.Context(), `print(json.dumps(sorted(catalog().load_table("sales.orders").scan().to_arrow()["name"].to_pylist())))`, nil, &names))
		if got := fmt.Sprint(len(names), " ", names[0], " ", names[len(names)-1]); got != want {
			t.Fatalf("pyiceberg reads %s, want %s", got, want)
		}
	}
	b.twgd(0, "run --once --strict")
	harness.Exec(t, b.replica, `ALTER TABLE "public.docs" ADD own int; UPDATE "public.docs" SET own = 1`)
	b.exec("ALTER PUBLICATION twgd DROP TABLE docs")
	b.exec("TRUNCATE docs; INSERT INTO docs SELECT n, CASE n WHEN 900 THEN " + invalidText + " ELSE 'new' END, repeat('p', 500) FROM generate_series(11, 1000) n")
	b.twgd(1, "run --once", "copying public.docs")
	have("1000 new old")

	b.exec("UPDATE docs SET name = 'new' WHERE id = 900")
	b.twgd(3, "run --once --strict", "records are lost", "raw accept-gaps") // the table was out of the publication
	b.twgd(0, "raw accept-gaps --stream s --topic public.docs")
	have("990 new new")
	awaitRows(t, b.replica, `SELECT sum(own)::text FROM "public.docs"`, "990")
	if others := strings.ReplaceAll(b.operations("public.docs"), "r", ""); others != "ue" {
		t.Errorf("besides the copied rows, the events are %s", others)
	}
	b.twgd(0, "audit --end-to-end --accept-gaps")

	b.exec("DELETE FROM docs WHERE id = 11")
	b.twgd(0, "run --once --strict")
	b.node.Start()
	b.twgd(0, "forget --stream s --where _key.id=11 --yes")
	b.twgd(0, "recover --sink db --from 0 --to 1000")
	for _, sink := range []string{"db", "lake", "delta", "derived"} {
		b.twgd(0, "sink rebuild s/"+sink)
	}
	have("989 new new")
	b.twgd(0, "audit --values --accept-gaps")
}

func copyMeetsConstraints(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE parents (id int PRIMARY KEY, name text); CREATE TABLE children (id int PRIMARY KEY, parent int);
		INSERT INTO parents VALUES (1, 'a'), (2, 'b'); INSERT INTO children VALUES (1, 1), (2, 2)`, "public.children", "public.parents")
	harness.Exec(t, b.replica, `CREATE TABLE "public.parents" (id int PRIMARY KEY, name text UNIQUE);
		CREATE TABLE "public.children" (id int PRIMARY KEY, parent int REFERENCES "public.parents" ON DELETE CASCADE)`)
	b.options["copy_mode"] = "replace"
	b.twgd(0, "run --once --strict")
	// The new parent needs the name of the old one, to which the old child refers.
	b.exec("UPDATE parents SET id = 3 WHERE id = 2; UPDATE children SET parent = 3 WHERE id = 2")
	b.twgd(0, "source copy s public.parents")
	b.twgd(0, "source copy s public.children")
	b.twgd(0, "run --once --strict")
	b.equal("public.parents", "public.children")
	b.audit(0)
}

func TestPostgresCopyWaitsForAStreamedCommitToBecomeVisible_Long(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, map[string]string{"synchronous_standby_names": "absent", "synchronous_commit": "local"})
	b := layPostgres(t, server, items, "public.items")
	b.node.Start()
	b.converges("public.items")
	writer := harness.Connect(t, b.source).PgConn()
	pending := writer.Exec(t.Context(), "SET synchronous_commit = on; UPDATE items SET name = 'hidden'")
	awaitRows(t, b.replica, `SELECT DISTINCT name FROM "public.items"`, "hidden")
	b.twgd(0, "source copy s public.items")
	b.statusSays(fmt.Sprint("the open transaction of process ", writer.PID()))
	b.exec(fmt.Sprintf("SELECT pg_cancel_backend(%d)", writer.PID())) // ends the wait for the standby
	harness.Must(t, pending.Close())
	b.node.Stop()
	b.twgd(0, "run --once --strict")
	b.equal("public.items")
}

func TestPostgresCopyResumesAfterAPromotionAndARewrite_Long(t *testing.T) {
	t.Parallel()
	primary := logicalServer(t, true, map[string]string{"hot_standby_feedback": "on"})
	b := layUnchecked(t, primary, `CREATE TABLE docs (id int PRIMARY KEY, name text);
		INSERT INTO docs SELECT n, CASE WHEN n IN (300, 900) THEN `+invalidText+` ELSE repeat('n', 500) END FROM generate_series(1, 1000) n`, "public.docs")
	_, second := b.addStandby(primary)
	b.logEvents()
	b.node.Start()
	b.statusSays("correct the row")
	b.awaitSyncedSlot(second)
	b.node.Kill()
	b.await("the standby", fmt.Sprintf("SELECT flush_lsn >= '%s' FROM pg_stat_replication WHERE application_name = 'walreceiver'", b.value("pg_current_wal_flush_lsn()")))
	harness.Must(t, primary.Crash())
	b.source = second
	b.exec("SELECT pg_promote()")
	b.exec("DELETE FROM docs WHERE id = 300")
	b.twgd(1, "run --once", "copying public.docs")
	awaitRows(t, b.replica, `SELECT count(*)::text FROM events."public.docs" WHERE id = 1`, "1")

	b.exec("DELETE FROM docs WHERE id < 800 OR id = 900")
	b.exec("VACUUM FULL docs") // moves the remaining rows to pages that were copied
	b.twgd(0, "run --once --strict")
	b.equal("public.docs")
}
