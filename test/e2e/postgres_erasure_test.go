//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// forget stores a request while a node runs, and waits for its result.
func (b *pgBed) forget(code int, selection string, words ...string) {
	b.Helper()
	b.twgd(code, "forget --stream s --yes "+selection, words...)
}

func TestReplacementsDoNotRestoreWhatErasedRecordsHadReplaced_Long(t *testing.T) {
	t.Parallel()
	b := layMirror(t, logicalServer(t, false, nil), `CREATE TABLE people (id int PRIMARY KEY, email text, note text);
		ALTER TABLE people REPLICA IDENTITY FULL; INSERT INTO people VALUES (1, 'old@x', 'a'), (2, 'b@x', 'b')`, "public.people")
	lakes := b.withLakes()
	b.twgd(0, "run --once")
	b.exec("UPDATE people SET email = 'new@x' WHERE id = 1; DELETE FROM people WHERE id = 1")
	b.twgd(0, "run --once")
	b.node.Start()
	b.forget(0, "--where email=new@x")
	b.node.Kill()
	same := func() {
		t.Helper()
		b.mirrors("public.people")
		b.inLakes(lakes, true, "public.people")
		b.twgd(0, "audit --values")
	}
	b.exec("ALTER TABLE people RENAME note TO remark")
	b.twgd(0, "run --once")
	same()

	db := b.node.Streams[0].Sinks[0].Postgres
	db.Key, db.KeyFrom = []string{"email"}, "value"
	b.twgd(0, "apply --yes")
	b.mirrors("public.people")
	harness.Exec(b, b.replica, "ALTER TABLE people ADD flag boolean") // so that the migration needs a replacement
	b.exec("ALTER TABLE people ADD flag boolean DEFAULT true")
	b.twgd(0, "run --once")
	same()
}

func TestForgetFindsRecordsFromBeforeAMigration_Long(t *testing.T) {
	t.Parallel()
	b := layMirror(t, logicalServer(t, false, nil), `CREATE TABLE rekeyed (id int PRIMARY KEY, email text NOT NULL, ssn text);
		INSERT INTO rekeyed VALUES (1, 'jo@x', 'hunter2'), (2, 'b@x', 'kept');
		CREATE TABLE first (LIKE rekeyed INCLUDING ALL); INSERT INTO first TABLE rekeyed;
		CREATE TABLE reused (LIKE rekeyed INCLUDING ALL); INSERT INTO reused TABLE rekeyed`, "public.*")
	b.twgd(0, "run --once")
	b.exec(`ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey, ADD PRIMARY KEY (email);
		ALTER TABLE first RENAME TO second; ALTER TABLE second RENAME email TO mail;
		ALTER TABLE reused RENAME TO archive; CREATE TABLE reused (LIKE archive INCLUDING ALL)`)
	b.twgd(0, "run --once")
	b.exec("DELETE FROM rekeyed WHERE id = 1; DELETE FROM second WHERE id = 1; DELETE FROM archive WHERE id = 1")
	b.twgd(0, "run --once")
	b.node.Start()
	b.forget(0, "--topic public.rekeyed --where _key.email=jo@x")
	b.forget(0, "--topic public.second --where mail=jo@x", "public.first")
	b.forget(3, "--topic public.archive --where _key.id=1", "repeat the request with --topic public.reused")
	b.forget(0, "--topic public.reused --where _key.id=1")
	b.rawLacksSecret("kept")
	awaitRows(t, b.replica, "SELECT string_agg(ssn, ' ') FROM first", "kept")
	b.mirrors("public.rekeyed", "public.second", "public.archive")
}

func TestARenameDoesNotEndTheExclusionByAPattern_Long(t *testing.T) {
	t.Parallel()
	b := layPostgres(t, logicalServer(t, false, nil), items+`CREATE TABLE people (id int PRIMARY KEY, password text, password_age int);
		INSERT INTO people VALUES (1, 'hunter2', 77)`, "public.*")
	exclude := func(entries string) { b.options["exclude_columns"] = strings.Fields("*.*.password* " + entries) }
	exclude("")
	b.twgd(0, "run --once")
	b.node.Start()
	b.itemsContinue()
	b.exec("ALTER TABLE people RENAME password TO hash; INSERT INTO people VALUES (2, 'hunter2', 78)")
	b.held("public.people", "add public.people.hash to exclude_columns")
	b.itemsContinue()
	b.node.Kill()

	exclude("public.people.hash")
	b.exec("ALTER TABLE people RENAME password_age TO age")
	b.twgd(1, "run --once", "add public.people.age to exclude_columns", "remove that entry")
	exclude("public.people.hash public.people.age")
	b.twgd(0, "run --once")
	exclude("public.people.hash")
	b.twgd(0, "run --once")
	awaitRows(t, b.replica, `SELECT string_agg(id || ':' || age, ' ' ORDER BY id) FROM "public.people"`, "1:77 2:78")
	b.rawLacksSecret()
}

func TestTheReplicaOfAnEmptyTableHasItsKey_Long(t *testing.T) {
	t.Parallel()
	b := layMirror(t, logicalServer(t, false, nil), `CREATE TABLE empty (id int PRIMARY KEY, "Code" text, n int)`, "public.empty")
	const key = "SELECT coalesce(max(pg_get_constraintdef(oid)), 'none') FROM pg_constraint WHERE conrelid = 'empty'::regclass AND contype = 'p'"
	for _, statement := range []string{"SELECT", "ALTER TABLE empty RENAME id TO number",
		`ALTER TABLE empty DROP CONSTRAINT empty_pkey, ADD PRIMARY KEY ("Code", n), ALTER number DROP NOT NULL`,
		"INSERT INTO empty VALUES (NULL, 'a', 1), (NULL, 'a', 2)",
	} {
		b.exec(statement)
		b.twgd(0, "run --once --strict")
		if got, want := harness.Query[string](b, b.replica, key)[0], b.value(key); got != want {
			t.Errorf("after %s, the replica has %s, want %s", statement, got, want)
		}
		b.mirrors("public.empty")
	}
	b.audit(0)
}
