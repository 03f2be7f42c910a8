//go:build e2e

package e2e

import (
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

const peopleWithStatus = "CREATE TABLE people (id int PRIMARY KEY, ssn text, status text); INSERT INTO people VALUES (1, 'secret', 'on');"

// deriveInto makes the stream's Postgres sink write the result of a query to the table derived.
func (b *pgBed) deriveInto(keep, query string) {
	s := &b.node.Streams[0]
	s.Tables = []harness.Table{{Name: "derived", SQL: query}}
	s.Sinks[0].From = "derived"
	s.Sinks[0].Postgres.Table = "derived"
	s.Sinks[0].Postgres.Keep = keep
	delete(s.Sinks[0].Postgres.Other, "columns")
}

// hasIDs compares the ids that a from clause selects in the destination.
func (b *pgBed) hasIDs(from, want string) {
	b.Helper()
	got := harness.Query[string](b, b.replica, "SELECT coalesce(string_agg(id::text, ' ' ORDER BY id), '') FROM "+from)[0]
	if got != want {
		b.Errorf("%s has the ids %q, want %q", from, got, want)
	}
}

func TestDerivedHistoryWithARenamedColumn_Long(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, nil)
	t.Run("filter", func(t *testing.T) {
		t.Parallel()
		b := layMirror(t, server, peopleWithStatus, "public.*")
		b.deriveInto("all", "select id from s where __kafka_topic = 'public.people' and status = 'on'")
		b.twgd(0, "run --once --strict")
		b.exec("ALTER TABLE people RENAME status TO state; INSERT INTO people VALUES (2, 'secret', 'on')")
		b.twgd(1, "run --once", "renamed to state", "coalesce(state, status)")
		b.deriveInto("all", "select id from s where state = 'on'")
		b.twgd(5, "apply --yes", "older records have as status", "--allow-loss")
		b.twgd(2, "sink rebuild s/"+b.node.Streams[0].Sinks[0].Name, "older records have as status", "--allow-loss")
		b.deriveInto("all", "select id from s where coalesce(state, status) = 'on'")
		b.twgd(0, "apply --yes")
		b.twgd(0, "run --once --strict")
		b.hasIDs("derived", "1 2")
		b.twgd(0, "audit --values --strict")
	})
	t.Run("a column that the query did not have", func(t *testing.T) {
		t.Parallel()
		b := layMirror(t, server, peopleWithStatus, "public.*")
		b.deriveInto("all", "select id from s")
		b.twgd(0, "run --once --strict")
		b.exec("ALTER TABLE people RENAME status TO state; INSERT INTO people VALUES (2, 'secret', 'on')")
		b.twgd(0, "run --once --strict")
		b.deriveInto("all", "select id, state from s")
		b.twgd(0, "apply --yes", "older records have as status")
		b.hasIDs("derived", "1 2")
	})
	t.Run("except, with a run before the apply", func(t *testing.T) {
		t.Parallel()
		b := layMirror(t, server, peopleWithStatus, "public.*")
		b.deriveInto("all", "select * except (ssn) from s")
		b.twgd(0, "run --once --strict")
		b.exec("INSERT INTO people VALUES (2, 'secret'); ALTER TABLE people RENAME ssn TO tax_id; INSERT INTO people VALUES (3, 'secret')")
		b.twgd(1, "run --once", "except (ssn, tax_id)")
		b.twgd(0, "sink rebuild s/db")
		b.deriveInto("all", "select * except (ssn) from s where id > 0")
		b.twgd(5, "apply --yes", "except (ssn, tax_id)")
		b.hasIDs("derived", "1 2")
		b.deriveInto("all", "select * except (ssn, tax_id) from s")
		b.twgd(0, "run --once")
		b.hasIDs("derived WHERE derived::text !~ 'secret'", "1 2 3")
		b.twgd(0, "apply --yes")
		b.twgd(0, "audit --values --strict")
	})
	t.Run("a table that is filtered out", func(t *testing.T) {
		t.Parallel()
		b := layMirror(t, server, peopleWithStatus+"CREATE TABLE jobs (id int PRIMARY KEY, status text); INSERT INTO jobs VALUES (8, 'on')", "public.*")
		b.deriveInto("all", "select id from s where __kafka_topic = 'public.people' and status = 'on'")
		b.twgd(0, "run --once --strict")
		b.exec("ALTER TABLE jobs RENAME status TO state; INSERT INTO jobs VALUES (9, 'on')")
		b.twgd(0, "run --once --strict", "a query lacks a name")
		b.hasIDs("derived", "1")
	})
}

func TestWarningsOfDerivedTables_Long(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, nil)
	const drafts = `CREATE TABLE posts (id int PRIMARY KEY, status text, body text);
		INSERT INTO posts SELECT n, 'draft', string_agg(md5(i::text), '') FROM generate_series(1, 2) n, generate_series(1, 300) i GROUP BY n`
	t.Run("a row enters a replica's filter", func(t *testing.T) {
		t.Parallel()
		b := layMirror(t, server, drafts, "public.*")
		b.deriveInto("latest", "select id, body from s where status = 'on'")
		b.twgd(0, "run --once", "twgd source copy s")
		b.twgd(0, "validate", "REPLICA IDENTITY FULL")
		b.exec("UPDATE posts SET status = 'on' WHERE id = 1; ALTER TABLE posts REPLICA IDENTITY FULL; UPDATE posts SET status = 'on' WHERE id = 2")
		b.twgd(0, "run --once")
		b.hasIDs("derived WHERE body IS NOT NULL", "2")
		b.twgd(0, "source copy s")
		b.twgd(0, "run --once --strict")
		b.hasIDs("derived WHERE body IS NOT NULL", "1 2")
		b.twgd(0, "audit --end-to-end")
	})
	t.Run("history", func(t *testing.T) {
		t.Parallel()
		b := layMirror(t, server, drafts, "public.*")
		b.deriveInto("all", "select id, _op, body from s where status = 'on'")
		b.twgd(0, "run --once", "select _unchanged", "or _op = 'd'")
		b.exec("UPDATE posts SET status = 'on' WHERE id = 1; DELETE FROM posts WHERE id = 1")
		b.exec("ALTER TABLE posts REPLICA IDENTITY FULL; UPDATE posts SET status = 'on'; DELETE FROM posts")
		b.twgd(0, "run --once")
		b.hasIDs("derived WHERE body IS NOT NULL", "2")
		b.deriveInto("all", "select _key.id, _key, _op, _unchanged, body from s where status = 'on' or _op = 'd'")
		b.twgd(0, "apply --yes")
		b.hasIDs("derived WHERE _op = 'd'", "1 2")
		b.hasIDs("derived WHERE _unchanged IS NOT NULL", "1")
	})
	t.Run("a filter by topic", func(t *testing.T) {
		t.Parallel()
		const advice = "does not keep topics apart"
		b := layMirror(t, server, peopleWithStatus+drafts, "public.*")
		b.deriveInto("latest", "select id from s where __kafka_topic = 'public.people'")
		b.twgd(1, "run --once", "public.people: a filter on __kafka_topic "+advice)
		db := b.node.Streams[0].Sinks[0].Postgres
		db.Other["allow_merges"] = true
		b.twgd(0, "validate --connect", advice)
		delete(db.Other, "allow_merges")
		db.Table = "{topic}"
		b.twgd(0, "run --once")
		b.hasIDs(`"public.people"`, "1")
	})
}
