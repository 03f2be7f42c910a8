//go:build e2e

package e2e

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed iceberg_latest.py
var icebergLatest string

// upsertBed feeds seeded change events to a partitioned table in format version 2 and a plain one in version 3.
type upsertBed struct {
	*bed
	lake   *lakehouse
	random *rand.Rand
	start  time.Time
	events []json.RawMessage
}

const upsertPartitions = 3

func layUpserts(t *testing.T, raw string) *upsertBed {
	u := &upsertBed{lake: newLakehouse(t, servers.IcebergOptions{}), random: rand.New(rand.NewPCG(43, 0)), start: time.Now()}
	u.bed = lay(t, upsertPartitions, func(s *harness.Stream) {
		s.Raw = harness.Raw{To: raw, Flush: harness.Flush{Age: "200ms"}}
		s.Decode = map[string]any{"key": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint"}},
			"value": map[string]any{"format": "json", "others": "infer", "unwrap": "debezium", "truncates": "apply", "columns": map[string]string{
				"id": "bigint", "price": "decimal(12,2)", "day": "date", "at": "timestamp", "ratio": "double", "tags": "list<text>"}}}
		s.Sinks = slices.Concat(u.lake.sink(map[string]any{"keep": "latest", "partition_by": []string{"region"}}),
			u.lake.sink(map[string]any{"keep": "latest", "table": "sales.vectors", "format_version": 3}))
		s.Sinks[1].Name = "vectors"
	})
	return u
}

// send produces events for about 200 keys, each of which may be in any partition. Key -1 has only early ones.
func (u *upsertBed) send(n int) {
	u.Helper()
	var records []harness.Record
	for range n {
		id, number := u.random.IntN(200), len(u.events)
		body, tags := fmt.Sprintf(`"text é%d"`, number), []string{"null", "[]", fmt.Sprintf(`["a",null,"%d"]`, number)}[number%3]
		if number < 600 { // every key gets all its values first
			id = number%201 - 1
		} else if u.random.IntN(2) == 0 {
			body = `"__debezium_unavailable_value"`
		}
		row := fmt.Sprintf(`"region":"r%d","price":"%d.25","day":"2026-01-%02d","at":"2026-02-03T04:05:06.%06d+00:00","ok":%t,"ratio":%d.5,"body":%s,"tags":%s`,
			u.random.IntN(3), number-50, 1+number%28, number, number%2 == 0, number, body, tags)
		records = append(records, u.event(changeEvent(id, row)))
		if id %= 20; u.random.IntN(10) == 0 && number >= 600 { // a deleted key that returns has all its values
			records = append(records, u.event(changeEvent(1000+id, []string{"", `"region":"new"`}[number%2])))
		}
	}
	u.Send(records...)
}

func (u *upsertBed) event(r harness.Record) harness.Record {
	r.Partition, r.Timestamp = u.random.Int32N(upsertPartitions), u.start.UnixMilli()+int64(len(u.events))
	u.events = append(u.events, r.Value)
	return r
}

// forgetKey erases key -1.
func (u *upsertBed) forgetKey() {
	u.Helper()
	const key = `{"id":-1}`
	u.expect(0, "", "forget", "--key", key, "--reason", "test", "--yes")
	u.event(changeEvent(-1, ""))
	var stored []string
	harness.Must(u.T, u.lake.catalog.Python(u.Context(), `import pyarrow.parquet as pq
files = [f for name in sys.argv[1:] for f in glob.glob(catalog().load_table(name).location().removeprefix("file://") + "/data/**/*.parquet", recursive=True)]
print(json.dumps([r["__kafka_key"].decode() for f in files if "-deletes" not in f for r in pq.read_table(f, partitioning=None).to_pylist()]))`, nil, &stored, "sales.orders", "sales.vectors"))
	if len(stored) == 0 || slices.Contains(stored, key) {
		u.Errorf("the erased key is among the %d rows of the data files", len(stored))
	}
}

// equalsModel compares both tables with the model. export is a folder with Spark's copies of them, or empty.
func (u *upsertBed) equalsModel(when, export string) {
	u.Helper()
	var problems []string
	harness.Must(u.T, u.lake.catalog.Python(u.Context(), icebergLatest, u.events, &problems, export, "sales.orders", "sales.vectors"))
	for _, p := range problems {
		u.Errorf("%s: %s", when, p)
	}
	if u.auditsClean(); u.Failed() {
		u.FailNow()
	}
}

func TestIcebergKeepsLatest_Long(t *testing.T) {
	t.Parallel()
	u := layUpserts(t, suite.Bucket(t, "raw"))
	u.Send(u.event(changeEvent(5000, `"region":"truncated"`)), u.event(harness.Record{Value: []byte(`{"op":"t","source":{}}`)}))
	u.send(700)
	u.expect(0, "", "validate", "--connect")
	nodes := []*harness.Node{u.node.Start(), suite.Node(t, "b", u.stream).Start()}
	awaitAll(t, nodes, u.Count())
	var posts atomic.Int64
	u.lake.gateway.Intercept(func(p *servers.CatalogPost) servers.GatewayReply {
		if n := posts.Add(1); n%7 == 0 {
			return gatewayFaults[n/7%int64(len(gatewayFaults))](p)
		}
		return servers.CatalogResponse
	})
	for round := range 8 {
		if u.send(100); round == 4 {
			nodes[1].Kill()
			nodes[1].Start()
		}
		awaitAll(t, nodes, u.Count())
	}
	u.lake.gateway.Intercept(nil)
	u.equalsModel("after faults on two nodes", "")

	nodes[1].Stop()
	u.stop()
	var rolledBack bool
	if u.lake.call(&rolledBack, "rollback"); !rolledBack {
		t.Fatal("the table has no snapshot to return to")
	}
	u.node.Start()
	u.committed()
	u.equalsModel("after a rollback", "")

	for _, sink := range []string{"lake", "vectors"} {
		u.expect(0, "", "recover", "--sink", sink, "--from", "0", "--to", "200")
		u.expect(0, "", "sink", "rebuild", "s/"+sink)
	}
	u.equalsModel("after recover and rebuild", "")
}

// Each topic has its own table, in which the rows come from a query and the keys from the values.
func TestIcebergKeepsLatestOfQueriesAndTopics_Long(t *testing.T) {
	t.Parallel()
	l := newLakehouse(t, servers.IcebergOptions{})
	b := lay(t, 1, func(s *harness.Stream) {
		s.Source.Kafka.Regex, s.Source.Kafka.Topics = s.Source.Kafka.Topics[0]+".*", nil
		s.Decode = debeziumDecoding
		s.Tables = []harness.Table{{Name: "open", SQL: "select id, upper(state) as state from s where state <> 'closed'"}}
		s.Sinks = slices.Concat(l.sink(map[string]any{"keep": "latest", "table": "open.{topic}"}),
			l.sink(map[string]any{"keep": "latest", "table": "all.{topic}", "key": []string{"id"}, "key_from": "value"}))
		s.Sinks[0].From, s.Sinks[1].Name = "open", "all"
	})
	other := suite.TopicNamed(t, b.topic.Name+"_other", 1, nil)
	suite.Producer(t, other).Send(changeEvent(1, `"state":"other"`))
	b.Send(changeEvent(1, `"state":"new"`), changeEvent(2, `"state":"new"`), changeEvent(3, `"state":"new"`), changeEvent(4, `"state":"old"`), changeEvent(4, `"state":"secret"`))
	b.expect(0, "", "run", "--once")
	b.Send(changeEvent(1, `"state":"closed"`), changeEvent(2, ""), changeEvent(3, `"state":"paid"`))
	b.expect(0, "", "run", "--once")
	b.node.Start()
	b.expect(0, "", "forget", "--where", "after.state=secret", "--reason", "test", "--yes")
	var got []string
	harness.Must(t, l.catalog.Python(t.Context(), `print(json.dumps([" ".join(sorted(f"{r['id']}={r['state']}" for r in catalog().load_table((namespace, topic)).scan().to_arrow().to_pylist()))
    for namespace in ("open", "all") for topic in sys.argv[1:]]))`, nil, &got, b.topic.Name, other.Name))
	if want := []string{"3=PAID", "1=OTHER", "1=closed 3=paid", "1=other"}; !slices.Equal(got, want) {
		t.Errorf("pyiceberg reads %q, want %q", got, want)
	}
	b.auditsClean()
}

// Spark reads both tables and maintains them. twgd then hides rows in Spark's files, and copies values from them.
func TestSparkMaintainsIcebergLatest_Long(t *testing.T) {
	u := layUpserts(t, "file://"+harness.Dir(t))
	compact := func(on bool) {
		for _, s := range u.node.Streams[0].Sinks {
			s.Other["iceberg"].(map[string]any)["compact"] = on
		}
		u.node.Start()
	}
	compact(false) // so that Spark has deletes to rewrite
	load := func(sizes ...int) {
		for _, n := range sizes {
			u.send(n)
			u.committed()
		}
	}
	spark := func(when string, statements ...string) {
		t.Helper()
		export := t.TempDir()
		harness.Must(t, u.lake.catalog.Spark(t.Context(), `
spark.conf.set("spark.sql.parquet.outputTimestampType", "TIMESTAMP_MICROS")
for name in "sales.orders", "sales.vectors":
    spark.table(name).write.parquet(f"{sys.argv[1]}/{name}")
    for statement in sys.argv[2:]:
        rewritten = spark.sql(statement.replace("TABLE_NAME", name)).collect()[0][0]
        assert rewritten > 0 or "delete" in statement and "vectors" in name, f"{name}: {statement} has no effect"  # Spark leaves vectors alone
`, append([]string{export}, statements...)...))
		u.equalsModel(when, export)
	}
	load(700, 20, 20)
	spark("before Spark's compaction", "call system.rewrite_position_delete_files(table => 'TABLE_NAME', options => map('rewrite-all', 'true'))")
	load(10)
	spark("after Spark has rewritten the deletes", "call system.rewrite_data_files(table => 'TABLE_NAME', options => map('rewrite-all', 'true'))")
	u.stop()
	compact(true)
	load(30, 30, 30, 30, 30)
	u.forgetKey()
	spark("after Spark has rewritten the rows")
}
