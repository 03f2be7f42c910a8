//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// startThreeNodes runs a stream on a cluster of three.
func startThreeNodes(t *testing.T, stream harness.Stream) []*harness.Node {
	nodes := []*harness.Node{suite.Node(t, "n0", stream), suite.Node(t, "n1", stream), suite.Node(t, "n2", stream)}
	harness.Gather(t, nodes)
	for _, n := range nodes {
		n.Start()
	}
	nodes[0].Full(3*time.Minute, len(nodes))
	return nodes
}

// awaitTexts waits until a query of a table that may not exist yet returns the wanted texts, in any order.
func awaitTexts(t *testing.T, dsn, table, expression string, want []string) {
	t.Helper()
	want = slices.Sorted(slices.Values(want))
	harness.Await(t, fmt.Sprintf("%s to have %v", table, want), 3*time.Minute, func() (string, bool) {
		if !harness.Query[bool](t, dsn, "select to_regclass($1) is not null", table)[0] {
			return "no table", false
		}
		got := slices.Sorted(slices.Values(harness.Query[string](t, dsn, "select "+expression+" from "+table)))
		return fmt.Sprint(got), slices.Equal(got, want)
	})
}

func TestRunningClusterMovesToAnotherKafkaCluster_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	other, topic, dsn := suite.WithKafka(t), suite.Topic(t, 3, nil), suite.Database(t)
	other.TopicNamed(t, topic.Name, 3, nil)
	stream := suite.Stream(topic, suite.Bucket(t, "raw"))
	stream.Raw.Flush.Age = "200ms"
	stream.Sinks = []harness.Sink{harness.ToPostgres("db", dsn), {Name: "latest", Postgres: &harness.Postgres{DSN: dsn, Table: "latest", Keep: "latest"}}}
	began := time.Now().Add(-time.Minute).Truncate(time.Second)
	send := func(on *harness.Suite, from, to int) {
		var records []harness.Record
		for i := from; i < to; i++ {
			records = append(records, harness.Record{Partition: int32(i % 3), Timestamp: began.UnixMilli() + int64(i), Key: fmt.Append(nil, i%6), Value: fmt.Append(nil, i)})
		}
		on.Producer(t, topic).Send(records...)
	}
	hasRecords := func(count int) {
		t.Helper()
		var all []string
		for i := range count {
			all = append(all, fmt.Sprint(i))
		}
		const value = "convert_from(__kafka_value, 'utf8')"
		awaitTexts(t, dsn, "orders", value, all)
		awaitTexts(t, dsn, "latest", value, all[count-6:])
	}
	nodes := startThreeNodes(t, stream)
	twgd := commandsOf(t, nodes[0])
	send(suite, 0, 60)
	hasRecords(60)

	send(other, 0, 72)
	move := func(n *harness.Node) {
		source := &n.Streams[0].Source.Kafka
		source.Brokers, source.Start = other.Kafka.Brokers(), began.Format(time.RFC3339)
		n.Config()
	}
	move(nodes[0])
	move(nodes[1])
	twgd(5, "n2", "apply --yes")
	move(nodes[2])
	twgd(0, "every partition continues after raw's last record", "apply --yes")
	hasRecords(72)
	nodes[1].Kill()
	nodes[1].Start()
	send(other, 72, 90)
	hasRecords(90)
	twgd(0, "", "audit --end-to-end")
	twgd(0, "", "plan --check")

	nodes[2].Kill()
	twgd(3, "n2", "plan --check")
}

func TestClusterReplacesASnapshotThroughKillsAndEdits_Long(t *testing.T) {
	t.Parallel()
	dsn, export := suite.Database(t), filepath.Join(harness.Dir(t), "balances.csv")
	stream := harness.Stream{Name: "s", Raw: harness.Raw{To: suite.Bucket(t, "raw"), Flush: harness.Flush{Age: "200ms"}}}
	stream.Source.Other = map[string]any{"files": map[string]any{"from": "file://" + export, "snapshot": true, "poll": "1s", "settle": "1s"}}
	declare := func(s *harness.Stream, balance string) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "balance": balance}}}
	}
	declare(&stream, "bigint")
	stream.Sinks = []harness.Sink{{Name: "db", Postgres: &harness.Postgres{DSN: dsn, Table: "balances", Rows: "typed", Keep: "latest"}}}
	save := func(rows ...string) {
		harness.Must(t, os.WriteFile(export, []byte("id,balance\n"+strings.Join(rows, "\n")+"\n"), 0o644))
	}
	replace := func(rows ...string) {
		t.Helper()
		save(rows...)
		awaitTexts(t, dsn, "balances", "id || ',' || balance", rows)
	}
	save("1,10")
	nodes := startThreeNodes(t, stream)
	replace("1,10", "2,20", "3,30")
	for i, n := range nodes { // one of them reads the file
		n.Kill()
		replace(fmt.Sprint("1,1", i), fmt.Sprint(4+i, ",40"))
		n.Start()
		nodes[0].Full(3*time.Minute, len(nodes))
	}

	for _, n := range nodes {
		declare(&n.Streams[0], "double")
		n.Config()
	}
	twgd := commandsOf(t, nodes[0])
	twgd(0, "bigint -> double", "apply --yes")
	replace("1,1.5", "7,70")
	twgd(0, "", "audit --end-to-end")
	twgd(0, "", "plan --check")
}
