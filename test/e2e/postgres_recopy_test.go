//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestPostgresSourceCopiesAfterUnloggedChanges_Long(t *testing.T) {
	t.Parallel()
	for _, version18 := range []bool{false, true} {
		server := logicalServer(t, version18, nil)
		for name, test := range map[string]func(*testing.T, *servers.PostgresServer){
			"while it is stopped":               copiesOnlyAfterUnloggedChanges,
			"while it runs":                     copiesWhileRunning,
			"after a publication's pause":       copiesWhatAPublicationOmitted,
			"after SET LOGGED":                  copiesWhatWasUnlogged,
			"after a new row filter":            reportsATableThatReturnsWithARestriction,
			"only a row that enters the filter": looksUpARowThatEntersTheFilter,
			"after SET SCHEMA":                  copiesATableThatLeftItsSchema,
			"unless that is not allowed":        reportsStaleTables,
		} {
			t.Run(fmt.Sprintf("version 18 %v/%s", version18, name), func(t *testing.T) {
				t.Parallel()
				test(t, server)
			})
		}
	}
}

// In these statements, @ stands for the name of the table.
const (
	plainTable = `CREATE TYPE @_mood AS ENUM ('sad'); CREATE TABLE @ (id int PRIMARY KEY, name text, mood @_mood); ALTER TABLE @ ADD n int DEFAULT 7;
		ALTER TABLE @ ALTER n DROP DEFAULT; INSERT INTO @ VALUES (1, 'a', 'sad', 1), (2, 'b', NULL, 2)`
	partitionedTable = `CREATE TABLE @ (id int PRIMARY KEY, name text DEFAULT 'x') PARTITION BY RANGE (id); CREATE TABLE @_a PARTITION OF @ FOR VALUES FROM (0) TO (10);
		CREATE TABLE @_b PARTITION OF @ FOR VALUES FROM (10) TO (20); CREATE TABLE @_empty PARTITION OF @ FOR VALUES FROM (20) TO (30); INSERT INTO @ VALUES (1), (11)`
	createPartition = "CREATE TABLE @_new PARTITION OF @ FOR VALUES FROM (30) TO (40)"
	createTable     = "CREATE TABLE @_new (LIKE @ INCLUDING ALL)"
	attachTable     = "ALTER TABLE @ ATTACH PARTITION @_new FOR VALUES FROM (30) TO (40)"
)

// alteration has the statements that run before each of two passes, and the events that must follow the first copy.
type alteration struct {
	table         string
	first, second []string
	events        string
}

var alterations = map[string]alteration{
	"default":            {plainTable, []string{"UPDATE @ SET name = 'c' WHERE id = 1", "ALTER TABLE @ ADD x int DEFAULT 5", "INSERT INTO @ VALUES (3)"}, nil, "uctrrr"},
	"dropped_default":    {plainTable, []string{"ALTER TABLE @ ADD x int DEFAULT 5; ALTER TABLE @ ALTER x DROP DEFAULT", "VACUUM FULL @"}, nil, "trr"},
	"volatile_default":   {plainTable, []string{"ALTER TABLE @ ADD x uuid DEFAULT gen_random_uuid(); ALTER TABLE @ ALTER x DROP DEFAULT"}, nil, "trr"},
	"using_clause":       {plainTable, []string{"ALTER TABLE @ ALTER name TYPE text USING upper(name)"}, []string{"ALTER TABLE @ ALTER n TYPE bigint USING n * 10000000000"}, "trrtrr"},
	"renamed":            {plainTable, []string{"ALTER TABLE @ RENAME name TO title"}, nil, "trr"},
	"renamed_unseen":     {plainTable, []string{"ALTER TABLE @ ADD x int", "UPDATE @ SET x = 1 WHERE id = 1", "ALTER TABLE @ RENAME x TO y"}, nil, "utrr"},
	"added_again":        {plainTable, []string{"ALTER TABLE @ DROP name"}, []string{"ALTER TABLE @ ADD name text"}, "trr"},
	"added_again_unseen": {plainTable, []string{"ALTER TABLE @ ADD x int", "UPDATE @ SET x = 1 WHERE id = 1", "ALTER TABLE @ DROP x, ADD x int"}, nil, "utrr"},
	"renamed_label":      {plainTable, []string{"ALTER TYPE @_mood RENAME VALUE 'sad' TO 'blue'"}, nil, "trr"},
	"nested_label":       {plainTable + "; CREATE DOMAIN @_known AS @_mood; ALTER TABLE @ ALTER mood TYPE @_known[] USING ARRAY[mood]", []string{"ALTER TYPE @_mood RENAME VALUE 'sad' TO 'blue'"}, nil, "trr"},
	"used_label":         {plainTable, []string{"ALTER TYPE @_mood ADD VALUE 'glad'", "UPDATE @ SET mood = 'glad' WHERE id = 1"}, nil, "u"},
	"corrected_label":    {plainTable, []string{"ALTER TYPE @_mood ADD VALUE 'gald'", "UPDATE @ SET mood = 'gald' WHERE id = 1", "ALTER TYPE @_mood RENAME VALUE 'gald' TO 'glad'"}, nil, "utrr"},
	"restored_label":     {plainTable, []string{"ALTER TYPE @_mood RENAME VALUE 'sad' TO 'blue'", "UPDATE @ SET n = 3 WHERE id = 1", "ALTER TYPE @_mood RENAME VALUE 'blue' TO 'sad'"}, nil, "utrr"},
	"name_reused_unseen": {plainTable, []string{"ALTER TABLE @ ADD x int", "UPDATE @ SET x = 1 WHERE id = 1", "ALTER TABLE @ RENAME x TO y", "ALTER TABLE @ ADD x int"}, nil, "utrr"},
	"restored_key":       {plainTable, []string{"ALTER TABLE @ REPLICA IDENTITY FULL, DROP CONSTRAINT @_pkey", "UPDATE @ SET id = id + 1", "ALTER TABLE @ ADD PRIMARY KEY (id)"}, nil, "dcdctrr"},

	"reindexed":     {plainTable, []string{"REINDEX INDEX CONCURRENTLY @_pkey"}, []string{"ALTER TABLE @ ALTER id TYPE int"}, ""},
	"nullable":      {plainTable, []string{"ALTER TABLE @ ADD x int; ALTER TABLE @ ALTER x SET DEFAULT 5", "INSERT INTO @ VALUES (3)"}, []string{"UPDATE @ SET x = 1 WHERE id = 1", "ALTER TABLE @ DROP x"}, "cu"},
	"vacuumed":      {plainTable, []string{"ALTER TABLE @ ALTER name SET NOT NULL", "VACUUM FULL @"}, []string{"CLUSTER @ USING @_pkey"}, ""},
	"new_label":     {plainTable, []string{"ALTER TYPE @_mood ADD VALUE 'glad' BEFORE 'sad'", "ALTER TABLE @ ALTER name TYPE varchar"}, nil, ""},
	"truncated":     {plainTable, []string{"TRUNCATE @", "INSERT INTO @ VALUES (3)"}, nil, "tc"},
	"parts_default": {partitionedTable, []string{"ALTER TABLE @ ADD x int DEFAULT 5"}, nil, "trr"},

	"part_truncated":        {partitionedTable, []string{"TRUNCATE @_a", "INSERT INTO @ VALUES (2)", "VACUUM FULL @_a"}, nil, "ctrr"},
	"part_detached":         {partitionedTable, []string{"ALTER TABLE @ DETACH PARTITION @_a CONCURRENTLY"}, []string{"DROP TABLE @_b"}, "trt"},
	"part_attached":         {partitionedTable, []string{createTable + "; INSERT INTO @_new VALUES (31); " + attachTable}, nil, "trrr"},
	"part_attached_again":   {partitionedTable, []string{"ALTER TABLE @ DETACH PARTITION @_a", "UPDATE @_a SET name = 'y'", "ALTER TABLE @ ATTACH PARTITION @_a FOR VALUES FROM (0) TO (10)"}, nil, "trr"},
	"parts_attached":        {partitionedTable, []string{createTable + " PARTITION BY HASH (id); CREATE TABLE @_sub PARTITION OF @_new FOR VALUES WITH (MODULUS 1, REMAINDER 0)", "INSERT INTO @_new VALUES (31)", attachTable}, nil, "trrr"},
	"part_dropped_unseen":   {partitionedTable, []string{createPartition, "INSERT INTO @ VALUES (31)", "DROP TABLE @_new"}, nil, "ctrr"},
	"part_truncated_unseen": {partitionedTable, []string{"INSERT INTO @ VALUES (21)", "TRUNCATE @_empty"}, []string{createPartition, "INSERT INTO @ VALUES (31)", "TRUNCATE @_new"}, "ctrrctrr"},
	"part_unlogged": {partitionedTable, []string{"ALTER TABLE @_empty SET UNLOGGED", "INSERT INTO @ VALUES (21)", "ALTER TABLE @_empty SET LOGGED"},
		[]string{strings.Replace(createPartition, "TABLE", "UNLOGGED TABLE", 1), "INSERT INTO @ VALUES (31)", "ALTER TABLE @_new SET LOGGED"}, "trrrtrrrr"},
	"part_used_then_gone": {partitionedTable, []string{"INSERT INTO @ VALUES (21)"}, []string{"DROP TABLE @_empty"}, "ctrr"},

	"part_created":        {partitionedTable, []string{createPartition, "INSERT INTO @ VALUES (31)"}, []string{"INSERT INTO @ VALUES (32)"}, "cc"},
	"empty_part_attached": {partitionedTable, []string{createTable, attachTable}, []string{"INSERT INTO @ VALUES (31)"}, "c"},
	"empty_part_dropped":  {partitionedTable, []string{"DROP TABLE @_empty"}, nil, ""},
	"parts_vacuumed":      {partitionedTable, []string{"VACUUM FULL @", "INSERT INTO @ VALUES (2)"}, nil, "c"},
	"parts_vacuumed_idle": {partitionedTable, []string{"VACUUM (FULL, FREEZE) @"}, []string{"INSERT INTO @ VALUES (21)"}, "c"},
}

func copiesOnlyAfterUnloggedChanges(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, "SELECT")
	names, tables := slices.Sorted(maps.Keys(alterations)), []string{}
	each := func(statements func(alteration) []string) {
		conn := harness.Connect(t, b.source)
		for _, name := range names {
			for _, statement := range statements(alterations[name]) {
				_, err := conn.Exec(t.Context(), strings.ReplaceAll(statement, "@", "t_"+name))
				harness.Must(t, err)
			}
		}
	}
	each(func(a alteration) []string { return []string{a.table} })
	for _, name := range names {
		tables = append(tables, "public.t_"+name)
	}
	// The user may read the tables, but not their partitions.
	b.exec(fmt.Sprintf("CREATE ROLE %[1]s LOGIN REPLICATION; GRANT SELECT ON %[2]s TO %[1]s; CREATE PUBLICATION twgd FOR TABLE %[2]s WITH (publish_via_partition_root)",
		b.slot, strings.Join(tables, ", ")))
	b.options["dsn"] = strings.Replace(b.source, "postgres@", b.slot+"@", 1)
	b.logEvents()
	b.twgd(0, "run --once --strict")

	each(func(a alteration) []string { return a.first })
	b.twgd(6, "audit", "public.t_part_truncated may have changed without events: t_part_truncated_a was truncated")
	b.twgd(0, "run --once --strict")
	b.equal(tables...)
	each(func(a alteration) []string { return a.second })
	b.twgd(0, "run --once --strict")
	b.equal(tables...)
	for i, name := range names {
		if got, want := b.operations(tables[i]), "rr"+alterations[name].events; got != want {
			t.Errorf("the events of %s are %s, want %s", name, got, want)
		}
	}
	b.twgd(0, "audit --values")
	b.audit(0)
}

func copiesWhileRunning(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, strings.ReplaceAll(partitionedTable, "@", "idle")+`; CREATE TABLE busy (id serial PRIMARY KEY)`, "public.idle", "public.busy")
	b.logEvents()
	b.node.Start()
	b.converges("public.idle")
	for _, statement := range []string{"TRUNCATE idle_a", "ALTER TABLE idle ADD x int DEFAULT 5", "DROP TABLE idle_b"} {
		b.exec(statement)
		b.converges("public.idle")
	}

	// Each insert is an event exactly once, whichever copies and kills it meets.
	const rounds, inserts = 4, 300
	for round := range rounds {
		written := make(chan error, 1)
		conn := harness.Connect(t, b.source)
		go func() {
			_, err := conn.Exec(t.Context(), fmt.Sprintf(`DO $$ BEGIN FOR i IN 1..%d LOOP INSERT INTO busy DEFAULT VALUES; COMMIT; PERFORM pg_sleep(0.004); END LOOP; END $$`, inserts))
			written <- err
		}()
		b.exec(fmt.Sprintf("ALTER TABLE busy ADD c%d int DEFAULT 5", round))
		b.node.Says(sourcePatience, fmt.Sprintf("column c%d was added with a default", round))
		if round%2 == 1 {
			b.node.Kill()
			b.node.Start()
		}
		harness.Must(t, <-written)
		b.converges("public.busy")
	}
	awaitRows(t, b.replica, `SELECT count(*) || ' ' || count(DISTINCT id) FROM events."public.busy" WHERE _op = 'c'`, fmt.Sprint(rounds*inserts, " ", rounds*inserts))
}

func reportsStaleTables(t *testing.T, server *servers.PostgresServer) {
	for option, change := range map[string]string{"recopy": "ALTER TABLE items ADD x int DEFAULT 5", "copy": "ALTER TABLE items ALTER name TYPE text USING upper(name)"} {
		b := layPostgres(t, server, items, "public.items")
		b.options[option] = false
		b.logEvents()
		b.twgd(0, "run --once")
		b.exec(change + "; INSERT INTO items VALUES (3)")
		b.twgd(0, "run --once", "rows of a table may have changed without events", "twgd source copy s public.items")
		b.twgd(6, "audit", "rows of table public.items may have changed without events: column")
		if got := b.operations("public.items"); strings.Contains(got, "t") || !strings.HasSuffix(got, "c") {
			t.Errorf("with %s: false, the events are %s", option, got)
		}
		b.twgd(0, "source copy s public.items")
		b.twgd(0, "run --once")
		b.equal("public.items")
		b.twgd(0, "audit")
	}
}

func copiesWhatAPublicationOmitted(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items, "public.items")
	b.logEvents()
	b.twgd(0, "run --once")
	b.exec("ALTER PUBLICATION twgd SET (publish_via_partition_root = false)")
	b.twgd(0, "run --once")
	b.silently("DELETE FROM items WHERE id = 1")
	b.twgd(0, "run --once", "the history of a table may lack changes")
	b.twgd(0, "audit", "the history of table public.items may lack changes")
	b.equal("public.items")

	b.exec("ALTER PUBLICATION twgd SET (publish = 'insert')")
	b.exec("UPDATE items SET name = 'c'")
	b.twgd(0, "run --once", "omits some of insert, update, delete and truncate")
	b.twgd(6, "audit", "publish has changed from 'insert, update, delete, truncate' to 'insert'")
	b.exec("ALTER PUBLICATION twgd SET (publish = 'insert, update, delete, truncate')")
	b.twgd(0, "run --once")
	b.equal("public.items")
	if got := b.operations("public.items"); got != "rrtrtr" {
		t.Errorf("the events are %s", got)
	}
}

func copiesWhatWasUnlogged(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE TABLE numbers (id int PRIMARY KEY); CREATE PUBLICATION twgd FOR ALL TABLES")
	b.logEvents()
	b.twgd(0, "run --once")
	for _, statement := range []string{"TRUNCATE @", "ALTER TABLE @ SET UNLOGGED", "INSERT INTO @ VALUES (3)", "ALTER TABLE @ SET LOGGED"} {
		b.exec(strings.ReplaceAll(statement, "@", "items") + ";" + strings.ReplaceAll(statement, "@", "numbers"))
	}
	b.twgd(6, "audit", "items was truncated or rewritten")
	b.twgd(0, "run --once --strict")
	b.equal("public.items", "public.numbers")
	b.twgd(0, "audit --end-to-end", "items may have been unlogged", "numbers may have been unlogged")

	b.exec("TRUNCATE items; INSERT INTO items VALUES (4)")
	b.twgd(0, "run --once --strict")
	if got := b.operations("public.items"); got != "rrttrtc" {
		t.Errorf("the events are %s", got)
	}
}

func copiesATableThatLeftItsSchema(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE SCHEMA staging; CREATE PUBLICATION twgd FOR TABLES IN SCHEMA public")
	b.logEvents()
	b.twgd(0, "run --once")
	b.exec("ALTER TABLE items SET SCHEMA staging")
	b.exec("DELETE FROM staging.items WHERE id = 1")
	b.exec("ALTER TABLE staging.items SET SCHEMA public")
	b.twgd(3, "run --once --strict", "1 gap recorded")
	b.equal("public.items")
	b.twgd(0, "raw accept-gaps --stream s --topic public.items")
	b.exec("VACUUM (FULL, FREEZE) items, pg_depend")
	b.twgd(0, "run --once --strict")
	if got := b.operations("public.items"); got != "rrtr" {
		t.Errorf("the events are %s", got)
	}
}

func reportsATableThatReturnsWithARestriction(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE PUBLICATION twgd FOR TABLE items WHERE (id > 0)")
	b.twgd(0, "run --once")
	const restricted = " TABLE items (id, name) WHERE (id IN (1, 2))"
	b.exec("ALTER PUBLICATION twgd SET" + restricted)
	b.twgd(0, "run --once --strict", "may have been out of the publication")
	b.exec("ALTER PUBLICATION twgd SET" + restricted)
	b.twgd(0, "run --once --strict")
	b.twgd(0, "audit", "may have been out of the publication")

	b.exec("ALTER PUBLICATION twgd DROP TABLE items; DELETE FROM items WHERE id = 1; ALTER PUBLICATION twgd ADD" + restricted)
	b.twgd(3, "run --once --strict", "1 gap recorded")
	b.equal("public.items")
	b.twgd(0, "raw accept-gaps --stream s --topic public.items")
	b.exec("ALTER PUBLICATION twgd SET TABLE items")
	b.twgd(0, "run --once --strict")
}

func looksUpARowThatEntersTheFilter(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE notes (id int PRIMARY KEY, n int, body text);
		INSERT INTO notes SELECT id, 0, string_agg(md5(i::text), '') FROM unnest('{1,12}'::int[]) id, generate_series(1, 300) i GROUP BY id;
		CREATE PUBLICATION twgd FOR TABLE notes WHERE (id > 10)`)
	b.logEvents()
	b.twgd(0, "run --once")
	b.exec("UPDATE notes SET n = 1 WHERE id = 12; UPDATE notes SET id = 11 WHERE id = 1")
	b.twgd(0, "run --once")
	b.equal("public.notes")
	if got := b.operations("public.notes"); got != "rucr" {
		t.Errorf("the events are %s", got)
	}
	b.twgd(0, "audit --values")
}
