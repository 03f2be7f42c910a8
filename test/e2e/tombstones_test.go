//go:build e2e

package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestMissedTombstonesAreFoundAfterKafkaHasRemovedThem_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	settings := map[string]string{"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "100"}
	b := layOn(t, suite.Topic(t, 1, settings), func(s *harness.Stream) {
		s.Sinks = []harness.Sink{harness.ToPostgres("db", dsn)}
		s.Sinks[0].Postgres.Keep = "latest"
	})
	send := func(value []byte, keys ...string) {
		for _, key := range keys {
			b.Send(harness.Record{Key: []byte(key), Value: value, Timestamp: time.Now().UnixMilli()})
		}
	}
	hasKeys := func(want ...string) {
		t.Helper()
		if got := harness.Query[string](t, dsn, "SELECT convert_from(__kafka_key, 'UTF8') FROM orders ORDER BY 1"); !slices.Equal(got, want) {
			t.Fatalf("the replica has the keys %q, want %q", got, want)
		}
	}
	send([]byte("{}"), "alice", "bobby", "carol")
	b.exits(0, "", "run", "--once")
	send(nil, "alice", "carol")
	harness.Await(t, "the removal of the tombstones", 2*time.Minute, func() (string, bool) {
		time.Sleep(time.Second)
		send([]byte("{}"), "roll") // the cleaner leaves the active segment alone
		return "the log has a tombstone", !hasTombstone(t, b.topic, b.Count())
	})

	b.exits(0, "deletes may have been missed", "run", "--once")
	hasKeys("alice", "bobby", "carol", "roll")
	b.exits(3, "deletes may have been missed", "audit", "--strict")
	b.exits(3, ":\n  alice\n  carol\n", "audit", "--end-to-end")
	b.exits(3, "(2 rows)", "wait", "s/db", "--timeout", "0s", "--through", "now")

	send(nil, "alice", "carol")
	b.exits(0, "", "run", "--once")
	hasKeys("bobby", "roll")
	b.exits(0, "", "audit", "--end-to-end", "--strict")
}

// hasTombstone reads the only partition of a topic, which ends at an offset.
func hasTombstone(t *testing.T, topic harness.Topic, end int64) (found bool) {
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...), kgo.ConsumeTopics(topic.Name))
	harness.Must(t, err)
	defer client.Close()
	for next := int64(0); next < end; {
		fetches := client.PollFetches(t.Context())
		harness.Must(t, fetches.Err())
		for _, r := range fetches.Records() {
			found = found || r.Value == nil
			next = r.Offset + 1
		}
	}
	return found
}
