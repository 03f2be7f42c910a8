//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestPostgresSource(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, nil)
	for name, test := range map[string]func(*testing.T, *servers.PostgresServer){
		"replicates every common type":          replicatesEveryType,
		"init writes a configuration that runs": initReadsADatabase,
		"blocks when its slot is lost":          blocksWithoutSlot,
		"validate prints what is missing":       validatePrintsGrants,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, server)
		})
	}
}

func TestPostgresSource_Long(t *testing.T) {
	t.Parallel()
	for _, version18 := range []bool{false, true} {
		server := logicalServer(t, version18, nil)
		tests := map[string]func(*testing.T, *servers.PostgresServer){
			"follows changes of the schema":         followsSchemaChanges,
			"reads a table again after a pause":     copiesAfterAPause,
			"applies filters and column lists":      appliesFilters,
			"rejects values that no column holds":   rejectsUnfitValues,
			"works with tables, forget and rebuild": combinesWithOtherFeatures,
		}
		if version18 {
			tests["replicates every common type"], tests["blocks when its slot is lost"] = replicatesEveryType, blocksWithoutSlot
		}
		for name, test := range tests {
			t.Run(fmt.Sprintf("version 18 %v/%s", version18, name), func(t *testing.T) {
				t.Parallel()
				test(t, server)
			})
		}
	}
}

const commonTypes = `
ALTER DATABASE %[1]s SET DateStyle = 'German'; ALTER DATABASE %[1]s SET TimeZone = 'Asia/Kathmandu'; ALTER DATABASE %[1]s SET bytea_output = 'escape';
CREATE TYPE mood AS ENUM ('sad', 'so, so');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN price AS numeric(12, 2);
CREATE DOMAIN positive_price AS price CHECK (VALUE > 0);
CREATE TABLE kinds (
	id bigint PRIMARY KEY, yes boolean, small smallint, whole int, single real, double float8, exact numeric(38, 10), unbounded numeric, rounded numeric(5, -2),
	cost positive_price, words text, fixed char(4), bytes bytea, uid uuid, day date, clock time, zoned timetz, local timestamp, instant timestamptz, until timestamptz,
	span interval, document jsonb, plain json, feeling mood, feelings mood[], numbers int[], names text[], costs price[], days date[], flags boolean[], matrix int[][],
	address inet, bits varbit, period int4range, place point, both_ pair, cash money, "odd name" text);
CREATE TABLE samples AS TABLE kinds;
INSERT INTO samples VALUES
	(1, true, -32768, 2147483647, 0.1, 0.1::float8 + 0.2, -9999999999999999999999999999.9999999999, 1e-50 + 1e50, 12300,
	 12.5, E'tab\t line\n slash\\ \\N "é" 😀', 'ab', '\x00ff5c', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '0001-01-01', '23:59:59.999999', '12:00+05:45',
	 '1969-12-31 23:59:59.5', '9999-12-31 10:00:00.000001+00', 'infinity', '1 year -2 days 00:00:03.000004', '{"a": [1, 2.50, null], "b": "\n"}', '{"a": 1}',
	 'so, so', '{sad,"so, so"}', '{1,NULL,-3}', ARRAY['', 'NULL', NULL, 'a,"b"\', '{}'], '{1.5,-0.01}', '{2024-02-29}', '{t,f}', '{{1,2},{3,4}}',
	 '::1', B'101', '[1,5)', '(1.5,2)', (1, 'x y'), 12.34, '__debezium_unavailable_value');
INSERT INTO samples (id, single, double, exact, unbounded, words, bytes, until, numbers) VALUES (2, 'NaN', '-Infinity', 0, 'NaN', '', '', '-infinity', '{}');
INSERT INTO samples (id) VALUES (3);
INSERT INTO kinds TABLE samples;

CREATE TABLE parts (id int, region text, note text, PRIMARY KEY (id, region)) PARTITION BY LIST (region);
CREATE TABLE parts_eu PARTITION OF parts FOR VALUES IN ('eu');
CREATE TABLE parts_other (note text, region text NOT NULL, id int NOT NULL);
ALTER TABLE parts ATTACH PARTITION parts_other DEFAULT;
INSERT INTO parts VALUES (1, 'eu', 'a'), (2, 'us', 'b');

CREATE TABLE large (id int PRIMARY KEY, n int, body text, flags boolean[]);
ALTER TABLE large ALTER body SET STORAGE EXTERNAL, ALTER flags SET STORAGE EXTERNAL;
CREATE TABLE large_full (LIKE large INCLUDING ALL);
ALTER TABLE large_full REPLICA IDENTITY FULL;
INSERT INTO large SELECT i, 0, repeat(i::text, 5000), array_fill(true, ARRAY[5000 + i]) FROM generate_series(1, 3) i;
INSERT INTO large_full TABLE large;
CREATE TABLE emptied (id int PRIMARY KEY);
INSERT INTO emptied VALUES (1), (2)`

func replicatesEveryType(t *testing.T, server *servers.PostgresServer) {
	tables := []string{"public.kinds", "public.parts", "public.large", "public.large_full", "public.emptied"}
	b := layPostgres(t, server, "SELECT", tables...)
	b.exec(fmt.Sprintf(commonTypes, b.slot))
	b.options["text_columns"] = []string{"public.kinds.until", "public.kinds.matrix"}
	b.logEvents()
	b.twgd(0, "run --once --strict")
	b.equal(tables...)

	b.exec(`UPDATE samples SET id = id + 10; INSERT INTO kinds TABLE samples; UPDATE kinds SET whole = 7 WHERE id = 1; DELETE FROM kinds WHERE id = 3;
		UPDATE parts SET region = 'uk' WHERE id = 1; INSERT INTO parts VALUES (3, 'eu', 'c'); UPDATE parts SET note = 'd' WHERE id = 2;
		UPDATE large SET n = 1 WHERE id = 1; UPDATE large SET id = 20 WHERE id = 2; UPDATE large_full SET n = 1 WHERE id = 1; UPDATE large_full SET id = 20 WHERE id = 2;
		INSERT INTO emptied VALUES (3); TRUNCATE emptied; INSERT INTO emptied VALUES (2)`)
	end := b.value("SELECT pg_current_wal_lsn()")
	b.twgd(0, "run --once --strict")
	b.equal(tables...)
	for table, want := range map[string]string{"public.kinds": "rrrcccud", "public.parts": "rrdccu", "public.large_full": "rrrudc", "public.emptied": "rrctc"} {
		if got := b.operations(table); got != want {
			t.Errorf("the events of %s are %s, want %s", table, got, want)
		}
	}
	for table, want := range map[string]int{"public.large": 2, "public.large_full": 0} {
		if got := harness.Query[int](t, b.replica, `SELECT count(_unchanged) FROM events."`+table+`"`)[0]; got != want {
			t.Errorf("%d events of %s have unchanged values, want %d", got, table, want)
		}
	}
	types := harness.Query[string](t, b.replica, `SELECT concat_ws(' ', pg_typeof(id), pg_typeof(cost), pg_typeof(uid), pg_typeof(day), pg_typeof(instant), pg_typeof(document)) FROM "public.kinds"`)[0]
	if want := "bigint numeric uuid date timestamp with time zone jsonb"; types != want {
		t.Errorf("the replica has the types %s, want %s", types, want)
	}
	if b.value(fmt.Sprintf("SELECT confirmed_flush_lsn >= '%s' FROM pg_replication_slots WHERE slot_name = '%s'", end, b.slot)) != "true" {
		t.Error("the run has not confirmed its changes to the slot")
	}
	b.twgd(0, "audit --values")
}

const items = `CREATE TABLE items (id int PRIMARY KEY, name text); INSERT INTO items VALUES (1, 'a'), (2, 'b');`

func blocksWithoutSlot(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items, "public.items")
	b.logEvents()
	b.twgd(0, "run --once")
	b.exec("DELETE FROM items WHERE id = 1")
	b.exec(fmt.Sprintf("SELECT pg_replication_slot_advance('%s', pg_current_wal_lsn())", b.slot))
	b.twgd(1, "run --once", "after raw's position", "twgd source copy s")
	b.twgd(6, "audit", "after raw's position")
	b.exec(fmt.Sprintf("SELECT pg_drop_replication_slot('%s')", b.slot))
	b.twgd(1, "validate --connect", "source: the replication slot no longer exists", "twgd source copy")
	b.twgd(1, "source copy s public.other", "it reads public.items")
	b.twgd(0, "source copy s public.items")
	b.twgd(1, "run --once", "slot no longer exists", "twgd source copy s")

	b.twgd(0, "source copy s")
	b.twgd(0, "validate --connect")
	b.twgd(0, "run --once -o json", `"gaps": 1`)
	b.exec("INSERT INTO items VALUES (3, 'c')")
	b.twgd(3, "run --once --strict", "records are lost", "twgd raw accept-gaps")
	b.twgd(0, "raw accept-gaps --stream s --topic public.items")
	b.twgd(0, "run --once --strict")
	b.equal("public.items")
	if got := b.operations("public.items"); got != "rrtrc" {
		t.Errorf("the events are %s", got)
	}
}

func validatePrintsGrants(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE SCHEMA "Shop"; CREATE TABLE "Shop".items (id int PRIMARY KEY); INSERT INTO "Shop".items VALUES (1);
		ALTER TABLE "Shop".items ENABLE ROW LEVEL SECURITY; CREATE TABLE keyless (n int)`, "Shop.items", "public.keyless", "public.absent")
	user := b.slot
	b.exec("CREATE ROLE " + user + " LOGIN")
	b.options["dsn"] = strings.Replace(b.source, "postgres@", user+":hunter2@", 1)
	advice := []string{`GRANT USAGE ON SCHEMA "Shop" TO ` + user, `GRANT SELECT ON "Shop".items TO ` + user, "ALTER ROLE " + user + " BYPASSRLS", `ALTER ROLE "` + user + `" REPLICATION`}
	printed := b.twgd(1, "validate --connect", append(advice, "public.keyless REPLICA IDENTITY FULL", "public.absent does not exist", `CREATE PUBLICATION "twgd" FOR TABLE ONLY "Shop".items`)...)
	if strings.Contains(printed, "hunter2") {
		t.Errorf("validate prints the password:\n%s", printed)
	}
	if strings.Contains(printed, "TLS") {
		t.Errorf("validate blames TLS for a missing grant:\n%s", printed)
	}

	b.options["dsn"], b.options["tables"] = b.source, []string{"public.keyless"}
	b.twgd(1, "run --once", "no replica identity")
	b.options["tables"] = []string{"Shop.items"}
	b.twgd(0, "validate --connect", "max_slot_wal_keep_size")
	if got := b.value("SELECT (SELECT count(*) FROM pg_publication) + (SELECT count(*) FROM pg_replication_slots WHERE database = current_database())"); got != "0" {
		t.Fatalf("there are %s publications and slots before the first run", got)
	}

	b.exec(strings.Join(advice, ";") + `; CREATE PUBLICATION twgd FOR TABLE "Shop".items`)
	b.options["dsn"] = strings.Replace(b.source, "postgres@", user+"@", 1)
	b.twgd(0, "run --once --strict")
	b.equal("Shop.items")

	b.options["dsn"] = suite.Database(t)
	b.twgd(1, "validate --connect", "ALTER SYSTEM SET wal_level = logical")
}

func followsSchemaChanges(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE PUBLICATION twgd FOR ALL TABLES")
	b.node.Start()
	b.converges("public.items")
	b.exec("BEGIN; INSERT INTO items VALUES (3, 'c'); ALTER TABLE items ADD price numeric(5, 2); INSERT INTO items VALUES (4, 'd', 1.5); COMMIT")
	b.exec("CREATE TABLE later (id uuid PRIMARY KEY); INSERT INTO later VALUES (gen_random_uuid())")
	b.converges("public.items", "public.later")
	b.exec("DROP TABLE later; CREATE TABLE later (id uuid PRIMARY KEY); INSERT INTO later VALUES (gen_random_uuid())")
	b.converges("public.later")

	for statement, cause := range map[string]string{
		"ALTER TABLE items ADD stock int DEFAULT 5":                "column stock was added with a default",
		"ALTER TABLE items ALTER name TYPE text USING upper(name)": "column name was altered",
	} {
		b.exec(statement)
		b.node.Says(sourcePatience, cause)
		b.converges("public.items")
	}

	b.exec("SELECT pg_logical_emit_message(true, 'unrelated', repeat('x', 100000))")
	b.await("the slot of idle tables to advance", fmt.Sprintf("SELECT confirmed_flush_lsn >= '%s' FROM pg_replication_slots WHERE slot_name = '%s'", b.value("SELECT pg_current_wal_lsn()"), b.slot))
	harness.Await(t, "the metric", sourcePatience, func() (string, bool) { return "no retained WAL", b.node.Metric("twg_source_retained_bytes") > 0 })
}

func copiesAfterAPause(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE TABLE other (LIKE items INCLUDING ALL); INSERT INTO other TABLE items", "public.items", "public.other")
	b.options["copy"] = false
	b.logEvents()
	b.twgd(0, "run --once")
	b.exec("INSERT INTO items VALUES (3, 'c'); INSERT INTO other VALUES (3, 'c')")
	b.twgd(0, "run --once")

	b.options["tables"] = []string{"public.other"}
	b.exec("DELETE FROM items WHERE id = 3")
	b.twgd(0, "run --once")
	b.options["tables"] = []string{"public.items", "public.other"}
	b.twgd(0, "run --once")
	b.equal("public.items")

	b.exec("ALTER PUBLICATION twgd DROP TABLE items")
	b.exec("DELETE FROM items WHERE id = 2")
	b.exec("ALTER PUBLICATION twgd ADD TABLE items")
	b.twgd(0, "run --once")
	b.equal("public.items")
	if got := b.operations("public.items") + " " + b.operations("public.other"); got != "ctrrtr c" {
		t.Errorf("the events are %s", got)
	}
}

func appliesFilters(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE people (id int PRIMARY KEY, name text, secret text);
		CREATE TABLE doubled (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED);
		INSERT INTO people VALUES (1, 'a', 'x'), (20, 'b', 'x'); INSERT INTO doubled VALUES (1)`)
	options, want := "", `{"id": 1} {"id": 2}`
	if b.value("SELECT current_setting('server_version_num')::int >= 180000") == "true" {
		options, want = " WITH (publish_generated_columns = stored)", `{"id": 1, "twice": 2} {"id": 2, "twice": 4}`
	}
	b.exec("CREATE PUBLICATION twgd FOR TABLE people (id, name) WHERE (id >= 10), doubled" + options)
	if options == "" {
		b.twgd(0, "validate --connect", "generated columns: public.doubled.twice")
	}
	b.twgd(0, "run --once --strict")
	b.exec("INSERT INTO people VALUES (2, 'c', 'x'), (21, 'd', 'x'); UPDATE people SET id = 22 WHERE id = 1; UPDATE people SET id = 3 WHERE id = 21; INSERT INTO doubled VALUES (2)")
	b.twgd(0, "run --once --strict")
	for table, want := range map[string]string{"people": `{"id": 20, "name": "b"} {"id": 22, "name": "a"}`, "doubled": want} {
		got := harness.Query[string](t, b.replica, `SELECT string_agg((SELECT jsonb_object_agg(key, value) FROM jsonb_each(to_jsonb(r)) WHERE key !~ '^_')::text, ' ' ORDER BY id) FROM "public.`+table+`" r`)[0]
		if got != want {
			t.Errorf("%s has %s, want %s", table, got, want)
		}
	}
}

func rejectsUnfitValues(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE offers (until date PRIMARY KEY, price numeric(5, 2)); ALTER TABLE offers REPLICA IDENTITY FULL;
		INSERT INTO offers VALUES ('2030-01-01', 'NaN'), ('infinity', 1)`, "public.offers")
	b.twgd(3, "run --once --strict")
	b.twgd(0, "quarantine cat", "public.offers.until to source.postgres.text_columns")
	b.options["text_columns"] = []string{"public.offers.until"}
	b.twgd(0, "apply --yes")
	b.twgd(0, "run --once --strict")
	b.equal("public.offers")
}

func combinesWithOtherFeatures(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items, "public.items")
	s := &b.node.Streams[0]
	s.Tables = []harness.Table{{Name: "loud", SQL: "select id, upper(name) as name from s where _op <> 'd'"}}
	derived := harness.ToPostgres("derived", b.replica)
	derived.From, derived.Postgres.Table = "loud", "loud"
	s.Sinks = append(s.Sinks, derived)
	b.node.Start()
	b.converges("public.items")
	b.exec("UPDATE items SET name = 'c' WHERE id = 1; UPDATE items SET name = 'private' WHERE id = 2")
	b.node.WaitUntil("the sinks", sourcePatience, func(s harness.StreamStatus) bool { return s.Sink("db").Covers(4) && s.Sink("derived").Covers(4) })
	b.twgd(0, "forget --stream s --where _key.id=2 --yes")
	b.twgd(0, "sink rebuild s/db")
	for query, want := range map[string]string{`SELECT string_agg(id || name, ' ') FROM "public.items"`: "1c", "SELECT string_agg(id || name, ' ' ORDER BY name) FROM loud": "1A 1C"} {
		if got := harness.Query[string](t, b.replica, query)[0]; got != want {
			t.Errorf("%s gives %s, want %s", query, got, want)
		}
	}
	if printed := b.twgd(0, "raw cat --decode", `"name":"c"`); strings.Contains(printed, "private") {
		t.Errorf("raw still has the erased row:\n%s", printed)
	}
	b.twgd(0, "audit --values")
}

func initReadsADatabase(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+`CREATE TABLE "Offers" (id int PRIMARY KEY, until date); INSERT INTO "Offers" VALUES (1, 'infinity'); CREATE TABLE keyless (n int)`)
	withPassword := func(dsn, password string) string {
		return strings.Replace(dsn, "postgres@", "postgres:"+password+"@", 1)
	}
	dir := harness.Dir(t)
	run := func(args ...string) string {
		t.Helper()
		var stderr strings.Builder
		cmd := b.node.Command(args...)
		cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(cmd.Environ(), "SOURCE_PASSWORD=hunter2")
		out, err := cmd.Output()
		if err != nil || strings.Contains(string(out)+stderr.String(), "hunter") {
			t.Fatalf("twgd %s: %v\n%s%s", args[0], err, out, &stderr)
		}
		return string(out)
	}
	config := run("init", "--from", withPassword(b.source, "hunter2"), "--to", withPassword(b.replica, "hunter3"))
	for _, want := range []string{`tables: ["*.*"]`, "exclude_tables: [public.keyless]", "migrations: follow", "copy_mode: replace", "Left out: table public.keyless", "${SOURCE_PASSWORD}"} {
		if !strings.Contains(config, want) {
			t.Errorf("the configuration lacks %q:\n%s", want, config)
		}
	}
	if b.value("SELECT count(*) FROM pg_publication") != "0" {
		t.Error("init has created a publication")
	}
	harness.Must(t, os.WriteFile(filepath.Join(dir, "twgd.yaml"), []byte(config), 0o600))
	run("run", "--once", "--strict", "-c", "twgd.yaml")
	const query = `SELECT name || ' ' || (until > current_date) FROM public.items JOIN "Offers" USING (id)`
	if got := harness.Query[string](t, b.replica, query)[0]; got != b.value(query) {
		t.Errorf("the source's query gives %q on the replica", got)
	}
	if config := run("init", "--from", b.source, "--to", b.source+"&application_name=same"); !strings.Contains(config, `table: "{topic}"`) {
		t.Errorf("the replicas would be the source's own tables:\n%s", config)
	}

	config = run("init", "--from", b.source+"&tables=items", "--to", "lake", "--name", b.slot+"_lake")
	harness.Must(t, os.WriteFile(filepath.Join(dir, "twgd.yaml"), []byte(config), 0o600))
	run("run", "--once", "--strict", "-c", "twgd.yaml")
	var rows []string
	harness.Must(t, servers.PythonJSON(t.Context(), lakeRows, nil, &rows, filepath.Join(dir, "lake")))
	if got := strings.Join(rows, ", "); got != "1 a, 2 b" {
		t.Errorf("the lake has %s", got)
	}
}
