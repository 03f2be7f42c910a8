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

func TestStoppedPostgresTablesAreReported_Long(t *testing.T) {
	t.Parallel()
	reportsStoppedTables(t, logicalServer(t, false, nil))
}

func TestPostgresTablesComeAndGo_Long(t *testing.T) {
	t.Parallel()
	for _, version18 := range []bool{false, true} {
		server := logicalServer(t, version18, nil)
		for name, test := range map[string]func(*testing.T, *servers.PostgresServer){
			"a locked table waits alone": publishesBesideALock,
			"without owning the tables":  followsWithoutOwnership,
			"excluded columns":           excludesColumns,
			"excluded columns move":      excludesMovedColumns,
			"excluded in partitions":     excludesColumnsOfPartitions,
			"a stop leaves a gap":        recordsTheGapOfAStop,
			"marked deletes":             marksDeletes,
			"timeouts":                   appliesTimeouts,
		} {
			t.Run(fmt.Sprintf("version 18 %v/%s", version18, name), func(t *testing.T) {
				t.Parallel()
				test(t, server)
			})
		}
	}
}

// held waits until the status gives a reason with some text for a table, and returns the reason.
func (b *pgBed) held(table, text string) (reason string) {
	b.Helper()
	b.node.WaitUntil(table+" to stop with "+text, sourcePatience, func(s harness.StreamStatus) bool {
		return slices.ContainsFunc(s.Partitions, func(p harness.PartitionStatus) bool {
			reason = p.Held
			return p.Topic == table && strings.Contains(reason, text)
		})
	})
	return reason
}

// itemsContinue checks that a change of the table items arrives, and that the slot passes it.
func (b *pgBed) itemsContinue() {
	b.Helper()
	b.exec("UPDATE items SET name = name || '+'")
	b.converges("public.items")
	b.await("the slot to advance", fmt.Sprintf("SELECT confirmed_flush_lsn >= '%s' FROM pg_replication_slots WHERE slot_name = '%s'", b.value("SELECT pg_current_wal_lsn()"), b.slot))
}

func reportsStoppedTables(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE TABLE tmp_1 (n int)", "public.*")
	b.options["exclude_tables"] = []string{"*.tmp_*"}
	b.twgd(0, "run --once")
	b.exec("CREATE TABLE later (LIKE items INCLUDING ALL); INSERT INTO later TABLE items; CREATE TABLE keyless AS TABLE items; DELETE FROM items WHERE id = 1")
	b.twgd(1, "run --once", "public.keyless has no replica identity", "exclude_tables")
	b.equal("public.items", "public.later")
	b.twgd(6, "audit", "public.keyless")
	b.twgd(6, "audit --end-to-end", "public.keyless")

	b.exec("UPDATE keyless SET name = 'still writable'; ALTER TABLE keyless ADD PRIMARY KEY (id); DROP TABLE later")
	b.twgd(0, "run --once --strict")
	b.equal("public.keyless")
	b.twgd(0, "audit --end-to-end")
}

func excludesColumns(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE people (card text, id int PRIMARY KEY, name text); ALTER TABLE people REPLICA IDENTITY FULL;
		INSERT INTO people VALUES ('hunter2', 1, 'a'), ('hunter2', 2, 'b')`, "public.*")
	b.options["exclude_columns"] = []string{"public.people.card", "*.*.*_token"}
	b.twgd(0, "run --once")
	b.exec(`ALTER TABLE people ADD api_token text DEFAULT 'hunter2'; INSERT INTO people VALUES ('hunter2', 3, 'c'); DELETE FROM people WHERE id = 2`)
	b.twgd(0, "run --once --strict")
	b.exec("UPDATE people SET name = 'd' WHERE id = 1; ALTER TABLE people RENAME card TO pan; UPDATE people SET id = 4 WHERE id = 3")
	b.twgd(1, "run --once", "has no column card", "does not advance")
	b.options["exclude_columns"] = []string{"public.people.pan", "*.*.*_token"}
	b.twgd(0, "run --once --strict")
	b.twgd(0, "audit --end-to-end")

	b.exec("UPDATE people SET name = 'unread'; ALTER TABLE people DROP pan, DROP api_token")
	delete(b.options, "exclude_columns")
	b.twgd(0, "run --once --strict")
	b.rawLacksSecret(`"name":"d"`, `"name":"unread"`)
	b.equal("public.people")
}

// rawLacksSecret checks that raw has some words, but not the value of the excluded columns.
func (b *pgBed) rawLacksSecret(words ...string) {
	b.Helper()
	if printed := b.twgd(0, "raw cat --decode", words...); strings.Contains(printed, "hunter2") {
		b.Errorf("raw has an excluded value:\n%s", printed)
	}
}

const partitionedUsers = `CREATE TABLE users (id int PRIMARY KEY, ssn text) PARTITION BY LIST (id);
	CREATE TABLE users_1 PARTITION OF users FOR VALUES IN (1); CREATE TABLE users_2 PARTITION OF users DEFAULT;
	INSERT INTO users VALUES (1, 'hunter2'), (2, 'hunter2');`

func excludesMovedColumns(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+partitionedUsers, "public.*")
	b.options["exclude_columns"] = []string{"public.user.ssn"}
	b.twgd(1, "run --once", "public.user.ssn names no selected table")
	b.options["exclude_columns"] = []string{"public.users.ssn"}
	b.twgd(0, "run --once --strict")
	b.exec("ALTER TABLE users DETACH PARTITION users_1")
	b.twgd(1, "run --once", "add public.users_1.ssn to exclude_columns")
	b.options["exclude_columns"] = []string{"public.users.ssn", "public.users_1.ssn"}
	b.exec("ALTER TABLE users RENAME TO accounts")
	b.twgd(1, "run --once", "add public.accounts.ssn to exclude_columns")
	b.options["exclude_columns"] = []string{"public.users.ssn", "public.users_1.ssn", "public.accounts.ssn"}
	b.twgd(0, "run --once")
	b.rawLacksSecret("public.accounts", "public.users_1")
}

func excludesColumnsOfPartitions(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, partitionedUsers+"CREATE PUBLICATION twgd FOR TABLE users")
	delete(b.options, "tables")
	b.options["exclude_columns"] = []string{"*.users.ssn"}
	b.twgd(1, "run --once", "has rows of public.users")
	b.options["exclude_columns"] = []string{"*.users*.ssn"}
	b.twgd(0, "run --once --strict")
	b.rawLacksSecret("public.users_1")
}

func recordsTheGapOfAStop(t *testing.T, server *servers.PostgresServer) {
	for copies, want := range map[bool]string{true: "rtrrc", false: "c"} {
		b := layPostgres(t, server, items+"CREATE TABLE people (id int PRIMARY KEY, card text); INSERT INTO people VALUES (1)", "public.*")
		b.options["copy"], b.options["exclude_columns"] = copies, []string{"public.people.card"}
		b.logEvents()
		b.twgd(0, "run --once")
		b.exec("ALTER TABLE people DROP card; INSERT INTO people VALUES (2)")
		b.node.Start()
		b.held("public.people", "has no column card")
		b.itemsContinue()
		b.node.Stop()

		delete(b.options, "exclude_columns")
		b.twgd(0, "run --once -o json", `"gaps": 1`)
		b.exec("INSERT INTO people VALUES (3)")
		b.twgd(0, "run --once")
		if got := b.operations("public.people"); got != want {
			t.Errorf("with copy: %v, the events are %q, want %q", copies, got, want)
		}
		b.twgd(3, "audit", "gap")
		if !copies {
			b.twgd(0, "source copy s public.people")
			b.twgd(0, "run --once")
		}
		b.equal("public.people")
	}
}

func publishesBesideALock(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE TABLE vacuumed (LIKE items INCLUDING ALL); INSERT INTO vacuumed TABLE items", "public.*")
	holder := harness.Connect(t, b.source)
	_, err := holder.Exec(t.Context(), "BEGIN; LOCK vacuumed IN SHARE UPDATE EXCLUSIVE MODE")
	harness.Must(t, err)
	b.node.Start()
	b.held("public.vacuumed", "releases its lock")
	b.exec("SET lock_timeout = '1min'; ALTER TABLE items ADD note text")
	b.itemsContinue()
	harness.Must(t, holder.Close(t.Context()))
	b.converges("public.vacuumed")
}

func followsWithoutOwnership(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE TABLE other (LIKE items INCLUDING ALL); INSERT INTO other TABLE items", "public.items", "public.other")
	b.exec(fmt.Sprintf("CREATE ROLE %[1]s LOGIN REPLICATION; GRANT SELECT ON items, other TO %[1]s; CREATE PUBLICATION twgd FOR TABLE items, other", b.slot))
	b.options["dsn"] = strings.Replace(b.source, "postgres@", b.slot+"@", 1)
	b.node.Start()
	b.converges("public.other")
	b.exec("ALTER TABLE other RENAME TO former")
	b.held("public.other", "does not exist")
	b.itemsContinue()

	b.exec("CREATE TABLE other (LIKE items INCLUDING ALL); INSERT INTO other VALUES (7, 'swapped'); DROP TABLE former")
	_, statement, _ := strings.Cut(b.held("public.other", "as their owner"), ", run ")
	b.itemsContinue()
	b.exec("GRANT SELECT ON other TO " + b.slot)
	b.exec(statement)
	b.converges("public.other")
	b.node.WaitUntil("no stopped table", sourcePatience, func(s harness.StreamStatus) bool { return s.State == "running" })
}

// appliesTimeouts reads the settings of the source's connection in a trigger.
func appliesTimeouts(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+`CREATE TABLE seen (timeout text);
		CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO public.seen VALUES (current_setting('wal_sender_timeout') || ' ' || coalesce(current_setting('transaction_timeout', true), '0'));
		END $$;
		CREATE EVENT TRIGGER note ON ddl_command_end WHEN TAG IN ('CREATE PUBLICATION') EXECUTE FUNCTION note()`, "public.items")
	if b.value("SELECT current_setting('transaction_timeout', true)") != "null" {
		b.exec("ALTER DATABASE " + b.slot + " SET transaction_timeout = '1h'")
	}
	b.options["dsn"] = b.source + "&wal_sender_timeout=10min"
	b.twgd(0, "run --once")
	if got := b.value("TABLE seen"); got != "10min 0" {
		t.Errorf("wal_sender_timeout and transaction_timeout are %s", got)
	}
}

func marksDeletes(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"CREATE TABLE whole (LIKE items INCLUDING ALL); ALTER TABLE whole REPLICA IDENTITY FULL; INSERT INTO whole TABLE items", "public.*")
	b.options["migrations"], b.options["copy_mode"] = "follow", "replace"
	b.logEvents()
	s, lake := &b.node.Streams[0], harness.Dir(t)
	s.Sinks = append(s.Sinks, harness.Sink{Name: "lake", Other: map[string]any{"delta": map[string]any{"to": "file://" + lake + "/{topic}", "keep": "latest"}}})
	b.twgd(0, "run --once")
	b.options["deletes"] = "mark"
	b.twgd(0, "run --once --strict")
	for _, sql := range []string{
		"INSERT INTO %[1]s VALUES (3, 'c'), (4, 'd'); DELETE FROM %[1]s WHERE id < 4; INSERT INTO %[1]s VALUES (2, 'again'); UPDATE %[1]s SET id = 5 WHERE id = 4",
		"ALTER TABLE %[1]s RENAME name TO title; ALTER TABLE %[1]s ADD note text",
	} {
		b.exec(fmt.Sprintf(sql, "items") + ";" + fmt.Sprintf(sql, "whole"))
		b.twgd(0, "run --once --strict")
	}
	const row = "concat_ws(' ', id, title, CASE WHEN __deleted THEN 'deleted' WHEN NOT __deleted THEN 'exists' END)"
	for _, table := range []string{"public.items", "public.whole"} {
		var inLake []string
		harness.Must(t, servers.DeltaPython(t.Context(), queryDelta, nil, &inLake, lake+"/"+table, row))
		for _, got := range [][]string{inLake, harness.Query[string](t, b.replica, fmt.Sprintf("SELECT %s FROM %q", row, table))} {
			if slices.Sort(got); strings.Join(got, ", ") != "1 a deleted, 2 again exists, 3 c deleted, 5 d exists" {
				t.Errorf("a replica of %s has %q", table, got)
			}
		}
		if got := harness.Query[int](t, b.replica, fmt.Sprintf("SELECT id FROM events.%q WHERE __deleted ORDER BY id", table)); !slices.Equal(got, []int{1, 2, 3}) {
			t.Errorf("the history of %s marks %v", table, got)
		}
	}
	b.twgd(0, "audit --values")
	b.twgd(0, "audit --end-to-end")
	harness.Exec(t, b.replica, `UPDATE "public.items" SET __deleted = false`)
	b.twgd(3, "audit --end-to-end", "2 keys differ")
}
