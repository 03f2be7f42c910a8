//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestRepeatedCopiesMarkDeletedRows_Long(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, nil)
	for _, mode := range []string{"truncate", "replace"} {
		for name, test := range map[string]func(*pgBed){
			"in all replicas":           marksInAllReplicas,
			"in derived tables":         marksInDerivedTables,
			"not with computed markers": rejectsComputedMarkers,
			"older than the option":     marksRowsOlderThanTheOption,
			"older than raw":            marksRowsOlderThanRaw,
			"without a primary key":     marksWithoutAPrimaryKey,
		} {
			t.Run(mode+"/"+name, func(t *testing.T) {
				t.Parallel()
				b := layPostgres(t, server, partitionedItems, "public.items")
				b.options["deletes"] = "mark"
				b.options["copy_mode"] = mode
				test(b)
			})
		}
	}
}

// partitionedItems loses rows without events when a partition is truncated.
const partitionedItems = `CREATE TABLE items (id int PRIMARY KEY, name text, body text) PARTITION BY RANGE (id);
	ALTER TABLE items ALTER body SET STORAGE EXTERNAL;
	CREATE TABLE low PARTITION OF items FOR VALUES FROM (0) TO (3); CREATE TABLE high PARTITION OF items DEFAULT;
	INSERT INTO items SELECT n, chr(96 + n), repeat('x', 5000 + n) FROM generate_series(1, 4) n`

const (
	fullIdentity = "ALTER TABLE items REPLICA IDENTITY FULL; ALTER TABLE low REPLICA IDENTITY FULL; ALTER TABLE high REPLICA IDENTITY FULL"
	markedRow    = "concat_ws(' ', id, name, length(body), CAST(__deleted AS text))"
)

// replicaPair is a Postgres and a Delta replica of public.items, or of a table that is derived from it.
type replicaPair struct {
	*pgBed
	name, lake string
}

func (b *pgBed) addReplicaPair(name, query string) replicaPair {
	p := replicaPair{b, name, harness.Dir(b)}
	s := &b.node.Streams[0]
	from := ""
	if query != "" {
		from = name
		s.Tables = append(s.Tables, harness.Table{Name: name, SQL: query})
	}
	s.Sinks = append(s.Sinks,
		harness.Sink{Name: name + "-db", From: from, Postgres: &harness.Postgres{DSN: b.replica, Table: name, Rows: "typed", Keep: "latest"}},
		harness.Sink{Name: name + "-lake", From: from, Other: map[string]any{"delta": map[string]any{"to": "file://" + p.lake, "keep": "latest", "roll": map[string]any{"age": "1s"}}}})
	return p
}

// has compares the sorted values of an expression in both replicas.
func (p replicaPair) has(expression, want string) {
	p.Helper()
	var inLake []string
	harness.Must(p, servers.DeltaPython(p.Context(), queryDelta, nil, &inLake, p.lake, expression))
	for kind, got := range map[string][]string{"Delta": inLake, "Postgres": harness.Query[string](p, p.replica, "SELECT "+expression+" FROM "+p.name)} {
		slices.Sort(got)
		if strings.Join(got, ", ") != want {
			p.Errorf("%s in %s has %q, want %s", p.name, kind, got, want)
		}
	}
}

func marksInAllReplicas(b *pgBed) {
	lakes := b.withLakes()
	b.logEvents()
	b.exec("CREATE TABLE wanted AS SELECT *, false AS __deleted FROM items")
	check := func() {
		b.Helper()
		awaitRows(b.T, b.replica, "SELECT string_agg("+markedRow+`, ', ' ORDER BY id) FROM "public.items"`, b.value("SELECT string_agg("+markedRow+", ', ' ORDER BY id) FROM wanted"))
		lakes.equal("public.items", b.source, "wanted", "id, name, md5(body), __deleted", map[string]string{"__deleted": "bool"})
		b.twgd(0, "audit --values --strict")
		b.twgd(0, "audit --end-to-end")
	}
	b.twgd(0, "run --once --strict")
	b.exec("DELETE FROM items WHERE id = 3; UPDATE items SET name = 'B' WHERE id = 2")
	b.twgd(0, "run --once --strict")
	b.exec("TRUNCATE low; UPDATE wanted SET __deleted = id < 4, name = replace(name, 'b', 'B')")
	b.twgd(0, "run --once --strict")
	check()
	if got, want := b.operations("public.items"), map[any]string{"truncate": "rrrruutr", "replace": "rrrruure"}[b.options["copy_mode"]]; got != want {
		b.Errorf("the history has the events %s, want %s", got, want)
	}

	for _, damage := range []string{`UPDATE "public.items" SET __deleted = false WHERE id = 1`, `DELETE FROM "public.items" WHERE id = 1`} {
		harness.Exec(b, b.replica, damage)
		b.twgd(3, "audit --values")
		b.twgd(0, "sink rebuild s/db")
	}
	b.twgd(0, "sink rebuild s/iceberg")
	b.twgd(0, "sink rebuild s/delta")
	added := b.addReplicaPair("added", "")
	b.twgd(0, "source copy s public.items")
	b.twgd(0, "run --once --strict")
	added.has(markedRow, "1 a 5001 true, 2 B 5002 true, 3 c 5003 true, 4 d 5004 false")
	check()

	b.exec("INSERT INTO items VALUES (1, 'back'); DELETE FROM wanted WHERE id < 3; INSERT INTO wanted VALUES (1, 'back', NULL, false)")
	b.twgd(0, "run --once --strict")
	b.node.Start()
	b.twgd(0, "forget --stream s --topic public.items --where _key.id=2 --yes")
	check()
}

func marksInDerivedTables(b *pgBed) {
	b.exec(fullIdentity)
	renamed := b.addReplicaPair("renamed", "select id, upper(name) as name, __deleted as gone from s")
	live := b.addReplicaPair("live", "select * from s where id > 0 and not __deleted")
	plain := b.addReplicaPair("plain", "select id, name from s")
	b.twgd(0, "run --once --strict")
	b.exec("DELETE FROM items WHERE id = 3; TRUNCATE low")
	b.twgd(0, "run --once --strict")
	renamed.has("concat(name, CAST(gone AS text))", "Atrue, Btrue, Ctrue, Dfalse")
	live.has("name", "d")
	plain.has("name", "a, b, c, d")
	b.twgd(0, "audit --values --strict")

	b.node.Streams[0].Tables[1].SQL = "select * from s"
	b.node.Streams[0].Tables[2].SQL = "select id, name from s where __deleted is not true"
	b.twgd(0, "apply --yes")
	live.has(markedRow, "1 a 5001 true, 2 b 5002 true, 3 c 5003 true, 4 d 5004 false")
	plain.has("name", "d")
	b.twgd(0, "audit --values --strict")
}

func rejectsComputedMarkers(b *pgBed) {
	p := b.addReplicaPair("states", "select id, name, case when __deleted then 'gone' else 'here' end as state from s")
	b.twgd(0, "run --once --strict")
	b.exec("DELETE FROM items WHERE id = 3; TRUNCATE low")
	b.twgd(0, "run --once", "select that column unchanged")
	p.has("concat(name, state)", "ahere, bhere, cgone, dhere")
	b.twgd(3, "audit --values", "rejected")
	b.node.Streams[0].Tables[0].SQL = "select id, name, __deleted from s"
	b.twgd(0, "apply --yes")
	p.has("concat(name, CAST(__deleted AS text))", "atrue, btrue, ctrue, dfalse")
	b.twgd(0, "audit --values --strict")
}

func marksRowsOlderThanTheOption(b *pgBed) {
	p := b.addReplicaPair("kept", "")
	b.options["deletes"] = "apply"
	b.twgd(0, "run --once --strict")
	b.exec("TRUNCATE low; INSERT INTO items VALUES (1, 'new')") // this copy removes row 2, also in a rebuild
	b.twgd(0, "run --once --strict")
	b.options["deletes"] = "mark"
	b.exec("TRUNCATE low")
	for _, command := range []string{"run --once --strict", "sink rebuild s/kept-db", "sink rebuild s/kept-lake"} {
		b.twgd(0, command)
		p.has(markedRow, "1 new true, 3 c 5003 false, 4 d 5004 false")
		b.twgd(0, "audit --values --strict")
	}
}

func marksRowsOlderThanRaw(b *pgBed) {
	p := b.addReplicaPair("kept", "")
	b.node.Streams[0].Raw = harness.Raw{To: suite.Bucket(b.T, "raw"), Fold: "2s", Retain: "4s", Flush: harness.Flush{Age: "200ms"}}
	b.node.Start()
	b.converges("public.items")
	b.exec("DELETE FROM items WHERE id = 3")
	harness.Await(b, "the first records to expire", 5*time.Minute, func() (string, bool) {
		b.exec("UPDATE items SET body = NULL WHERE id = 4")
		code, printed := b.node.Ask("raw", "cat")
		return fmt.Sprintf("%.200s", printed), code == 0 && !strings.Contains(printed, `"offset":4,`) && !strings.Contains(printed, `"offset":0,`)
	})
	b.node.Stop()
	b.exec("TRUNCATE low")
	b.twgd(0, "run --once --strict")
	p.has(markedRow, "1 a 5001 true, 2 b 5002 true, 3 c 5003 true, 4 d false")
	b.twgd(0, "audit --end-to-end")

	b.node.Streams[0].Decode = map[string]any{"value": map[string]any{"columns": map[string]string{"body": "bigint"}}}
	b.twgd(0, "apply --yes --allow-loss") // the bodies move to _extra
	b.node.Streams[0].Decode = map[string]any{"value": map[string]any{"columns": map[string]string{"body": "text"}}}
	b.twgd(0, "apply --yes")
	p.has(markedRow, "1 a 5001 true, 2 b 5002 true, 3 c 5003 true, 4 d false")
}

func marksWithoutAPrimaryKey(b *pgBed) {
	b.exec("ALTER TABLE items DROP CONSTRAINT items_pkey;" + fullIdentity)
	b.node.Streams[0].Sinks = nil
	p := b.addReplicaPair("kept", "")
	p.setKey("id", "value")
	b.twgd(0, "run --once --strict")
	b.exec("DELETE FROM items WHERE id = 3; TRUNCATE low")
	b.twgd(0, "run --once --strict")
	p.has(markedRow, "1 a 5001 true, 2 b 5002 true, 3 c 5003 true, 4 d 5004 false")
	b.twgd(0, "audit --values --strict")
	b.twgd(0, "audit --end-to-end")
}

// setKey sets the options key and key_from of both replicas.
func (p replicaPair) setKey(column, from string) {
	for _, sink := range p.node.Streams[0].Sinks {
		switch sink.Name {
		case p.name + "-db":
			sink.Postgres.Key = []string{column}
			sink.Postgres.KeyFrom = from
		case p.name + "-lake":
			options := sink.Other["delta"].(map[string]any)
			options["key"] = []string{column}
			options["key_from"] = from
		}
	}
}
