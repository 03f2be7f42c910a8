//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// TestChangesOfAStream does what docs/production/operations.md says, while a node runs: a second
// topic, another limit, another place.
func TestChangesOfAStream(t *testing.T) {
	t.Parallel()
	dsn, lake, other := suite.Database(t), harness.Dir(t), harness.Dir(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "others": "infer"}}
		s.Sinks = []harness.Sink{harness.ToPostgres("db", dsn), harness.ToParquet("lake", "file://"+lake)}
		s.Sinks[0].Postgres.Rows, s.Sinks[1].Parquet.Rows = "typed", "typed"
	})
	s := &b.node.Streams[0]
	reload := func(words string) {
		t.Helper()
		if code, said := b.node.Ask("reload"); code != 0 || !strings.Contains(said, words) {
			t.Fatalf("reload ends with %d and does not say %q: %s", code, words, said)
		}
	}
	b.node.Start()
	b.Send(harness.Record{Value: []byte(`{"id":1,"total":5}`)}, harness.Record{Value: []byte(`{"id":2,"total":7}`)})
	b.complete(2)

	returns := suite.Topic(t, 1, nil)
	s.Source.Kafka.Topics = append(s.Source.Kafka.Topics, returns.Name)
	reload("source.kafka.topics: changed, in effect (stream restarted)")
	suite.Producer(t, returns).Send(harness.Record{Value: []byte(`{"id":1,"reason":"broken"}`)})
	b.complete(3)
	b.compare("PostgreSQL", harness.Query[string](t, dsn, "select concat_ws(' ', __kafka_topic, id, total, reason) from orders order by total"),
		[]string{b.topic.Name + " 1 5", b.topic.Name + " 2 7", returns.Name + " 1 broken"})

	s.Sinks[1].Parquet.Roll.Age = "2s"
	reload("sinks[lake].parquet.roll.age: changed, in effect\n")

	s.Sinks[1].Parquet.To = "file://" + other
	if code, said := b.node.Ask("reload"); code != 2 || !strings.Contains(said, "cannot be changed in place") {
		t.Errorf("another place under the same name: %d %s", code, said)
	}
	s.Sinks[1].Name = "lake2"
	reload("sinks[lake2]: added, in effect")
	b.complete(3)
	b.stop()
	for _, place := range []string{lake, other} {
		if rows := len(suite.LakeIDs(t, "file://"+place, "s")); rows != 3 {
			t.Errorf("%s has %d rows", place, rows)
		}
	}
}
