//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestMoveToAMirroredKafkaCluster_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	other, records := suite.WithKafka(t), harness.Plain(0, 50, 10)
	topic := suite.Topic(t, 1, nil)
	mirrored := other.TopicNamed(t, topic.Name, 1, nil)
	suite.Producer(t, topic).Send(records[:40]...)
	other.Producer(t, mirrored).Send(records...)
	other.SetCommitted(t, mirrored, 0, 40)
	raw, lake, dsn, delta := harness.Dir(t), "file://"+harness.Dir(t), suite.Database(t), newDeltaTable(t)
	sinks := append(delta.sink(nil), harness.ToPostgres("db", dsn), harness.ToParquet("files", lake))
	node := func(name string, on *harness.Suite, clusterID string) *harness.Node {
		s := on.Stream(topic, "file://"+raw)
		s.Name, s.Sinks, s.Source.Kafka.ClusterID = name, sinks, clusterID
		if on == other {
			s.Source.Kafka.Start = "committed"
		}
		return on.Node(t, "a", s)
	}
	exits := func(n *harness.Node, want int, text string, args ...string) string {
		t.Helper()
		code, out := n.Ask(args...)
		if code != want || !strings.Contains(out, text) {
			t.Fatalf("%q exits with code %d, want %d and %q: %s", args, code, want, text, out)
		}
		return out
	}
	exits(node("s", suite, ""), 0, "", "run", "--once")
	for _, clusterID := range []string{"", suite.Cluster} {
		n := node("s", other, clusterID)
		exits(n, 1, other.Cluster, "validate", "--connect")
		exits(n, 1, "run `twgd apply`", "validate", "--connect")
		exits(n, 6, other.Cluster, "audit", "--values")
		exits(n, 6, other.Cluster, "audit", "--end-to-end")
	}
	exits(node("s", other, suite.Cluster), 1, other.Cluster, "run", "--once")
	exits(node("s", suite, suite.Cluster), 0, "", "audit", "--end-to-end")

	exits(node("renamed", other, ""), 5, "add `id: s`", "run", "--once")
	exits(node("s", other, suite.Cluster), 5, "cluster_id does not move", "plan")
	moved := node("s", other, "")
	exits(moved, 0, "", "apply", "--yes")
	exits(moved, 0, "", "validate", "--connect")
	exits(moved, 0, "", "run", "--once")
	exits(moved, 0, "", "audit", "--end-to-end")
	var want, inFiles []string
	for _, r := range records {
		want = append(want, string(r.Value))
	}
	for _, r := range suite.Lake(t, lake, "s") {
		inFiles = append(inFiles, string(r.Value))
	}
	harness.SameIDs(t, "Parquet", inFiles, want)
	harness.SameIDs(t, "Postgres", harness.Query[string](t, dsn, "select convert_from(__kafka_value, 'utf8') from orders"), want)
	delta.answers(map[string][]string{"select count(*) from t": {"50"}, "select count(distinct __kafka_value) from t": {"50"}})

	// A name as cluster_id allows a recreated topic on the same cluster, and on another only after a move.
	sinks = []harness.Sink{harness.ToParquet("files", "file://"+harness.Dir(t))}
	exits(node("named", suite, "production"), 0, "40 rows", "run", "--once")
	harness.Must(t, suite.Kafka.DeleteTopic(t.Context(), topic.Name))
	suite.Producer(t, suite.TopicNamed(t, topic.Name, 1, nil)).Send(records[:7]...)
	exits(node("named", suite, "production"), 0, " 7 rows", "run", "--once")
	exits(node("named", other, "production"), 1, "remove cluster_id", "validate", "--connect")
}
