//go:build e2e

package e2e

import (
	"regexp"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestMirrorRefusesATriggerFromADumpOfTheSchema_Long(t *testing.T) {
	t.Parallel()
	const schema = `CREATE TABLE items (id int PRIMARY KEY, edits int);
		CREATE FUNCTION bump() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.edits = NEW.edits + 1; RETURN NEW; END';
		CREATE TRIGGER "Bump" BEFORE UPDATE ON items FOR EACH ROW EXECUTE FUNCTION bump();`
	server := logicalServer(t, false, nil)
	for remedy, edits := range map[string]string{"DISABLE": "1", "ENABLE ALWAYS": "2"} {
		t.Run(remedy, func(t *testing.T) {
			b := layMirror(t, server, schema+"INSERT INTO items VALUES (1, 0)", "public.*")
			harness.Exec(t, b.replica, schema)
			b.twgd(1, "run --once", "can change replicated values")
			printed := b.twgd(1, "validate --connect", "can change replicated values")
			harness.Exec(t, b.replica, regexp.MustCompile(`ALTER TABLE \S+ `+remedy+"[^`]*").FindString(printed))
			b.twgd(0, "run --once --strict")
			b.exec("UPDATE items SET id = id")
			b.twgd(0, "run --once --strict")
			awaitRows(t, b.replica, "SELECT edits::text FROM items", edits)
		})
	}
}

func TestMirrorWarnsOfATriggerThatAPartitionGetsLater_Long(t *testing.T) {
	t.Parallel()
	const schema = "CREATE TABLE items (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE rest PARTITION OF items DEFAULT;"
	b := layMirror(t, logicalServer(t, false, nil), schema+"INSERT INTO items VALUES (0)", "public.items")
	harness.Exec(t, b.replica, schema)
	b.node.Start()
	b.awaitMirror("public.items")
	harness.Exec(t, b.replica, `CREATE FUNCTION book() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
		CREATE TRIGGER book AFTER INSERT ON rest FOR EACH ROW EXECUTE FUNCTION book()`)
	b.exec("SELECT pg_sleep(11); INSERT INTO items VALUES (1)") // until the next check is due
	b.node.Says(time.Minute, "ALTER TABLE public.rest DISABLE TRIGGER book")
	b.awaitMirror("public.items")
}
