//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// replicaSet gives the stream of a node a replica in each of Postgres, Iceberg and Delta.
type replicaSet struct {
	*testing.T
	node       *harness.Node
	house      *lakehouse
	dsn, delta string
}

func newReplicaSet(t *testing.T, node *harness.Node) replicaSet {
	return replicaSet{t, node, newLakehouse(t, servers.IcebergOptions{}), suite.Database(t), newDeltaTable(t).to}
}

// set replaces the sinks. Their names end with suffix.
func (r replicaSet) set(suffix, table string, options map[string]any) {
	kinds := map[string]map[string]any{
		"postgres": {"dsn": r.dsn, "table": table, "rows": "typed"},
		"iceberg":  r.house.sink(map[string]any{"table": "sales." + table})[0].Other["iceberg"].(map[string]any),
		"delta":    {"to": r.delta + "/" + table, "roll": map[string]any{"age": "1s"}},
	}
	s := &r.node.Streams[0]
	s.Sinks = nil
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		kinds[kind]["keep"] = "latest"
		maps.Copy(kinds[kind], options)
		text, err := yaml.Marshal(map[string]any{"name": kind + suffix, "deadline": "1h", kind: kinds[kind]})
		harness.Must(r, err)
		var sink harness.Sink
		harness.Must(r, yaml.Unmarshal(text, &sink))
		s.Sinks = append(s.Sinks, sink)
	}
}

// twgd runs a command, whose output must match each pattern for each sink. SINK stands for its name.
func (r replicaSet) twgd(code int, args string, patterns ...string) string {
	r.Helper()
	got, printed := r.node.Ask(strings.Fields(args)...)
	matches := got == code
	for _, sink := range r.node.Streams[0].Sinks {
		for _, pattern := range patterns {
			matches = matches && regexp.MustCompile(strings.ReplaceAll(pattern, "SINK", sink.Name)).MatchString(printed)
		}
	}
	if !matches {
		r.Fatalf("twgd %s exits with code %d, want %d and %q:\n%s", args, got, code, patterns, printed)
	}
	return printed
}

// have compares a text column of a table, as PostgreSQL, pyiceberg and deltalake read it.
func (r replicaSet) have(table, column, want string) {
	r.Helper()
	var iceberg, delta []string
	harness.Must(r, r.house.catalog.Python(r.Context(), `import json
print(json.dumps(catalog().load_table(("sales", sys.argv[1])).scan().to_arrow()[sys.argv[2]].to_pylist()))`, nil, &iceberg, table, column))
	harness.Must(r, servers.DeltaPython(r.Context(), `import deltalake, json
rows = deltalake.QueryBuilder().register("t", deltalake.DeltaTable(sys.argv[1])).execute(f"select {sys.argv[2]} from t").read_all()
print(json.dumps(rows[sys.argv[2]].to_pylist()))`, nil, &delta, r.delta+"/"+table, column))
	postgres := harness.Query[string](r, r.dsn, "SELECT "+column+" FROM "+pgx.Identifier{table}.Sanitize())
	for reader, rows := range map[string][]string{"PostgreSQL": postgres, "pyiceberg": iceberg, "deltalake": delta} {
		if got := strings.Join(slices.Sorted(slices.Values(rows)), " "); got != want {
			r.Errorf("%s reads %q from %s, want %q", reader, got, table, want)
		}
	}
}

func (r replicaSet) loadCleanly() {
	r.Helper()
	r.twgd(0, "run --once --strict")
	r.twgd(0, "audit --values --strict")
}

// merge expects each sink to merge some rows in the next run, and to have merged a total since its start.
func (r replicaSet) merge(rows, total int) {
	r.Helper()
	r.twgd(3, "run --once --strict", fmt.Sprintf("sink SINK: merged rows: %d, .*allow_merges: true", rows))
	printed := r.twgd(3, "audit --values --strict", "sink SINK, .*another source row", fmt.Sprintf(" 0 differences, %d merged rows", 3*total))
	if strings.Contains(printed, "to repair sink") {
		r.Errorf("the audit suggests a rebuild, which separates no rows:\n%s", printed)
	}
}

// block expects validate and a node to refuse a topic in each sink.
func (r replicaSet) block(reason string) {
	r.Helper()
	r.twgd(1, "validate --connect", "sink SINK.*"+regexp.QuoteMeta(reason))
	r.node.Start()
	r.node.WaitUntil("blocked sinks", sourcePatience, func(s harness.StreamStatus) bool {
		return !slices.ContainsFunc(r.node.Streams[0].Sinks, func(k harness.Sink) bool {
			return s.Sink(k.Name).State != "blocked" || !strings.Contains(s.Sink(k.Name).LastError, reason)
		})
	})
	r.node.Stop()
}

func TestKeysOfReplicasOfTables_Long(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, nil)
	for name, test := range map[string]func(*testing.T, *servers.PostgresServer){
		"unrelated tables":     blocksUnrelatedTables,
		"added table":          blocksOnlyAnAddedTable,
		"part of a key":        blocksAPartOfAPrimaryKey,
		"shards":               countsOverlappingShards,
		"table without a key":  countsRepeatsInATableWithoutAKey,
		"another unique index": acceptsAnotherUniqueIndex,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, server)
		})
	}
}

const ordersAndUsers = `CREATE TABLE orders (id int PRIMARY KEY, v text, total int); INSERT INTO orders SELECT n, 'o' || n FROM generate_series(1, 5) n;
	CREATE TABLE users (id int PRIMARY KEY, v text, mail text); INSERT INTO users SELECT n, 'u' || n FROM generate_series(1, 3) n`

func renaming(match string) map[string]any {
	return map[string]any{"rename_topic": []map[string]string{{"match": match}}}
}

func blocksUnrelatedTables(t *testing.T, server *servers.PostgresServer) {
	r := newReplicaSet(t, layPostgres(t, server, ordersAndUsers, "public.orders", "public.users").node)
	r.set("", "both", nil)
	r.block("otherwise put {topic} in the table's name")
	r.set("", "{topic}", renaming(`^public\.`))
	r.twgd(0, "validate --connect")
	r.loadCleanly()
	r.have("orders", "v", "o1 o2 o3 o4 o5")
	r.have("users", "v", "u1 u2 u3")
}

func blocksOnlyAnAddedTable(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, ordersAndUsers, "public.orders")
	r := newReplicaSet(t, b.node)
	r.set("", "both", nil)
	r.loadCleanly()
	b.options["tables"] = []string{"public.orders", "public.users"}
	r.block("public.users and public.orders have different columns")
	b.exec("DELETE FROM orders WHERE id = 5")
	b.node.Start()
	b.node.WaitUntil("the delete", sourcePatience, func(s harness.StreamStatus) bool {
		return !slices.ContainsFunc(b.node.Streams[0].Sinks, func(k harness.Sink) bool { return s.Sink(k.Name).Covered == nil || *s.Sink(k.Name).Covered < 6 })
	})
	b.node.Stop()
	r.have("both", "v", "o1 o2 o3 o4")

	r.set("", "both", map[string]any{"allow_merges": true})
	r.loadCleanly()

	// A replica that has merged without the option, as earlier releases did, continues.
	r.set("", "both", nil)
	r.twgd(0, "validate --connect", "sink SINK: the source tables public.orders, public.users share a table")
	b.exec("UPDATE orders SET v = 'new' WHERE id = 1")
	r.merge(1, 4)
	r.have("both", "v", "new o4 u2 u3")
}

func blocksAPartOfAPrimaryKey(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, "CREATE TABLE lines (o int, l int, v text, PRIMARY KEY (o, l)); INSERT INTO lines VALUES (1, 1, 'a'), (1, 2, 'b'), (2, 1, 'c')", "public.lines")
	r := newReplicaSet(t, b.node)
	r.set("", "lines", map[string]any{"key": []string{"o"}})
	r.block("otherwise set key: [o, l]")
	r.set("", "lines", map[string]any{"key": []string{"o", "l"}})
	r.loadCleanly()
	r.have("lines", "v", "a b c")
}

func countsOverlappingShards(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE items1 (id int PRIMARY KEY, v text); CREATE TABLE items2 (LIKE items1 INCLUDING ALL);
		INSERT INTO items1 VALUES (1, 'a'), (3, 'moves'); INSERT INTO items2 VALUES (2, 'b')`, "public.items1", "public.items2")
	r := newReplicaSet(t, b.node)
	r.set("", "{topic}", renaming(`^public\.|\d`))
	r.twgd(0, "validate --connect")
	r.loadCleanly()
	b.exec("DELETE FROM items1 WHERE id = 3")
	r.loadCleanly()
	b.exec("INSERT INTO items2 VALUES (1, 'c'), (3, 'moved')")
	r.merge(1, 1)
	r.have("items", "v", "b c moved")

	r.set("2", "{topic}", renaming(`^public\.`))
	r.loadCleanly()
	r.have("items1", "v", "a")
}

func countsRepeatsInATableWithoutAKey(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, "CREATE TABLE lines (o int, v text); ALTER TABLE lines REPLICA IDENTITY FULL; INSERT INTO lines VALUES (1, 'a'), (1, 'b'), (2, 'c')", "public.lines")
	r := newReplicaSet(t, b.node)
	r.set("", "lines", map[string]any{"key": []string{"o"}, "key_from": "value"})
	if printed := r.twgd(0, "validate"); strings.Contains(printed, "unique index") {
		t.Errorf("validate has read the catalog without --connect:\n%s", printed)
	}
	r.twgd(0, "validate --connect", `sink SINK: key \(o\) has no unique index in public.lines`)
	r.merge(1, 1)
	if printed := r.twgd(3, "audit --end-to-end", "sink SINK has merged rows"); strings.Contains(printed, "source copy") {
		t.Errorf("the audit suggests a copy, which separates no rows:\n%s", printed)
	}
	b.exec("UPDATE lines SET v = 'd' WHERE o = 2; DELETE FROM lines WHERE o = 2; INSERT INTO lines VALUES (2, 'e'); UPDATE lines SET o = 1 WHERE o = 2")
	r.merge(1, 2)

	r.set("2", "lines2", map[string]any{"key": []string{"o", "v"}, "key_from": "value"})
	r.loadCleanly()
	r.twgd(0, "source copy s public.lines")
	r.loadCleanly()
	r.have("lines2", "v", "a b e")
}

func acceptsAnotherUniqueIndex(t *testing.T, server *servers.PostgresServer) {
	b := layPostgres(t, server, `CREATE TABLE users (id int, mail text UNIQUE, v text, PRIMARY KEY (id, mail));
		INSERT INTO users VALUES (1, 'x', 'a'), (2, 'y', 'b')`, "public.users")
	r := newReplicaSet(t, b.node)
	r.set("", "users", map[string]any{"key": []string{"mail"}})
	r.twgd(0, "validate --connect")
	r.loadCleanly()
	b.exec("DELETE FROM users WHERE id = 1; INSERT INTO users VALUES (3, 'x', 'c'); UPDATE users SET id = 4, v = 'd' WHERE id = 2")
	r.loadCleanly()
	r.have("users", "v", "c d")
}

func layKeyedTopic(t *testing.T, value map[string]any) (*bed, replicaSet) {
	value["others"] = "infer"
	b := lay(t, 1, func(s *harness.Stream) { s.Decode = decodingOf(true, value) })
	return b, newReplicaSet(t, b.node)
}

func TestReplicasCountRowsThatAPartOfTheKeyMerges_Long(t *testing.T) {
	t.Parallel()
	b, r := layKeyedTopic(t, map[string]any{})
	line := func(n int, v string) harness.Record {
		return keyedRecord(fmt.Sprintf(`{"order_id":1,"line":%d}`, n), `{"v":"`+v+`"}`)
	}
	b.Send(line(1, "a"), line(2, "b"), line(3, "old"), line(3, "c"))
	r.set("", "lines", map[string]any{"key": []string{"order_id"}})
	r.merge(2, 2)
	r.twgd(0, "audit --values", "6 merged rows")

	b.node.Start()
	b.Send(line(4, "d"))
	b.node.WaitUntil("the sinks", sourcePatience, func(s harness.StreamStatus) bool {
		return !slices.ContainsFunc(b.node.Streams[0].Sinks, func(k harness.Sink) bool { return !s.Sink(k.Name).Covers(5) })
	})
	for _, k := range b.node.Streams[0].Sinks {
		r.twgd(0, "recover --from 0 --to 5 --sink "+k.Name)
	}
	r.twgd(0, "status", "SINK: merged rows: 1,", "does not identify a row")
	if got := b.node.Metric("twg_sink_merged_rows_total"); got != 3 {
		t.Errorf("the metric is %v, want 1 for each sink", got)
	}
	b.node.Stop()

	r.set("", "lines", map[string]any{"key": []string{"order_id"}, "allow_merges": true})
	b.Send(keyedRecord(`{"line": 1, "order_id": 1}`, `{"v":"respelled"}`))
	r.loadCleanly()
	r.set("2", "lines2", map[string]any{"key": []string{"order_id", "line"}})
	r.loadCleanly()
	r.have("lines2", "v", "b c d respelled")
}

func TestReplicasCountRowsThatAValueMerges_Long(t *testing.T) {
	t.Parallel()
	b, r := layKeyedTopic(t, map[string]any{"unwrap": "debezium"})
	event := func(op, side string, id int) harness.Record {
		return keyedRecord(fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"op":%q,%q:{"id":%d,"mail":"x","v":"u%[3]d"}}`, op, side, id))
	}
	r.set("", "users", map[string]any{"key": []string{"mail"}, "key_from": "value"})
	b.Send(event("c", "after", 1), event("c", "after", 2), event("c", "after", 3))
	r.merge(2, 2)
	b.Send(event("d", "before", 1))
	r.merge(1, 3)

	respelled := event("u", "after", 2)
	respelled.Key = []byte(`{ "id": 2 }`)
	b.Send(respelled)
	r.set("2", "users2", map[string]any{"key": []string{"id"}, "key_from": "value"})
	r.loadCleanly()
	r.have("users2", "v", "u2 u3")
}

func TestReplicasNeverShortenAKey_Long(t *testing.T) {
	t.Parallel()
	const first, second, whole = "2026-01-02T03:04:05.123456001Z", "2026-01-02T03:04:05.123456789Z", "2026-01-02T03:04:06Z"
	value := map[string]any{"infer_times": "timestamp"}
	b, r := layKeyedTopic(t, value)
	s := &b.node.Streams[0]
	for i, ts := range []string{first, second, whole} {
		b.Send(keyedRecord("", fmt.Sprintf(`{"id":1,"ts":%q,"v":"v%d"}`, ts, i)))
	}
	options := map[string]any{"key": []string{"id", "ts"}, "key_from": "value", "deletes": "ignore"}
	r.set("", "cut", options)
	r.block("key column ts has times with digits beyond microseconds")
	command := regexp.MustCompile("`twgd (columns retype .*?)`").FindStringSubmatch(r.twgd(1, "validate --connect"))[1]

	options["allow_merges"] = true
	r.set("", "cut", options)
	r.twgd(0, "run --once --strict", "times are cut to microseconds")
	r.twgd(0, "audit --values --strict")
	delete(options, "allow_merges")
	r.set("", "cut", options)
	for _, k := range s.Sinks {
		r.twgd(1, "sink rebuild "+s.Name+"/"+k.Name, "digits beyond microseconds")
	}
	r.have("cut", "v", "v1 v2")

	value["nanoseconds"] = "extra"
	r.twgd(0, command)
	r.loadCleanly()
	r.have("cut", "ts", first+" "+second+" "+whole)
}

func TestReplicasCountRecordKeysThatAreCutOnRequest_Long(t *testing.T) {
	t.Parallel()
	b, r := layKeyedTopic(t, map[string]any{"unwrap": "connect", "nanoseconds": "truncate"})
	const key = `{"schema":{"type":"struct","fields":[{"type":"int64","name":"io.debezium.time.NanoTimestamp","field":"ts"}]},"payload":{"ts":%d}}`
	for i, nanos := range []int64{1700000000123456100, 1700000000123456700, 1700000000123456700} {
		b.Send(keyedRecord(fmt.Sprintf(key, nanos), fmt.Sprintf(`{"v":"v%d"}`, i)))
	}
	r.set("", "cut", nil)
	r.merge(1, 1)
	r.set("2", "kept", map[string]any{"key": []string{"__kafka_key"}})
	r.loadCleanly()
	r.have("kept", "v", "v0 v2")
}
