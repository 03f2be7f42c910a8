//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestReplicaFollowsItsSource_Long(t *testing.T) {
	t.Parallel()
	b := layMirror(t, logicalServer(t, false, nil), items+"CREATE TABLE empty (id int PRIMARY KEY, at date)", "public.items", "public.empty")
	for _, statement := range []string{"SELECT",
		`UPDATE items SET name = 'c' WHERE id = 1; ALTER TABLE items RENAME name TO "Title"; ALTER TABLE items ADD day date DEFAULT '2024-02-29'`,
		"ALTER TABLE items ALTER day TYPE timestamp; INSERT INTO items VALUES (3, 'd', 'infinity'); ALTER TABLE empty ALTER at TYPE text",
	} {
		b.exec(statement)
		b.twgd(0, "run --once --strict")
		b.mirrors("public.items", "public.empty")
	}
	b.audit(0)
}

func TestReplicasFollowDefinitions_Long(t *testing.T) {
	t.Parallel()
	for _, version18 := range []bool{false, true} {
		server := logicalServer(t, version18, nil)
		for name, test := range map[string]func(*testing.T, *servers.PostgresServer){
			"in all sinks":          func(t *testing.T, s *servers.PostgresServer) { followsEachMigration(t, s, true) },
			"with default options":  func(t *testing.T, s *servers.PostgresServer) { followsEachMigration(t, s, false) },
			"built-in types":        keepsBuiltInTypes,
			"unusual values":        keepsRowsWithUnusualValues,
			"or block one table":    blocksWhatCannotFollow,
			"columns added by hand": fillsColumnsAddedByHand,
			"without a first copy":  asksForACopyOfAnUncopiedTable,
			"derived tables":        migratesDerivedTables,
			"shared table":          migratesASharedTable,
			"in a cluster":          migratesInACluster,
			"after retention":       copiesWhatRawNoLongerHas,
		} {
			if version18 && name != "in all sinks" && name != "built-in types" {
				continue
			}
			t.Run(fmt.Sprintf("version 18 %v/%s", version18, name), func(t *testing.T) {
				t.Parallel()
				test(t, server)
			})
		}
	}
}

// layMirror is layPostgres for a replica with the source's schemas, names and types.
func layMirror(t *testing.T, server *servers.PostgresServer, sql string, tables ...string) *pgBed {
	b := layPostgres(t, server, sql, tables...)
	b.options["migrations"], b.options["copy_mode"] = "follow", "replace"
	db := b.node.Streams[0].Sinks[0].Postgres
	db.Table, db.Other = "{schema}.{table}", map[string]any{"columns": "source"}
	return b
}

const userColumns = ` FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped AND attname !~ '^_'`

// mirrorDifference runs the same queries on the source and the replica.
func (b *pgBed) mirrorDifference(table string) string {
	var found [2]string
	for i, dsn := range []string{b.source, b.replica} {
		conn := harness.Connect(b, dsn)
		defer conn.Close(b.Context())
		var types, names, rows string
		_, err := conn.Exec(b.Context(), "SET TimeZone = UTC; SET DateStyle = ISO; SET bytea_output = hex")
		harness.Must(b, err)
		err = conn.QueryRow(b.Context(), `SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' ORDER BY attname),
			string_agg(quote_ident(attname), ', ' ORDER BY attname)`+userColumns, table).Scan(&types, &names)
		if err == nil {
			err = conn.QueryRow(b.Context(), "SELECT coalesce(string_agg(r::text, E'\n' ORDER BY r::text), '') FROM (SELECT "+names+" FROM "+table+") r").Scan(&rows)
		}
		if err != nil {
			return table + ": " + err.Error()
		}
		found[i] = types + "\n" + rows
	}
	if found[0] == found[1] {
		return ""
	}
	return fmt.Sprintf("%s in the source: %.3000s\nin the replica: %.3000s", table, found[0], found[1])
}

func (b *pgBed) mirrors(tables ...string) {
	b.Helper()
	for _, table := range tables {
		if d := b.mirrorDifference(table); d != "" {
			b.Error(d)
		}
	}
}

func (b *pgBed) awaitMirror(table string) {
	b.Helper()
	harness.Await(b, "the replica of "+table, 3*time.Minute, func() (string, bool) {
		d := b.mirrorDifference(table)
		return d, d == ""
	})
}

func (b *pgBed) awaitAudit() {
	b.Helper()
	harness.Await(b, "a clean audit", 3*time.Minute, func() (string, bool) {
		code, printed := b.node.Ask("audit", "--end-to-end")
		return printed, code == 0
	})
}

type lakeContent struct {
	Types map[string]string
	Rows  json.RawMessage
}

// readAll returns what pyiceberg and deltalake find, by reader and table.
func (l lakeReplicas) readAll(tables ...string) (read map[string]map[string]lakeContent) {
	l.Helper()
	harness.Must(l, l.iceberg.catalog.Python(l.Context(), debeziumLakes+`
print(json.dumps({"pyiceberg": {t: described(catalog().load_table(("sales", t)).scan().to_arrow()) for t in sys.argv[1:]}}))`, nil, &read, tables...))
	harness.Must(l, servers.DeltaReaders(l.Context(), deltaClients+debeziumLakes+`
print(json.dumps({"deltalake": {t: described(read(sys.argv[1] + "/" + t, "deltalake", "select * from t")) for t in sys.argv[2:]}}))`, nil, &read, append([]string{l.delta.to}, tables...)...))
	return read
}

// inLakes compares the columns and rows of some tables. If exact is false, the lakes may have further columns.
func (b *pgBed) inLakes(l lakeReplicas, exact bool, tables ...string) {
	b.Helper()
	for reader, read := range l.readAll(tables...) {
		for _, table := range tables {
			want := harness.Query[string](b, b.source, "SELECT attname::text"+userColumns+" ORDER BY attname", table)
			got := slices.DeleteFunc(slices.Sorted(maps.Keys(read[table].Types)), func(name string) bool { return name[0] == '_' || !exact && !slices.Contains(want, name) })
			want = append(want, harness.Query[string](b, b.source, "SELECT r::text FROM "+table+" r ORDER BY 1")...)
			got = append(got, harness.Query[string](b, b.source, "SELECT r::text FROM jsonb_populate_recordset(NULL::"+table+", $1::jsonb) r ORDER BY 1", string(read[table].Rows))...)
			if !slices.Equal(got, want) {
				b.Errorf("%s reads %s as\n%.200q, want\n%.200q", reader, table, got, want)
			}
		}
	}
}

func (b *pgBed) withLakes() lakeReplicas {
	l := newLakeReplicas(b.T)
	b.node.Streams[0].Sinks = append(b.node.Streams[0].Sinks, l.sinks()...)
	return l
}

// definitionChanges has the statements before each of two passes. @ stands for the table, and ^ for ALTER TABLE @.
var definitionChanges = map[string]struct {
	first, second string
	copies        bool
}{
	"times":     {"^ ALTER day TYPE timestamp; UPDATE @ SET day = day + '1 hour' WHERE id = 1", "SET TimeZone = UTC; ^ ALTER day TYPE timestamptz", true},
	"numbers":   {"^ ALTER n TYPE numeric(10,2), ALTER price TYPE numeric(12,4); UPDATE @ SET n = 1.5, price = 1.2345 WHERE id = 1", "^ ALTER n TYPE varchar; UPDATE @ SET n = 'A7' WHERE id = 2", true},
	"wider":     {"^ ALTER id TYPE bigint; INSERT INTO @ VALUES (10000000000)", "^ ALTER id TYPE text", true},
	"again":     {"^ DROP name", "^ ADD name int; UPDATE @ SET name = 4 WHERE id = 1", true},
	"swapped":   {"^ RENAME name TO x; ^ RENAME n TO name; ^ RENAME x TO n", "^ RENAME day TO x; UPDATE @ SET price = 3; ^ RENAME x TO y", true},
	"rekeyed":   {"^ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id, n); INSERT INTO @ (id, n) VALUES (1, 9)", "^ RENAME id TO code; DELETE FROM @ WHERE n = 9", true},
	"emptied":   {"DELETE FROM @; ^ ALTER n TYPE text", "^ ADD x int", true},
	"recreated": {"DROP TABLE @; CREATE TABLE @ (id int PRIMARY KEY, n date); INSERT INTO @ VALUES (5, '2020-01-01')", "UPDATE @ SET id = 6", true},
	"longer":    {"^ ALTER name TYPE varchar(20), ALTER price TYPE numeric(12,2); UPDATE @ SET name = 'twelve chars', price = 1e9 WHERE id = 1", "^ ALTER name TYPE text", false},
	"renamed":   {"UPDATE @ SET n = 5; ^ RENAME large TO body; UPDATE @ SET n = 6 WHERE id = 1", "^ RENAME body TO text; UPDATE @ SET id = 9 WHERE id = 2", false},
	"dropped":   {"UPDATE @ SET n = 5; ^ DROP large, ADD x int", "^ DROP x", false},
	"defaults": {`INSERT INTO @ VALUES (7); ^ ADD flag boolean NOT NULL DEFAULT false, ADD note text DEFAULT 'it''s "\ {x}', ADD tags int[] DEFAULT '{1,NULL}';
		^ ALTER flag SET DEFAULT true; INSERT INTO @ (id, note) VALUES (8, NULL)`, "^ RENAME flag TO done; ^ ADD at timestamptz DEFAULT now()", false},
}

func followsEachMigration(t *testing.T, server *servers.PostgresServer, mirror bool) {
	lay, compare := layPostgres, (*pgBed).equal
	if mirror {
		lay, compare = layMirror, (*pgBed).mirrors
	}
	b := lay(t, server, "CREATE TABLE unused (id int PRIMARY KEY, a int, b int, c int)", "public.*")
	run := func(name, sql string) { b.exec(strings.NewReplacer("@", name, "^", "ALTER TABLE "+name).Replace(sql)) }
	tables := []string{"public.unused"}
	for name := range definitionChanges {
		run(name, `CREATE TABLE @ (id int PRIMARY KEY, name varchar(5), n int, price numeric(8,2), day date, large text); ^ ALTER large SET STORAGE EXTERNAL;
			INSERT INTO @ SELECT i, 'n' || i, i, 1.25, '2024-01-01', repeat(i::text, 3000) FROM generate_series(1, 3) i`)
		tables = append(tables, "public."+name)
	}
	lakes := b.withLakes()
	if mirror {
		b.logEvents()
	}
	b.twgd(0, "run --once --strict")
	run("unused", "^ ALTER a TYPE text, DROP b, ADD d int DEFAULT 1; ^ RENAME c TO e")
	for pass := range 2 {
		for names := range slices.Chunk(slices.Sorted(maps.Keys(definitionChanges)), 3) { // each command has a time limit
			for _, name := range names {
				c := definitionChanges[name]
				run(name, []string{"DELETE FROM @ WHERE id = 3; " + c.first, c.second}[pass])
			}
			b.twgd(0, "run --once")
		}
		compare(b, tables...)
		b.inLakes(lakes, mirror, tables...)
	}
	for name, c := range definitionChanges {
		if mirror && !c.copies && strings.Count(b.operations("public."+name), "r") != 3 {
			t.Errorf("table %s was copied again", name)
		}
	}
	if !mirror {
		awaitRows(t, b.replica, `SELECT DISTINCT concat_ws(' ', pg_typeof(id), pg_typeof(name), length(large)) FROM "public.dropped"`, "bigint text 3000")
	}
	b.audit(0)
	b.twgd(0, "plan --check")
	b.twgd(0, "validate --connect")
	for _, sink := range []string{"db", "iceberg", "delta"} {
		b.twgd(0, "sink rebuild s/"+sink)
	}
	compare(b, tables...)
	b.audit(0)

	// A new replica gets the same rows from raw.
	b.replica = suite.Database(t)
	s := &b.node.Streams[0]
	s.Sinks = s.Sinks[:1]
	s.Sinks[0].Name, s.Sinks[0].Postgres.DSN = "second", b.replica
	b.twgd(0, "apply --yes")
	b.twgd(0, "run --once --strict")
	compare(b, tables...)
}

func keepsBuiltInTypes(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, "SELECT", "public.samples", "Billing.*")
	b.exec(fmt.Sprintf(commonTypes, b.slot) + `; CREATE SCHEMA "Billing"; ALTER TABLE samples ADD PRIMARY KEY (id); ALTER TABLE kinds SET SCHEMA "Billing";
		ALTER TABLE "Billing".kinds DROP cost, DROP costs, DROP feeling, DROP feelings, DROP both_, ALTER plain TYPE json USING '[1]', ADD "createdAt" timestamp(3) DEFAULT now(), ADD createdat int DEFAULT 1,
			ADD huge numeric(50,2) DEFAULT 1e47, ADD debt money DEFAULT -1234.5, ADD search tsvector DEFAULT 'a:1 b', ADD mac macaddr DEFAULT '08:00:2b:01:02:03',
			ADD object oid DEFAULT 7, ADD letter "char" DEFAULT 'x', ADD three bit(3) DEFAULT '101',
			ADD during tstzrange DEFAULT '[2024-01-01,infinity)', ADD months interval year to month DEFAULT '14 months', ADD midnight time DEFAULT '24:00',
			ADD shifted text[] DEFAULT '[0:1]={a,b}', ADD blobs bytea[] DEFAULT '{"\\x00"}', ADD docs jsonb[] DEFAULT '{"{}","1","\"a\"","null"}', ADD scalar jsonb DEFAULT '"a"',
			ADD nothing jsonb DEFAULT 'null', ADD ends date[] DEFAULT '{infinity}', ADD nan numeric(5,2) DEFAULT 'NaN', ADD zeros numeric DEFAULT 1.500,
			ADD spans interval[] DEFAULT '{-1 day,0}', ADD many int4multirange DEFAULT '{[1,2),[4,5)}', ADD old date DEFAULT '0044-03-15 BC', ADD ids uuid[] DEFAULT '{}';
		CREATE TABLE "Billing".hosts (address inet PRIMARY KEY); INSERT INTO "Billing".hosts VALUES ('::1'); CREATE TABLE "Billing".empty (id int PRIMARY KEY)`)
	b.twgd(0, "validate --connect")
	b.twgd(0, "run --once")
	b.mirrors(`"Billing".kinds`, `"Billing".empty`)
	awaitRows(t, b.replica, "SELECT concat_ws(' ', pg_typeof(cost), pg_typeof(feeling), feelings[2], both_) FROM samples WHERE id = 1", `numeric text so, so (1,"x y")`)
	b.audit(0)

	harness.Exec(t, b.replica, `DROP TABLE "Billing".kinds`)
	b.twgd(0, "apply --yes")
	b.mirrors(`"Billing".kinds`)
	b.twgd(0, "remove --stream s --tables --yes")
	awaitRows(t, b.replica, "SELECT count(*)::text FROM pg_tables WHERE schemaname IN ('public', 'Billing') AND tablename !~ '^_twg'", "0")
}

func keepsRowsWithUnusualValues(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE bans (id int PRIMARY KEY, until timestamptz, amount numeric, state text);
		INSERT INTO bans VALUES (1, 'infinity', 1.2345, 'first'), (2, '2024-01-01', 1.5000, 'active')`, "public.bans")
	b.options["numeric"] = "decimal(38,2)"
	lakes := b.withLakes()
	b.twgd(0, "run --once")
	b.exec("UPDATE bans SET until = '-infinity', state = 'banned' WHERE id = 2")
	b.twgd(3, "run --once --strict")
	awaitRows(t, b.replica, `SELECT string_agg(concat_ws(' ', until, amount, state, _extra), ', ' ORDER BY id) FROM "public.bans"`, "infinity 1.2345 first, -infinity 1.50 banned")
	for reader, read := range lakes.readAll("public.bans") {
		got := read["public.bans"]
		if !strings.HasPrefix(got.Types["until"], "timestamp") || got.Types["amount"] != "decimal128(38, 2)" ||
			slices.ContainsFunc([]string{"first", "banned", "1.50"}, func(text string) bool { return !strings.Contains(string(got.Rows), text) }) {
			t.Errorf("%s reads %v: %s", reader, got.Types, got.Rows)
		}
	}
	b.twgd(0, "audit --values")

	b.options["text_columns"] = []string{"public.bans.until", "public.bans.amount"}
	b.twgd(0, "run --once --strict")
	b.inLakes(lakes, true, "public.bans")
	b.audit(0)
}

// blockedBy waits until the status of the sink db has a text.
func (b *pgBed) blockedBy(text string) {
	b.Helper()
	b.node.WaitUntil("the message "+text, 2*time.Minute, func(s harness.StreamStatus) bool {
		return s.Sink("db").State == "blocked" && strings.Contains(s.Sink("db").LastError, text)
	})
}

func blocksWhatCannotFollow(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, items+"ALTER TABLE items ADD n int DEFAULT 1; CREATE TABLE other (id int PRIMARY KEY)", "public.items", "public.other")
	b.node.Start()
	b.awaitMirror("public.items")
	harness.Exec(t, b.replica, "CREATE VIEW names AS SELECT name FROM items; CREATE VIEW numbers AS SELECT n FROM items")
	b.exec("ALTER TABLE items DROP name; UPDATE items SET n = 2")
	b.blockedBy("view names depends on column name")
	b.exec("INSERT INTO other VALUES (1)")
	b.awaitMirror("public.other")
	awaitRows(t, b.replica, "SELECT string_agg(name || n, ' ' ORDER BY id) FROM items", "a1 b1")
	b.twgd(3, "sink rebuild s/db", "topic public.items was left out")
	if code, printed := b.node.Ask("audit", "--values"); code == 0 || !strings.Contains(printed, "following a migration") {
		t.Errorf("the audit exits with code %d:\n%s", code, printed)
	}
	harness.Exec(t, b.replica, "DROP VIEW names")
	b.awaitMirror("public.items")

	harness.Exec(t, b.replica, "ALTER TABLE items ADD _note text; UPDATE items SET _note = 'mine'")
	b.exec("ALTER TABLE items ALTER n TYPE text")
	awaitRows(t, b.replica, "SELECT DISTINCT pg_typeof(n) || ' ' || _note FROM items", "text mine")
	b.exec("ALTER TABLE items ALTER id TYPE smallint")
	b.blockedBy("--allow-loss")
	b.twgd(0, "apply --allow-loss --yes", "cannot follow the new key")
	b.exec("UPDATE items SET n = '3' WHERE id = 1")
	awaitRows(t, b.replica, "SELECT string_agg(n, ' ' ORDER BY n) FROM numbers", "2 3")

	harness.Exec(t, b.replica, "DROP VIEW numbers; CREATE TABLE child (id int REFERENCES items)")
	b.exec("DELETE FROM items WHERE id = 2; ALTER TABLE items ALTER n TYPE numeric USING n::int / 2.0")
	b.blockedBy("give it the source's columns and key yourself")
	harness.Exec(t, b.replica, "ALTER TABLE items ALTER n TYPE numeric USING n::int")
	b.awaitMirror("public.items")
	b.awaitAudit()

	b.node.Stop()
	b.options["recopy"] = false
	b.node.Start()
	b.exec("ALTER TABLE other ALTER id TYPE text; INSERT INTO other VALUES ('x')")
	b.blockedBy("twgd source copy s public.other")
	b.twgd(0, "source copy s public.other")
	b.awaitMirror("public.other")

	b.exec("ALTER TABLE other ADD mail text; UPDATE other SET mail = 'private' WHERE id = 'x'; DELETE FROM other WHERE id = 'x'")
	b.awaitMirror("public.other")
	b.exec("ALTER TABLE other RENAME mail TO email")
	b.awaitMirror("public.other")
	b.twgd(0, "raw cat --decode", "private")
	b.twgd(0, "forget --stream s --where email=private --yes")
	if printed := b.twgd(0, "raw cat --decode"); strings.Contains(printed, "private") {
		t.Errorf("raw still has the value under its former name:\n%s", printed)
	}
	b.twgd(0, "sink rebuild s/db")
	awaitRows(t, b.replica, "SELECT string_agg(id, ' ') FROM other", "1")
	b.awaitAudit()
}

func fillsColumnsAddedByHand(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, items, "public.items")
	b.twgd(0, "run --once --strict")
	for replica, source := range map[string]string{"ADD flag boolean": "ADD flag boolean DEFAULT false", "ADD title text": "RENAME name TO title"} {
		harness.Exec(t, b.replica, "ALTER TABLE items "+replica)
		b.exec("ALTER TABLE items " + source)
		b.twgd(0, "run --once --strict")
		b.mirrors("public.items")
	}
}

func asksForACopyOfAnUncopiedTable(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, items, "public.items")
	b.options["copy"] = false
	b.twgd(0, "run --once --strict")
	b.exec("INSERT INTO items VALUES (3); ALTER TABLE items ALTER id TYPE text")
	b.twgd(1, "run --once", "twgd source copy s public.items")
	b.twgd(0, "source copy s public.items")
	b.twgd(0, "run --once --strict")
	b.mirrors("public.items")
}

func migratesDerivedTables(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"ALTER TABLE items ADD n int DEFAULT 1", "public.items")
	b.options["migrations"] = "follow"
	s := &b.node.Streams[0]
	s.Tables, s.Sinks[0].From = []harness.Table{{Name: "loud", SQL: "select id, n, upper(name) as word from s where id > 1"}}, "loud"
	const rows = `SELECT string_agg(concat_ws(' ', id, n, word), ', ' ORDER BY id) FROM "public.items"`
	b.twgd(0, "run --once --strict")
	b.exec("ALTER TABLE items ALTER n TYPE text; INSERT INTO items VALUES (3, 'c', 'x')")
	b.twgd(0, "run --once --strict")
	awaitRows(t, b.replica, rows, "2 1 B, 3 x C")

	b.exec("ALTER TABLE items RENAME name TO title; UPDATE items SET title = 'd' WHERE id = 3")
	b.twgd(1, "run --once", "edit the query")
	awaitRows(t, b.replica, rows, "2 1 B, 3 x C")
	s.Tables[0].SQL = strings.Replace(s.Tables[0].SQL, "name", "title", 1)
	b.twgd(0, "apply --yes")
	b.exec("INSERT INTO items VALUES (4, 'e', 'y')")
	b.twgd(0, "run --once --strict")
	awaitRows(t, b.replica, rows, "2 1 B, 3 x D, 4 y E")
	b.audit(0)
}

func migratesASharedTable(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, "CREATE TABLE a (id int PRIMARY KEY, n int); CREATE TABLE b (LIKE a INCLUDING ALL); INSERT INTO a VALUES (1, 1); INSERT INTO b VALUES (2, 2)", "public.*")
	b.node.Streams[0].Sinks[0].Postgres.Table = "shards"
	b.twgd(0, "run --once --strict")
	b.node.Start()
	b.exec("ALTER TABLE a ALTER n TYPE text USING n || 'a'")
	b.blockedBy("migrate that table too")
	b.exec("ALTER TABLE b ALTER n TYPE text USING n || 'b'")
	awaitRows(t, b.replica, "SELECT string_agg(n::text, ' ' ORDER BY id) FROM shards", "1a 2b")
	b.awaitAudit()
}

func migratesInACluster(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, "CREATE TABLE busy (id int PRIMARY KEY, n int, a int); INSERT INTO busy SELECT i, 0, i FROM generate_series(1, 200) i", "public.busy")
	lakes, stream := b.withLakes(), &b.node.Streams[0]
	stream.Raw = harness.Raw{To: suite.Bucket(t, "raw"), Flush: harness.Flush{Age: "200ms"}}
	stream.Sinks[2].Other["delta"].(map[string]any)["shared"] = true
	nodes := []*harness.Node{suite.Node(t, "n0", *stream), suite.Node(t, "n1", *stream), suite.Node(t, "n2", *stream)}
	harness.Gather(t, nodes)
	for _, n := range nodes {
		n.Start()
	}
	b.node = nodes[0]
	b.node.Full(sourcePatience, 3)
	b.awaitMirror("public.busy")
	for i, change := range []string{"RENAME a TO b", "ALTER b TYPE text", "ADD c int DEFAULT 4"} {
		b.exec(`DO $$ BEGIN FOR i IN 1..100 LOOP IF i = 80 THEN ALTER TABLE busy ` + change + `; END IF;
			UPDATE busy SET n = n + 1 WHERE id = i; COMMIT; PERFORM pg_sleep(0.02); END LOOP; END $$`)
		nodes[i].Kill()
		nodes[i].Start()
		b.awaitMirror("public.busy")
	}
	b.awaitAudit()
	b.inLakes(lakes, true, "public.busy")
}

func copiesWhatRawNoLongerHas(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, items, "public.items")
	lakes := b.withLakes()
	b.node.Streams[0].Raw = harness.Raw{To: suite.Bucket(t, "raw"), Fold: "2s", Retain: "4s", Flush: harness.Flush{Age: "200ms"}}
	b.node.Start()
	b.awaitMirror("public.items")
	b.exec("DO $$ BEGIN FOR i IN 10..20 LOOP INSERT INTO items VALUES (i); COMMIT; PERFORM pg_sleep(1); END LOOP; END $$")
	b.node.Says(5*time.Minute, "retention deleted expired raw segments")
	harness.Exec(t, b.replica, "ALTER TABLE items ADD note text; UPDATE items SET note = 'mine' WHERE id = 1")
	b.exec("ALTER TABLE items RENAME name TO title")
	b.node.Says(2*time.Minute, "a table is copied again")
	b.awaitAudit()
	awaitRows(t, b.replica, "SELECT note FROM items WHERE id = 1", "mine")
	b.node.Stop()
	harness.Exec(t, b.replica, "ALTER TABLE items DROP note")
	b.mirrors("public.items")
	b.inLakes(lakes, true, "public.items")

	s := &b.node.Streams[0]
	s.Sinks = append(s.Sinks, harness.Sink{Name: "late", Postgres: &harness.Postgres{DSN: b.replica, Table: "late", Rows: "typed", Keep: "latest"}})
	b.twgd(0, "plan", "retention has deleted", "twgd source copy s")
	b.twgd(0, "source copy s")
	b.twgd(0, "run --once", "a new sink may lack older rows")
	awaitRows(t, b.replica, "SELECT count(*)::text FROM late", "13")
}

func TestAMigrationThatTheReplicaGotFirstBlocksNothing_Long(t *testing.T) {
	t.Parallel()
	b := layMirror(t, logicalServer(t, false, nil), items, "public.items")
	b.twgd(0, "run --once")
	const migration = "ALTER TABLE items ADD state text DEFAULT 'new'"
	harness.Exec(t, b.replica, migration)
	b.exec(migration + "; UPDATE items SET state = 'done' WHERE id = 1")
	b.twgd(0, "run --once")
	awaitRows(t, b.replica, "SELECT string_agg(state, ' ' ORDER BY id) FROM items", "done new")
}
