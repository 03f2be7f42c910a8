//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/servers"
)

func TestPostgresSourceReadsOnlyTheSelectedColumns_Long(t *testing.T) {
	onBothVersions(t, map[string]func(*testing.T, *servers.PostgresServer){
		"through migrations":      excludesThroughMigrations,
		"and masks a changed key": masksTheHeadersOfAChangedKey,
		"of a list":               includesListedColumns,
		"of a list after a swap":  stopsWhenAnUnlistedColumnTakesAListedName,
		"and masks a partition":   masksARenamedColumnOfADetachedPartition,
		"and names missing ones":  namesGeneratedColumns,
		"with an index for a key": offersAUniqueIndex,
	})
}

const secretPeople = `CREATE TABLE people (id int PRIMARY KEY, ssn text, name text); INSERT INTO people VALUES (1, 'hunter2', 'a');`

func excludesThroughMigrations(t *testing.T, server *servers.PostgresServer) {
	for _, running := range []bool{false, true} {
		b := layHistory(t, server, "items")
		b.exec(secretPeople)
		b.options["exclude_columns"] = []string{"public.people.ssn"}
		b.twgd(0, "run --once")
		if running {
			b.node.Start()
		}
		for _, step := range []struct{ sql, column, want string }{
			{"ALTER TABLE people RENAME ssn TO old; ALTER TABLE people ADD ssn text; UPDATE people SET ssn = old || '#', name = 'b'; ALTER TABLE people DROP old", "name", "b"},
			{"ALTER TABLE people ADD new varchar(30); UPDATE people SET new = ssn, name = 'c'; ALTER TABLE people DROP ssn; ALTER TABLE people RENAME new TO ssn", "name", "c"},
			{"UPDATE people SET name = 'd'; ALTER TABLE people RENAME name TO title", "title", "d"},
			{"ALTER TABLE people ADD x text; UPDATE people SET x = 'e'; ALTER TABLE people RENAME x TO y", "y", "e"},
			{"ALTER TABLE people RENAME ssn TO last; UPDATE people SET y = 'f'; DROP TABLE people", "y", "f"},
		} {
			b.exec(step.sql)
			if !running {
				b.twgd(0, "run --once --strict")
			}
			awaitRows(t, b.replica, "SELECT "+step.column+` FROM "public.people"`, step.want)
		}
		b.rawLacksSecret(`"name":"d"`)
	}
}

func includesListedColumns(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server)
	b.exec(secretPeople)
	include := func(entries string) { b.options["include_columns"] = strings.Fields(entries) }
	include("public.peple.id public.peple.name")
	b.twgd(1, "run --once", "public.peple, which is no selected table")
	include("public.people.name")
	b.twgd(1, "run --once", "add public.people.id to include_columns")
	include("public.people.id public.people.name")
	b.twgd(0, "run --once --strict")
	b.exec("ALTER TABLE people ADD backup text, ADD city text; UPDATE people SET backup = ssn, name = 'b', city = 'Oslo'")
	b.twgd(0, "run --once --strict")
	b.hasHistory("people", "r1a u1b")

	b.exec("UPDATE people SET name = 'c'; ALTER TABLE people RENAME name TO title")
	b.twgd(1, "run --once", "has no column name")
	include("public.people.id public.people.title public.people.city")
	b.twgd(0, "run --once --strict")
	awaitRows(t, b.replica, `SELECT title || city FROM "public.people"`, "cOslo")
	b.twgd(0, "audit --end-to-end --strict")

	b.exec("ALTER TABLE people RENAME TO members; UPDATE members SET title = 'd'")
	b.twgd(1, "run --once", "list those of public.members in include_columns")
	include("public.members.id public.members.title")
	b.twgd(0, "run --once")
	awaitRows(t, b.replica, `SELECT title FROM "public.members"`, "d")
	b.rawLacksSecret(`"name":"c"`)
}

func namesGeneratedColumns(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"ALTER TABLE items ADD twice int GENERATED ALWAYS AS (2 * id) STORED; CREATE PUBLICATION twgd FOR TABLE items")
	const warning = "which the server does not publish: public.items.twice"
	b.twgd(0, "run --once", warning)
	b.twgd(0, "audit --end-to-end", "lacks generated columns: twice")
	b.node.Start()
	b.statusSays(warning)
	b.node.Stop()
	b.options["exclude_columns"] = []string{"public.items.twice"}
	if printed := b.twgd(0, "run --once --strict"); strings.Contains(printed, warning) {
		t.Errorf("exclude_columns does not end the warning:\n%s", printed)
	}
}

func offersAUniqueIndex(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, "CREATE TABLE links (a int NOT NULL, b int NOT NULL, c int UNIQUE, CONSTRAINT pair UNIQUE (a, b)); INSERT INTO links VALUES (1, 2)", "public.*")
	const remedy = "ALTER TABLE public.links REPLICA IDENTITY USING INDEX pair"
	b.twgd(1, "run --once", remedy)
	b.exec(remedy)
	b.twgd(0, "run --once --strict")
	b.equal("public.links")
}

func masksTheHeadersOfAChangedKey(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, largeRows+"ALTER TABLE docs ALTER id TYPE text USING 'hunter2' || id", "public.docs")
	b.twgd(0, "run --once")
	b.exec("UPDATE docs SET id = id || '!'")
	b.twgd(0, "run --once")
	b.twgd(0, "raw cat --decode", "__debezium.oldkey")
	b.node.Streams[0].Decode = map[string]any{"value": map[string]any{"mask": []string{"id"}}}
	b.rawLacksSecret(`"id":"***"`)
}

func stopsWhenAnUnlistedColumnTakesAListedName(t *testing.T, server *servers.PostgresServer) {
	b := layHistory(t, server, "items")
	b.exec(secretPeople)
	b.options["include_columns"] = []string{"public.people.id", "public.people.name"}
	b.twgd(0, "run --once")
	b.exec("ALTER TABLE people DROP name; ALTER TABLE people RENAME ssn TO name; UPDATE people SET id = 2")
	b.twgd(1, "run --once", "add public.people.name to exclude_columns")
	b.options["exclude_columns"] = []string{"public.people.name"}
	b.twgd(0, "run --once")
	b.rawLacksSecret(`"id":2`)
	delete(b.options, "exclude_columns")
	b.twgd(0, "run --once")
	b.hasReplica("people", "2hunter2")
}

func masksARenamedColumnOfADetachedPartition(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE people (id int PRIMARY KEY, ssn text) PARTITION BY RANGE (id);
		CREATE TABLE part PARTITION OF people DEFAULT; INSERT INTO people VALUES (1, 'hunter2')`, "public.*")
	b.twgd(0, "run --once")
	b.exec("ALTER TABLE people RENAME ssn TO tax; ALTER TABLE people DETACH PARTITION part")
	b.twgd(0, "run --once")
	b.node.Streams[0].Decode = map[string]any{"value": map[string]any{"mask": []string{"ssn"}}}
	b.rawLacksSecret(`"tax":"***"`)
}
