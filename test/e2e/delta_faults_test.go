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

// sparkSQL is the result of startSpark.
type sparkSQL = func(format string, args ...any) []string

func (d deltaTable) inSpark() string { return "delta.`" + d.dir() + "`" }

// hasRecords checks that deltalake, DuckDB and Spark read exactly these records from a local table of bytes.
func (d deltaTable) hasRecords(sql sparkSQL, want []harness.Record) {
	d.t.Helper()
	for _, reader := range []string{"deltalake", "duckdb"} {
		var got []harness.Record
		d.call(&got, "records", reader)
		harness.SameRecords(d.t, reader, got, want)
	}
	var lines []string
	for _, r := range want {
		lines = append(lines, fmt.Sprintf("%d %d %X %X %d", r.Partition, r.Offset, r.Key, r.Value, len(r.Headers)))
	}
	got := sql("select __kafka_partition, __kafka_offset, nvl(hex(__kafka_key), ''), nvl(hex(__kafka_value), ''), size(__kafka_headers) from %s where __kafka_offset is not null", d.inSpark())
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(lines))) {
		d.t.Errorf("the %d rows that Spark reads differ from the %d records", len(got), len(lines))
	}
}

func TestDeltaFaults_Long(t *testing.T) {
	t.Parallel()
	sql := startSpark(t, servers.DeltaSpark)
	deltaFaultsOnS3(t, sql)
	deltaMaintainedBySpark(t, sql)
	sql("")
}

// Two nodes write to S3 through a proxy that loses the answers to log entries, while deltalake appends, optimizes
// and vacuums. Each node is killed once.
func deltaFaultsOnS3(t *testing.T, sql sparkSQL) {
	proxy, err := servers.NewS3Faults(suite.S3)
	harness.Must(t, err)
	t.Cleanup(func() { proxy.Close() })
	bucket, err := suite.S3.NewBucket(t.Context())
	harness.Must(t, err)
	d := deltaTable{t, suite.S3.URL(bucket, "orders")}
	b := lay(t, 6, func(s *harness.Stream) {
		s.Source.Kafka.Session = harness.Session()
		s.Raw = harness.Raw{To: suite.Bucket(t, "raw"), Flush: harness.Flush{Age: "200ms"}}
		s.Sinks = d.sink(map[string]any{"to": proxy.URL(bucket, "orders")})
	})
	nodes := []*harness.Node{b.node.Start(), suite.Node(t, "b", b.stream).Start()}
	b.Begin(20)
	appended := 0
	disturb := func() {
		entries := servers.S3Match{Op: "PutObject", Key: ".json"}
		proxy.Add(servers.S3Fault{S3Match: entries, Times: 4, Do: servers.DropAnswer()}, servers.S3Fault{S3Match: entries, Times: 2, Do: servers.Unavailable()})
		harness.Await(t, "the faults", icebergPatience, func() (string, bool) { return fmt.Sprint(proxy.Left(), " left"), proxy.Left() == 0 })
		var n int
		d.call(&n, "maintain", "4")
		appended += n
	}
	for _, n := range nodes {
		disturb()
		n.Kill()
		disturb()
		n.Start()
	}
	want := b.End()
	awaitAll(t, nodes, b.Count())
	var others int
	if d.call(&others, "count", "__kafka_offset is null"); others != appended || appended == 0 {
		t.Errorf("the table has %d of deltalake's %d rows", others, appended)
	}
	b.auditsClean()
	for _, n := range nodes {
		n.Kill() // so that the copy is consistent
	}
	deltaTable{t, "file://" + suite.Local(t, d.to)}.hasRecords(sql, want)
}

// Spark appends, optimizes, checkpoints and vacuums while the node commits, and the node is killed twice. The
// checkpoints drop every transaction that is older than a millisecond.
func deltaMaintainedBySpark(t *testing.T, sql sparkSQL) {
	d := newDeltaTable(t)
	b := lay(t, 3, func(s *harness.Stream) { s.Sinks = d.sink(map[string]any{"compact": false}) }) // Spark gives up if it loses a merge
	b.node.Start()
	b.sendOrders(0, 3, "")
	sql("alter table %s set tblproperties ('delta.checkpointInterval' = '2', 'delta.setTransactionRetentionDuration' = 'interval 1 millisecond')", d.inSpark())
	b.Begin(10)
	for range 2 {
		sql("insert into %s (__kafka_topic) values ('by Spark')", d.inSpark())
		sql("optimize %s", d.inSpark())
		b.node.Kill()
		for range 2 { // one of them writes the checkpoint from which the node starts
			sql("insert into %s (__kafka_topic) values ('by Spark')", d.inSpark())
		}
		b.node.Start()
		sql("vacuum %s lite retain 0 hours", d.inSpark())
	}
	want := b.End()
	b.committed()
	b.auditsClean()
	b.stop()
	d.hasRecords(sql, want)
	d.answers(map[string][]string{"select count(*) from t where __kafka_topic = 'by Spark'": {"6"}})
}

func TestDeltaRefusesAStoreThatOverwrites_Long(t *testing.T) {
	t.Parallel()
	proxy, err := servers.NewS3Faults(suite.S3)
	harness.Must(t, err)
	t.Cleanup(func() { proxy.Close() })
	bucket, err := suite.S3.NewBucket(t.Context())
	harness.Must(t, err)
	proxy.Add(servers.S3Fault{S3Match: servers.S3Match{Op: "PutObject"}, Times: -1, Do: servers.IgnoreIfNoneMatch()})
	b := layOrders(t, deltaTable{t, proxy.URL(bucket, "orders")}, nil)
	b.sendValues(`{"id":1}`)
	for _, command := range []string{"validate --connect", "run --once"} {
		b.exits(1, "does not enforce create-only writes", strings.Fields(command)...)
	}
	if n := proxy.Count(servers.S3Match{Op: "PutObject", Key: "_delta_log"}); n > 0 {
		t.Errorf("%d log entries were written", n)
	}
}
