//go:build e2e

package e2e

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed replicated_database.py
var compareReplicas string

// changingKinds makes every second transaction of pgbench insert, update, rekey or delete a row of the table with
// every type. Updates leave its three TOAST values unchanged.
const changingKinds = `
ALTER TABLE kinds ALTER words SET STORAGE EXTERNAL, ALTER bytes SET STORAGE EXTERNAL, ALTER numbers SET STORAGE EXTERNAL;
CREATE FUNCTION change_kinds() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
	key bigint := random(100, 199); other bigint := random(100, 199); choice int := random(1, 10); r kinds;
BEGIN
	IF NOT EXISTS (SELECT FROM kinds WHERE id = key) THEN
		SELECT * INTO r FROM samples WHERE id = 1;
		r.id := key; r.words := repeat(NEW.id || 'é', 1000); r.bytes := convert_to(r.words, 'UTF8'); r.numbers := array_fill(NEW.id, ARRAY[600]);
		INSERT INTO kinds VALUES (r.*);
	ELSIF choice = 1 THEN
		DELETE FROM kinds WHERE id = key;
	ELSIF choice < 7 AND NOT EXISTS (SELECT FROM kinds WHERE id = other) THEN
		UPDATE kinds SET id = other WHERE id = key;
	ELSE
		UPDATE kinds SET whole = NEW.id, yes = NOT yes, double = random(), cost = cost + 0.01, uid = gen_random_uuid(), instant = now(), span = span + '1 hour',
			document = to_jsonb(NEW) WHERE id = key;
	END IF;
	RETURN NULL;
END $$;
CREATE TRIGGER change_kinds AFTER INSERT ON pgbench_history FOR EACH ROW WHEN (NEW.id % 2 = 0) EXECUTE FUNCTION change_kinds()`

// replicatedDatabase is a database that three nodes replicate into Postgres, and into Iceberg in both format versions.
type replicatedDatabase struct {
	*pgBed
	lake  *lakehouse
	nodes []*harness.Node
}

// lakeVersions has the format version of each Iceberg sink, whose name is also its namespace.
var lakeVersions = map[string]int{"positions": 2, "vectors": 3}

// startCluster adds the lake to the bed's stream, and starts the nodes.
func (b *pgBed) startCluster() *replicatedDatabase {
	d := &replicatedDatabase{pgBed: b, lake: newLakehouse(b.T, servers.IcebergOptions{})}
	stream := b.node.Streams[0]
	stream.Raw = harness.Raw{To: suite.Bucket(b, "raw"), Flush: harness.Flush{Age: "200ms"}}
	for name, version := range lakeVersions {
		sink := d.lake.sink(map[string]any{"table": name + ".{topic}", "rename_topic": []map[string]string{{"match": `^public\.`}},
			"keep": "latest", "format_version": version, "roll": map[string]any{"age": "3s"}})[0]
		sink.Name = name
		stream.Sinks = append(stream.Sinks, sink)
	}
	d.nodes = []*harness.Node{suite.Node(b, "n0", stream), suite.Node(b, "n1", stream), suite.Node(b, "n2", stream)}
	harness.Gather(b, d.nodes)
	for _, n := range d.nodes {
		n.Start()
	}
	b.node = d.nodes[0]
	b.node.Full(sourcePatience, len(d.nodes))
	return d
}

// reader returns the node that reads the tables.
func (d *replicatedDatabase) reader() *harness.Node {
	d.Helper()
	var owners []*harness.Node
	harness.Await(d, "one node to read all tables", sourcePatience, func() (string, bool) {
		owners = slices.DeleteFunc(slices.Clone(d.nodes), func(n *harness.Node) bool {
			st, err := n.Status()
			return err != nil || len(st.Streams[0].Partitions) == 0
		})
		return fmt.Sprint(len(owners), " nodes"), len(owners) == 1
	})
	return owners[0]
}

// kill kills a node, and starts it again once the others have made progress.
func (d *replicatedDatabase) kill(n *harness.Node) {
	d.Helper()
	n.Kill()
	d.progresses()
	n.Start().Full(sourcePatience, len(d.nodes))
}

// reachesLake waits until both lakes have as many records as raw has now.
func (d *replicatedDatabase) reachesLake() {
	d.Helper()
	var stored int64
	d.reader().WaitUntil("the lakes", icebergPatience, func(s harness.StreamStatus) bool {
		stored = cmp.Or(stored, s.Raw())
		return stored > 0 && !slices.ContainsFunc(s.Sinks, func(k harness.SinkStatus) bool { return k.Covered == nil || *k.Covered < stored })
	})
}

// lakeTables returns the names of some tables in both lakes.
func lakeTables(topics ...string) (names []string) {
	for namespace := range lakeVersions {
		for _, topic := range topics {
			names = append(names, namespace+strings.TrimPrefix(topic, "public"))
		}
	}
	return names
}

// compact has Spark rewrite tables that pgbench changes. Spark abandons a rewrite if twgd has hidden or compacted its rows
// meanwhile, so it must succeed only while the sinks are paused. They then apply their backlog to Spark's files.
func (d *replicatedDatabase) compact(spark func(string, ...any) []string) {
	d.Helper()
	rewrites := func(table string) bool {
		result := spark("call system.rewrite_data_files(table => '%s', options => map('rewrite-all', 'true', 'partial-progress.enabled', 'true'))", table)
		return !strings.HasPrefix(result[0], "0 ") // the number of rewritten files
	}
	for _, table := range lakeTables("public.pgbench_history", "public.kinds") {
		d.Logf("Spark has rewritten %s beside twgd: %v", table, rewrites(table))
	}
	for sink := range lakeVersions {
		d.twgd(0, "sink pause s/"+sink)
	}
	for _, table := range lakeTables("public.pgbench_accounts", "public.kinds") {
		if !rewrites(table) {
			d.Fatalf("Spark has not rewritten %s", table)
		}
	}
	for sink := range lakeVersions {
		d.twgd(0, "sink resume s/"+sink)
	}
}

// differences compares tables with all their replicas. export is a folder with Spark's copies of the tables.
func (d *replicatedDatabase) differences(export string, tables ...string) (found []string) {
	d.Helper()
	harness.Must(d, d.lake.catalog.Python(d.Context(), compareReplicas, map[string]any{"source": d.source, "replica": d.replica, "spark": export,
		"tables": tables, "text_columns": d.options["text_columns"], "namespaces": lakeVersions}, &found))
	return found
}

func TestSparkCompactsAReplicatedDatabase_Long(t *testing.T) {
	primary := logicalServer(t, true, map[string]string{"hot_standby_feedback": "on", "sync_replication_slots": "on"})
	b := layEveryType(t, primary)
	b.addPgbench(primary)
	b.exec(changingKinds)
	b.logEvents()
	standby, standbyDSN := b.addStandby(primary)
	b.exec("ALTER SYSTEM SET synchronized_standby_slots = standby")
	b.exec("SELECT pg_reload_conf()")

	stop := b.pgbench(primary, "--rate=25")
	d := b.startCluster()
	spark := startSpark(t, d.lake.catalog.Spark)
	d.kill(d.reader())
	d.reachesLake()
	b.exec("TRUNCATE kinds; INSERT INTO kinds TABLE samples")
	d.kill(d.reader())
	b.exec("ALTER TABLE kinds ADD added numeric(7, 3); UPDATE kinds SET added = id / 8.0 WHERE id % 2 = 0")
	for _, n := range d.nodes {
		d.kill(n)
	}
	suspended := d.reader()
	suspended.Pause() // it keeps the slot
	b.progresses()
	suspended.Continue()

	harness.Await(t, "the standby to have the slot", sourcePatience, func() (string, bool) {
		return "no slot", len(harness.Query[string](t, standbyDSN, "SELECT slot_name FROM pg_replication_slots WHERE synced AND NOT temporary")) == 1
	})
	b.progresses()
	harness.Must(t, primary.Crash())
	b.source = standbyDSN
	b.exec("SELECT pg_promote()")
	stop()
	stop = b.pgbench(standby, "--rate=25")
	b.progresses()

	d.compact(spark)
	b.exec("UPDATE large SET n = 1 WHERE id = 1; UPDATE large SET id = 20 WHERE id = 2; UPDATE large_full SET id = 20 WHERE id = 2; DELETE FROM keyed WHERE b = 6")
	d.kill(d.reader())
	d.reachesLake()
	stop()

	b.await("raw to have all changes", fmt.Sprintf("SELECT confirmed_flush_lsn >= '%s' FROM pg_replication_slots", b.value("SELECT pg_current_wal_lsn()")))
	d.reader().WaitUntil("the sinks", icebergPatience, func(s harness.StreamStatus) bool { return s.Complete(s.Raw()) })
	export, tables := t.TempDir(), b.options["tables"].([]string)
	spark("set spark.sql.parquet.outputTimestampType = TIMESTAMP_MICROS")
	spark("set spark.sql.parquet.datetimeRebaseModeInWrite = CORRECTED")
	for _, table := range lakeTables(tables...) {
		spark("insert overwrite directory '%s/%s' using parquet select * from %[2]s", export, table)
	}
	spark("") // ends it
	for _, difference := range d.differences(export, tables...) {
		t.Error(difference)
	}
	b.storedOnce("public.pgbench_history")
	t.Logf("%s transactions of pgbench; the audit has compared %d rows", b.value("SELECT count(*) FROM pgbench_history"), b.audit(0).Source.Records)

	for _, n := range d.nodes {
		n.KillIfRunning()
	}
	b.exec("UPDATE kinds SET instant = instant + '1 us' WHERE id = 1")
	if found := d.differences(export, "public.kinds"); len(found) != 1+3*len(lakeVersions) {
		t.Errorf("not every reader sees one changed value: %q", found)
	}
}
