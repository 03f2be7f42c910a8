//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestAuditNamesDifferencesFromSourceTables_Long(t *testing.T) {
	t.Parallel()
	auditNamesDifferences(t, logicalServer(t, false, nil))
}

func TestAuditOfSourceTables_Long(t *testing.T) {
	t.Parallel()
	for _, version18 := range []bool{false, true} {
		server := logicalServer(t, version18, nil)
		tests := map[string]func(*testing.T, *servers.PostgresServer){"compares every common type": auditComparesEveryType, "names differences": auditNamesDifferences}
		if !version18 {
			tests = map[string]func(*testing.T, *servers.PostgresServer){
				"compares every common type":           auditComparesEveryType,
				"compares keys that change constantly": auditBridgesWrites,
				"takes pending changes from raw":       auditBridgesAPausedSink,
				"finds a gap":                          auditFindsAGap,
				"respects filters and erased keys":     auditRespectsOmissions,
				"compares raw for other sinks":         auditComparesRaw,
				"reports a blocked replica":            auditReportsABlockedReplica,
				"finds an erased row that is back":     auditFindsAnErasedRowThatIsBack,
				"knows keys that a replica never had":  auditKnowsErasedKeysThatAReplicaNeverHad,
				"does not trust a replaced replica":    auditDoesNotTrustAReplacedReplica,
				"agrees after a change of types":       auditAgreesAfterAChangeOfTypes,
				"uses the key of a replica":            auditUsesTheReplicasKey,
				"compares every type in Iceberg":       auditComparesEveryTypeInIceberg,
				"compares Iceberg during writes":       auditBridgesWritesInIceberg,
			}
		}
		for name, test := range tests {
			t.Run(fmt.Sprintf("version 18 %v/%s", version18, name), func(t *testing.T) {
				t.Parallel()
				test(t, server)
			})
		}
	}
}

// audit runs an end-to-end audit. want has its findings about the source, as "sink table key column kind".
func (b *pgBed) audit(code int, want ...string) audit.Report {
	b.Helper()
	printed := b.twgd(code, "audit --end-to-end -o json")
	var reports []audit.Report
	harness.Must(b, json.NewDecoder(strings.NewReader(printed[strings.Index(printed, "[\n"):])).Decode(&reports))
	var got []string
	for _, f := range reports[0].Findings {
		if kind, ok := strings.CutPrefix(f.Kind, "source_"); ok {
			got = append(got, strings.Join(strings.Fields(fmt.Sprintln(f.Sink, strings.TrimPrefix(f.Topic, "public."), f.Place, f.Column, kind)), " "))
		}
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		b.Fatalf("the findings are %q, want %q:\n%s", got, want, printed)
	}
	return reports[0]
}

func auditNamesDifferences(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"INSERT INTO items VALUES (3, 'c'), (4, NULL)", "public.items")
	b.twgd(6, "audit --end-to-end", "table public.items was not compared")
	b.twgd(0, "run --once")
	b.twgd(0, "audit --end-to-end", "source: 4 rows of its tables compared, 0 keys differ")

	b.exec("UPDATE items SET name = 'B' WHERE id = 2")
	b.twgd(6, "audit --end-to-end", "raw is behind the source, and no node is reading it")
	b.twgd(0, "run --once")
	harness.Exec(t, b.replica, `UPDATE "public.items" SET name = 'edited' WHERE id IN (1, 4); UPDATE "public.items" SET id = 30 WHERE id = 3`)
	b.audit(3, "db items id=1 name changed", "db items id=4 name changed", "db items id=3 missing", "db items id=30 extra")
	b.twgd(0, "source copy s public.items")
	b.twgd(0, "run --once")
	b.audit(0) // ends the findings

	b.exec("ALTER TABLE items ADD stock int DEFAULT 5; ALTER TABLE items ALTER name TYPE text USING upper(name)")
	b.twgd(6, "audit --values", "rows of table public.items may have changed without events")
	b.twgd(3, "audit --end-to-end", `table public.items, key id=3, column name: the source has "C", sink db has "c"`,
		"key id=4, column stock: the source has 5, sink db has NULL", "4 keys differ", "source copy")
	b.twgd(0, "run --once")
	b.audit(0)
}

// keyedByEveryType has a key with the types that a replica's key can have.
const keyedByEveryType = `;CREATE TABLE keyed (a uuid, b numeric(6, 2), c char(3), d date, e timestamptz, f timestamp, g bytea, h boolean, i time, "Note" text, docs jsonb[], doc jsonb, hosts inet[],
	PRIMARY KEY (a, b, c, d, e, f, g, h, i));
	INSERT INTO keyed SELECT gen_random_uuid(), n * 1.5, 'x', '2024-02-29', now(), now(), '\x00ff', true, '10:00:00.5', 'note', ARRAY['{"a": 1}', '"text"']::jsonb[], doc::jsonb, '{10.0.0.1,NULL}'
	FROM unnest(ARRAY['null', '"text"', '1.50', '[]']) WITH ORDINALITY AS v (doc, n)`

// layEveryType returns a stream of tables with all common types.
func layEveryType(t *testing.T, server *servers.PostgresServer) *pgBed {
	b := layPostgres(t, server, "SELECT", "public.kinds", "public.parts", "public.large", "public.large_full", "public.emptied", "public.keyed")
	b.exec(fmt.Sprintf(commonTypes, b.slot) + keyedByEveryType)
	b.options["text_columns"] = []string{"public.kinds.until", "public.kinds.matrix"}
	return b
}

// comparesEveryType checks that all values are equal in some targets, and that a change of any column is found.
func (b *pgBed) comparesEveryType(targets ...string) {
	b.twgd(0, "run --once --strict")
	b.audit(0)
	b.exec(`UPDATE samples SET id = id + 10; INSERT INTO kinds TABLE samples; DELETE FROM kinds WHERE id = 3; UPDATE parts SET region = 'uk' WHERE id = 1;
		UPDATE large SET n = 1 WHERE id = 1; UPDATE large_full SET id = 20 WHERE id = 2;
		TRUNCATE emptied; INSERT INTO emptied VALUES (2); DELETE FROM keyed WHERE b = 6`)
	b.twgd(0, "run --once --strict")
	if r := b.audit(0); r.Source.Records != int64(17*len(targets)) {
		b.Errorf("%d rows were compared, want 17 for each of %q", r.Source.Records, targets)
	}

	changes := map[string]string{
		"yes": "false", "small": "small + 1", "whole": "whole - 1", "single": "0.10000001", "double": "0.3", "exact": "exact + 1e-10", "unbounded": "unbounded + 1e-50",
		"rounded": "12400", "cost": "12.51", "words": "words || ' '", "fixed": "'abc'", "bytes": `'\x00ff5d'`, "uid": "gen_random_uuid()", "day": "day + 1",
		"clock": "'23:59:59.999998'", "zoned": "'12:00+05:30'", "local": "local + '1 us'", "instant": "instant - interval '1 us'", "until": "'-infinity'", "span": "span + '1 us'",
		"document": "document #- '{a,2}'", "plain": `'{"a": "1"}'`, "feeling": "'sad'", "feelings": "'{sad}'", "numbers": "'{1,0,-3}'", "names": "array_replace(names, NULL, 'NULL')",
		"costs": "'{1.5,-0.02}'", "days": "'{2024-03-01}'", "flags": "'{t,t}'", "matrix": "'{1,2,3,4}'", "address": "'::2'", "bits": "B'1010'", "period": "'[1,6)'",
		"place": "'(1.5,3)'", "both_": "ROW(1, 'x')", "cash": "12.35", "odd name": "NULL",
	}
	var set, want []string
	for column, value := range changes {
		set = append(set, fmt.Sprintf("%q = %s", column, value))
		for _, target := range targets {
			want = append(want, strings.TrimSpace(target+" kinds id=1 "+column+" changed"))
		}
	}
	b.silently("UPDATE kinds SET " + strings.Join(set, ", ") + " WHERE id = 1")
	b.audit(3, want...)
}

// silently changes rows of the source without publishing that. A node with recopy would copy the tables.
func (b *pgBed) silently(sql string) {
	b.Helper()
	b.exec("ALTER PUBLICATION twgd SET (publish = '')")
	b.exec(sql)
	b.exec("ALTER PUBLICATION twgd SET (publish = 'insert, update, delete, truncate')")
}

func auditComparesEveryType(t *testing.T, server *servers.PostgresServer) {
	b := layEveryType(t, server)
	b.logEvents()
	b.twgd(0, "run --once --strict")
	b.exec("UPDATE large SET id = 20 WHERE id = 2; UPDATE large SET id = 21 WHERE id = 20")
	b.comparesEveryType("db", "")
}

// bank is like pgbench's schema: every transaction changes one of a few branches, which have a TOAST value.
const bank = `CREATE TABLE branches (id int PRIMARY KEY, balance bigint, manager text, charter text);
	ALTER TABLE branches ALTER charter SET STORAGE EXTERNAL;
	INSERT INTO branches SELECT n, 0, 'manager', repeat(n::text, 5000) FROM generate_series(1, 2) n;
	CREATE TABLE accounts (id int PRIMARY KEY, balance bigint);
	INSERT INTO accounts SELECT n, 0 FROM generate_series(1, 2000) n`

// transact changes the tables of bank from two connections, until the result is called.
func (b *pgBed) transact() (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var writers sync.WaitGroup
	for branch := 1; branch <= 2; branch++ {
		conn := harness.Connect(b, b.source)
		writers.Go(func() {
			defer conn.Close(context.Background())
			for ctx.Err() == nil {
				_, err := conn.Exec(context.Background(), fmt.Sprintf(`UPDATE branches SET balance = balance + 1 WHERE id = %d;
					DELETE FROM accounts WHERE id = %d; INSERT INTO accounts VALUES (%d, 1) ON CONFLICT (id) DO UPDATE SET balance = accounts.balance + 1; SELECT pg_sleep(0.002)`,
					branch, 2*rand.IntN(1000)+branch, 2*rand.IntN(1000)+branch))
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	stop = func() { cancel(); writers.Wait() }
	b.Cleanup(stop)
	return stop
}

// bridgesWrites audits the tables of bank while they are written to. After a change without events, every sink differs.
func (b *pgBed) bridgesWrites(targets ...string) {
	b.options["recopy"] = false
	b.twgd(0, "run --once --strict")
	b.node.Start()
	b.await("the node to read the slot", "SELECT active FROM pg_replication_slots WHERE slot_name = current_database()")
	stop := b.transact()
	b.await("transactions", "SELECT min(balance) > 20 FROM branches")
	for range 3 {
		for _, table := range b.audit(0).SourceTables {
			if !table.Complete || table.Table == "public.branches" && table.Rows != 2 {
				b.Errorf("a comparison is incomplete: %+v", table)
			}
		}
	}
	stop()
	b.silently("UPDATE branches SET charter = charter || '!' WHERE id = 2") // later events leave it unchanged
	b.transact()
	var want []string
	for _, target := range targets {
		want = append(want, strings.TrimSpace(target+" branches id=2 charter changed"))
	}
	b.audit(3, want...)
}

func auditBridgesWrites(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, bank, "public.branches", "public.accounts")
	b.logEvents()
	b.bridgesWrites("db", "")
}

func auditBridgesAPausedSink(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, bank+";CREATE TABLE emptied (id int PRIMARY KEY); INSERT INTO emptied VALUES (1), (2)", "public.branches", "public.emptied")
	b.node.Streams[0].Sinks[0].Deadline = "1h"
	b.twgd(0, "run --once --strict")
	b.twgd(0, "sink pause s/db")
	b.node.Start()
	b.await("the node to read the slot", "SELECT active FROM pg_replication_slots WHERE slot_name = current_database()")
	b.exec("UPDATE branches SET balance = 1; UPDATE branches SET id = 3 WHERE id = 2; UPDATE branches SET id = 4 WHERE id = 3; TRUNCATE emptied; INSERT INTO emptied VALUES (2)")
	if r := b.audit(6).SourceTables; r[0].Bridged != 2 || !r[0].Complete || r[1].Bridged != 1 || r[1].Complete {
		t.Errorf("the comparisons are %+v, want all rows bridged, and that of the truncated table incomplete", r)
	}
	harness.Exec(t, b.replica, `UPDATE "public.branches" SET charter = 'edited' WHERE id = 2`)
	b.audit(3, "db branches id=4 charter changed")
}

func auditFindsAGap(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items, "public.items")
	b.twgd(0, "run --once")
	b.exec("DELETE FROM items WHERE id = 1; UPDATE items SET name = NULL; INSERT INTO items VALUES (3, 'c')")
	b.exec(fmt.Sprintf("SELECT pg_replication_slot_advance('%s', pg_current_wal_lsn())", b.slot))
	b.audit(3, "db items id=1 extra", "db items id=2 name changed", "db items id=3 missing")
	b.exec(fmt.Sprintf("SELECT pg_drop_replication_slot('%s')", b.slot))
	b.exec("INSERT INTO items SELECT n, 'new' FROM generate_series(10, 1109) n")
	b.twgd(3, "audit --end-to-end", "1103 keys differ", "further keys: the source has a row that sink db lacks")
}

func auditRespectsOmissions(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE people (id int PRIMARY KEY, name text, secret text);
		INSERT INTO people VALUES (10, 'first', 'x'), (1, 'a', 'x'), (11, 'private', 'x'), (12, 'b', 'x'), (13, 'c', 'x');
		CREATE PUBLICATION twgd FOR TABLE people (id, name) WHERE (id >= 10)`)
	b.options["recopy"] = false
	b.logEvents()
	b.twgd(0, "run --once")
	b.audit(0)
	b.node.Start()
	b.twgd(0, "forget --stream s --where _key.id=10 --yes")
	b.twgd(0, "forget --stream s --where _key.id=12 --yes")
	if r := b.audit(0); r.Source.Erased != 4 {
		t.Errorf("%d keys were recognized as erased, want 2 for the replica and for raw", r.Source.Erased)
	}
	b.twgd(6, "audit --end-to-end --skip-sink db", "cannot be told from those that `twgd forget` has erased")

	b.exec("DELETE FROM people WHERE id = 11")
	b.node.WaitUntil("the delete", sourcePatience, func(s harness.StreamStatus) bool { return s.Sink("db").Covers(5) })
	b.silently("INSERT INTO people VALUES (11, 'again', 'x')")
	b.audit(3, "db people id=11 missing", "people id=11 missing")

	harness.Exec(t, b.replica, `ALTER TABLE "public.people" ALTER __kafka_topic DROP NOT NULL; UPDATE "public.people" SET __kafka_topic = NULL, id = 99 WHERE id = 13`)
	b.twgd(3, "audit --end-to-end", "sink db has 1 row that no record of the source has written")
}

func auditComparesRaw(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+`CREATE TABLE log (at timestamptz, line text, doc jsonb, tags text[]); ALTER TABLE log REPLICA IDENTITY FULL;
		INSERT INTO log SELECT '2024-01-01', 'line ' || n / 2, '{"a": [1.50]}', '{x}' FROM generate_series(0, 5) n`, "public.items", "public.log")
	b.node.Streams[0].Sinks = nil
	b.logEvents()
	b.twgd(0, "run --once")
	b.exec(`UPDATE log SET line = line; UPDATE log SET line = 'other' WHERE line = 'line 0'; DELETE FROM log WHERE ctid = (SELECT min(ctid) FROM log WHERE line = 'line 1')`)
	b.twgd(0, "run --once")
	b.twgd(0, "audit --end-to-end", "public.log and raw at", "7 rows of its tables compared")
	b.silently("INSERT INTO log SELECT * FROM log WHERE line = 'line 1'; DELETE FROM items WHERE id = 1")
	b.audit(3, "items id=1 extra", `log at="2024-01-01T00:00:00Z", line="line 1", doc={"a": [1.50]}, tags=["x"] missing`)
}

func auditUsesTheReplicasKey(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE codes (code char(4), price numeric(5, 2), span interval, tags text[]); ALTER TABLE codes REPLICA IDENTITY FULL;
		INSERT INTO codes VALUES ('a', 1, '90 minutes', '{x,y}'), ('b', 2, NULL, '{}')`, "public.codes")
	sink := b.node.Streams[0].Sinks[0].Postgres
	sink.Key, sink.KeyFrom = []string{"code"}, "value"
	b.twgd(0, "run --once --strict")
	harness.Exec(t, b.replica, `ALTER TABLE "public.codes" ALTER span TYPE interval USING span::interval, ALTER code TYPE char(4)`)
	b.exec("UPDATE codes SET code = 'c' WHERE code = 'b'")
	b.twgd(0, "run --once --strict")
	b.audit(0)
	b.silently("INSERT INTO codes VALUES ('c', 3); UPDATE codes SET span = '91 minutes' WHERE code = 'a'")
	b.audit(3, `db codes code="a " span changed`, `db codes code="c " missing`)
}

// replicateToIceberg replaces the stream's sinks.
func (b *pgBed) replicateToIceberg() {
	b.node.Streams[0].Sinks = newLakehouse(b.T, servers.IcebergOptions{}).sink(map[string]any{"table": "sales.{topic}", "rows": "typed", "keep": "latest"})
}

func auditComparesEveryTypeInIceberg(t *testing.T, server *servers.PostgresServer) {
	b := layEveryType(t, server)
	b.replicateToIceberg()
	b.twgd(0, "run --once --strict")
	b.exec("UPDATE large SET id = 20 WHERE id = 2; UPDATE large SET id = 21 WHERE id = 20")
	b.comparesEveryType("lake")
}

func auditBridgesWritesInIceberg(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, bank+";"+items, "public.branches", "public.accounts", "public.items")
	b.replicateToIceberg()
	b.bridgesWrites("lake")
	b.twgd(0, "forget --stream s --topic public.items --where _key.id=1 --yes")
	if r := b.audit(3, "lake branches id=2 charter changed"); r.Source.Erased != 1 {
		t.Errorf("%d keys were recognized as erased, want 1", r.Source.Erased)
	}
}

// addLakes adds an Iceberg replica and a Delta replica.
func (b *pgBed) addLakes() {
	s, d := &b.node.Streams[0], newDeltaTable(b.T)
	iceberg := newLakehouse(b.T, servers.IcebergOptions{}).sink(map[string]any{"table": "sales.{topic}", "rows": "typed", "keep": "latest"})[0]
	delta := d.sink(map[string]any{"to": d.to + "/{topic}", "keep": "latest"})[0]
	iceberg.Name, delta.Name = "iceberg", "delta"
	s.Sinks = append(s.Sinks, iceberg, delta)
}

func auditReportsABlockedReplica(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, "CREATE TABLE log (n int); ALTER TABLE log REPLICA IDENTITY FULL; INSERT INTO log VALUES (1)", "public.log")
	b.replicateToIceberg()
	b.node.Streams[0].Sinks[0].Deadline = "1h"
	b.twgd(1, "run --once", "the records have no key")
	b.twgd(6, "audit --end-to-end", "table public.log was not compared with sink lake: the table has no primary key")

	b = layPostgres(t, server, items, "public.items")
	b.node.Streams[0].Sinks[0].Deadline = "1h"
	harness.Exec(t, b.replica, `CREATE TABLE "public.items" (id int PRIMARY KEY, name text, required int NOT NULL)`)
	b.twgd(1, "run --once")
	b.twgd(6, "audit --end-to-end", "2 rows; 2 with later changes from raw; INCOMPLETE", "sink db has not applied any of its records")

	b = layPostgres(t, server, items, "public.items")
	b.node.Streams[0].Sinks[0].Deadline = "1s"
	b.twgd(0, "run --once")
	harness.Exec(t, b.replica, `ALTER TABLE "public.items" ADD required int NOT NULL DEFAULT 0; ALTER TABLE "public.items" ALTER required DROP DEFAULT`)
	b.exec("UPDATE items SET name = name")
	b.twgd(1, "run --once", "column required is not null")
	harness.Await(t, "the deadline", sourcePatience, func() (string, bool) {
		code, printed := b.node.Ask("audit", "--end-to-end")
		return printed, code == 3 && strings.Contains(printed, "2 rows; 2 with later changes from raw; the sink is BEHIND")
	})
}

// A replica that reads raw after an erasure does not learn the erased keys.
func auditKnowsErasedKeysThatAReplicaNeverHad(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, items+"INSERT INTO items VALUES (3, 'c')", "public.items")
	b.twgd(0, "run --once")
	b.node.Start()
	b.twgd(0, "forget --stream s --where _key.id=1 --yes")
	b.node.Stop()
	b.addLakes()
	b.twgd(0, "run --once")
	if r := b.audit(0); r.Source.Erased != 3 {
		t.Errorf("%d keys were recognized as erased, want one in each sink", r.Source.Erased)
	}
	printed := b.twgd(6, "audit --end-to-end --skip-sink db", "cannot be told from those that `twgd forget` has erased", "totals of the comparisons below; INCOMPLETE")

	b.silently("INSERT INTO items VALUES (4, 'd')")
	b.audit(3, "db items id=4 missing", "iceberg items id=4 missing", "delta items id=4 missing")
	if printed += b.twgd(3, "audit --end-to-end --skip-sink db", "the source has a row that sink delta lacks", "are not shown"); strings.Contains(printed, "id=1") {
		t.Errorf("the audit names an erased key:\n%s", printed)
	}
}

// A new table under the name of an old sink does not remember the keys that were erased from the old table.
func auditDoesNotTrustAReplacedReplica(t *testing.T, server *servers.PostgresServer) {
	withErasedKey := func() *pgBed {
		b := layPostgres(t, server, items+"INSERT INTO items VALUES (3, 'c')", "public.items")
		b.addLakes()
		b.twgd(0, "run --once")
		b.node.Start()
		b.twgd(0, "forget --stream s --where _key.id=1 --yes")
		b.node.Stop()
		return b
	}
	b := withErasedKey()
	b.silently("INSERT INTO items VALUES (4, 'd')")
	for _, others := range [][2]string{{"db", "iceberg"}, {"db", "delta"}, {"iceberg", "delta"}} { // any one old table suffices
		b.twgd(3, fmt.Sprintf("audit --end-to-end --skip-sink %s --skip-sink %s", others[0], others[1]), "key id=4")
	}

	b = withErasedKey()
	harness.Exec(t, b.replica, `DROP TABLE "public.items"; DELETE FROM _twg_coverage`)
	b.node.Streams[0].Sinks = b.node.Streams[0].Sinks[:1]
	b.addLakes()
	b.twgd(0, "run --once")
	if printed := b.twgd(6, "audit --end-to-end", "cannot be told from those that `twgd forget` has erased"); strings.Contains(printed, "id=1") {
		t.Errorf("the audit names an erased key:\n%s", printed)
	}
	b.exec("DELETE FROM items WHERE id = 1")
	b.twgd(0, "run --once")
	b.audit(0)
}

func auditFindsAnErasedRowThatIsBack(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE people (id int PRIMARY KEY, name text, cv text); ALTER TABLE people ALTER cv SET STORAGE EXTERNAL;
		INSERT INTO people SELECT n, 'old', repeat('private', 1000) FROM generate_series(1, 3) n`, "public.people")
	b.addLakes()
	b.twgd(0, "run --once")
	b.node.Start()
	change := func(sql string, records int64) {
		t.Helper()
		b.exec(sql)
		b.node.WaitUntil("the change", sourcePatience, func(s harness.StreamStatus) bool {
			return s.Sink("db").Covers(records) && s.Sink("iceberg").Covers(records) && s.Sink("delta").Covers(records)
		})
	}
	change("UPDATE people SET name = 'new' WHERE id = 3", 4)
	b.twgd(0, "forget --stream s --where name=old --yes") // the third row stays, without its cv
	change("UPDATE people SET name = 'back' WHERE id = 1", 5)
	var want []string
	for _, sink := range []string{"db", "iceberg", "delta"} {
		want = append(want, sink+" people id=1 cv changed", sink+" people id=3 cv changed")
	}
	if r := b.audit(3, want...); r.Source.Erased != 3 {
		t.Errorf("%d keys were recognized as erased, want the second in each sink", r.Source.Erased)
	}
	if printed := b.twgd(3, "audit --end-to-end", "the source has a value that `twgd forget` may have erased, sink db has NULL"); strings.Contains(printed, "private") {
		t.Errorf("the audit prints an erased value:\n%s", printed)
	}
	change("DELETE FROM people WHERE id = 1; UPDATE people SET cv = NULL WHERE id = 3", 7)
	b.audit(0)
}

func auditAgreesAfterAChangeOfTypes(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, "CREATE TABLE prices (id int PRIMARY KEY, price numeric(6, 2), at timestamp); INSERT INTO prices VALUES (1, 1.25, '2024-01-01')", "public.prices")
	b.addLakes()
	b.twgd(0, "run --once")
	b.exec("ALTER TABLE prices ALTER price TYPE numeric(14, 4), ALTER at TYPE timestamptz; UPDATE prices SET price = 1.2345")
	b.twgd(0, "run --once")
	awaitRows(t, b.replica, `SELECT price || ' ' || pg_typeof(at) FROM "public.prices"`, "1.2345 timestamp with time zone")
	b.audit(0)
	b.options["recopy"] = false
	b.silently("UPDATE prices SET price = 1.2346") // only the new scale shows it
	b.twgd(0, "run --once")
	b.audit(3, "db prices id=1 price changed", "iceberg prices id=1 price changed", "delta prices id=1 price changed")
}
