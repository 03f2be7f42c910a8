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

func TestPostgresTablesComeAndGo(t *testing.T) {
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
	b.twgd(1, "run --once", "has no column card")
	b.options["exclude_columns"] = []string{"public.people.pan", "*.*.*_token"}
	b.twgd(0, "run --once --strict")
	b.twgd(0, "audit --end-to-end")
	if printed := b.twgd(0, "raw cat --decode", `"name":"d"`); strings.Contains(printed, "hunter2") {
		t.Errorf("raw has an excluded value:\n%s", printed)
	}
	b.exec("UPDATE people SET pan = NULL, api_token = NULL")
	b.equal("public.people")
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
