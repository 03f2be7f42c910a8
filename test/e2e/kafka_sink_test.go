//go:build e2e

package e2e

import (
	"context"
	"crypto/rand"
	_ "embed"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed kafka_copy.py
var kafkaCopyScript string

const kafkaPatience = 3 * time.Minute

func toKafka(name string, brokers []string, topic string, more map[string]any) harness.Sink {
	options := map[string]any{"brokers": brokers, "topic": topic}
	maps.Copy(options, more)
	return harness.Sink{Name: name, Other: map[string]any{"kafka": options}}
}

// sameTopics compares a copy with its source, and its ids with those of the produced records.
func sameTopics(t *testing.T, s *harness.Suite, source harness.Topic, copy string, produced []harness.Record) (repeats int) {
	t.Helper()
	var got struct {
		Differences, IDs []string
		Repeats          int
	}
	harness.Must(t, servers.PythonJSON(t.Context(), kafkaCopyScript, nil, &got, strings.Join(s.Kafka.Brokers(), ","), source.Name, copy))
	if len(got.Differences) > 0 {
		t.Errorf("topic %s differs:\n%s", copy, strings.Join(got.Differences, "\n"))
	}
	harness.SameIDs(t, copy, got.IDs, s.IDs(source, produced))
	return got.Repeats
}

func awaitCopied(n *harness.Node, records int) {
	n.WaitUntil(fmt.Sprint(records, " records in every sink"), kafkaPatience, func(s harness.StreamStatus) bool { return s.Complete(int64(records)) })
}

// consume returns the first n records of a topic.
func consume(t *testing.T, topic string, n int) (records []*kgo.Record) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...), kgo.ConsumeTopics(topic), kgo.MetadataMinAge(250*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	harness.Must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), kafkaPatience)
	defer cancel()
	for len(records) < n && ctx.Err() == nil {
		records = append(records, client.PollFetches(ctx).Records()...)
	}
	if len(records) != n {
		t.Fatalf("topic %s has %d records, want %d", topic, len(records), n)
	}
	return records
}

func TestKafkaSink(t *testing.T) {
	t.Parallel()
	brokers, source := suite.Kafka.Brokers(), suite.Topic(t, 3, nil)
	stream := suite.Stream(source, "file://"+harness.Dir(t))
	copies := map[string]string{}
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		copies[codec] = suite.Topic(t, 3, nil).Name
		stream.Sinks = append(stream.Sinks, toKafka(codec, brokers, copies[codec], map[string]any{"compression": codec}))
	}
	records := []harness.Record{{Timestamp: -1}, {Key: []byte{}, Timestamp: 1}, {Partition: 1, Value: make([]byte, 900_000)}}
	for n := range 3000 {
		records = append(records, harness.Numbered(n, 3))
	}
	produced := suite.Producer(t, source).Send(records...)
	node := suite.Node(t, "a", stream).Start()
	awaitCopied(node, len(produced))
	node.Stop()
	awaitCopied(node.Start(), len(produced))
	for _, topic := range copies {
		if repeats := sameTopics(t, suite, source, topic, produced); repeats > 0 {
			t.Errorf("%d repeats after a clean restart", repeats)
		}
	}
	if _, printed := node.Ask("audit"); !strings.Contains(printed, "acknowledged, not verified") {
		t.Errorf("audit printed:\n%s", printed)
	}
}

func TestKafkaSinkRejectsGoToTheQuarantineTopic_Long(t *testing.T) {
	t.Parallel()
	brokers, source := suite.Kafka.Brokers(), suite.Topic(t, 1, nil)
	strict := suite.Topic(t, 1, map[string]string{"cleanup.policy": "compact", "max.message.bytes": "5000", "message.timestamp.before.max.ms": "86400000"})
	stream := suite.Stream(source, "file://"+harness.Dir(t))
	stream.Sinks = []harness.Sink{toKafka("strict", brokers, strict.Name, nil)}
	stream.Quarantine = map[string]any{"kafka": map[string]any{"brokers": brokers, "topic": "{topic}.rejected"}}
	records := harness.Plain(0, 100, 100)
	records[10].Key, records[50].Timestamp, records[90].Value = nil, 1, make([]byte, 10_000)
	rand.Read(records[90].Value)
	suite.Producer(t, source).Send(records...)
	node := suite.Node(t, "a", stream).Start()
	awaitCopied(node, len(records))

	reasons := map[string]string{"10": "INVALID_RECORD", "50": "INVALID_TIMESTAMP", "90": "MESSAGE_TOO_LARGE"}
	var accepted, got []string
	rejected := map[string]string{}
	for i, r := range records {
		if offset := fmt.Sprint(i); reasons[offset] == "" {
			accepted = append(accepted, string(r.Value))
		} else {
			rejected[offset] = string(r.Value)
		}
	}
	for _, r := range consume(t, strict.Name, len(accepted)) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, accepted) {
		t.Errorf("the topic has %.8q, want %.8q", got, accepted)
	}
	for _, r := range consume(t, source.Name+".rejected", len(rejected)) {
		h := map[string]string{}
		for _, header := range r.Headers {
			h[strings.TrimPrefix(header.Key, "_twg_reject_")] = string(header.Value)
		}
		if offset := h["offset"]; string(r.Value) != rejected[offset] || !strings.HasPrefix(h["detail"], reasons[offset]) || h["sink"] != "strict" || h["topic"] != source.Name {
			t.Errorf("quarantined: %.20q with %q", r.Value, h)
		}
	}

	// Neither topic can be erased, so forget must name both and must not report success.
	code, printed := node.Ask("forget", "--key", "50", "--yes")
	if code != 3 || !strings.Contains(printed, "strict") || !strings.Contains(printed, "quarantine.kafka") {
		t.Errorf("forget exits with code %d, want 3 and both topics:\n%s", code, printed)
	}
}

// The configuration cannot show this loop, because the sink uses another listener of the broker.
func TestKafkaSinkRefusesItsOwnSource_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	source := suite.Topic(t, 1, nil)
	stream := suite.Stream(source, "file://"+harness.Dir(t))
	login := map[string]any{"mechanism": "SCRAM-SHA-512", "username": servers.KafkaUser, "password": servers.KafkaPassword}
	stream.Sinks = []harness.Sink{toKafka("loop", suite.Kafka.SASLBrokers(), source.Name, map[string]any{"sasl": login})}
	suite.Producer(t, source).Send(harness.Plain(0, 5, 10)...)
	awaitSinkBlocked(suite.Node(t, "a", stream).Start(), "loop", "would copy records forever")
	consume(t, source.Name, 5)
}

func awaitSinkBlocked(n *harness.Node, sink, reason string) {
	n.WaitUntil("sink "+sink+" blocked with "+reason, kafkaPatience, func(s harness.StreamStatus) bool {
		return s.Sink(sink).State == "blocked" && strings.Contains(s.Sink(sink).LastError, reason)
	})
}

// The node and the broker are killed under load.
func TestKafkaSinkKills_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	own := suite.WithKafka(t)
	source, copy := own.Topic(t, 3, nil), own.Topic(t, 3, nil)
	stream := own.Stream(source, "file://"+harness.Dir(t))
	stream.Sinks = []harness.Sink{toKafka("copy", own.Kafka.Brokers(), copy.Name, nil)}
	stream.Sinks[0].Queue = "1MiB" // so that part of the backlog comes from raw
	node, producer := own.Node(t, "a", stream), own.Producer(t, source)
	producer.Begin(1500)
	for round := range 8 {
		before := producer.Count()
		node.Start().WaitUntil("progress", kafkaPatience, func(s harness.StreamStatus) bool {
			covered := s.Sink("copy").Covered
			return covered != nil && *covered > before*int64(round%2)
		})
		time.Sleep(mathrand.N(time.Second))
		if round == 4 {
			harness.Must(t, own.Kafka.Kill())
			harness.Must(t, own.Kafka.Start(t.Context()))
		}
		node.Kill()
	}
	produced := producer.End()
	awaitCopied(node.Start(), len(produced))
	t.Logf("%d records, %d repeats", len(produced), sameTopics(t, own, source, copy.Name, produced))
}

func TestSoleKafkaOnTwoNodes_Long(t *testing.T) {
	t.Parallel()
	copy := suite.Topic(t, 3, nil)
	killSoleSink(t, soleSink{sink: toKafka("copy", suite.Kafka.Brokers(), copy.Name, nil), atLeastOnce: true, ids: func() (ids []string) {
		harness.Must(t, servers.PythonJSON(t.Context(), kafkaCopyScript, nil, &ids, strings.Join(suite.Kafka.Brokers(), ","), copy.Name))
		return ids
	}}, 2, 6)
}

// The leader stores batches but cannot acknowledge them, because a dead follower still counts as in sync.
func TestKafkaSinkWithoutAcknowledgement_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	options := servers.KafkaOptions{Heap: "256m", Properties: map[string]string{"group.min.session.timeout.ms": "1000",
		"broker.session.timeout.ms": "3600000", "replica.lag.time.max.ms": "3600000"}}
	own := suite.WithKafkaOptions(t, options)
	source, copy := own.Topic(t, 1, nil), own.Topic(t, 1, nil)
	stream := own.Stream(source, "")
	stream.State, stream.Source.Kafka.Session = map[string]any{"to": "file://" + harness.Dir(t)}, "30s"
	stream.Sinks = []harness.Sink{toKafka("copy", own.Kafka.Brokers(), copy.Name, nil)}
	node, producer := own.Node(t, "a", stream).Start(), own.Producer(t, source)
	committed := func(n int64) {
		harness.Await(t, fmt.Sprint("offset ", n), kafkaPatience, func() (string, bool) { return "", own.Committed(t, source)[0] == n })
	}
	producer.Send(harness.Plain(0, 100, 50)...)
	committed(100)

	follower, err := own.Kafka.AddBroker(t.Context(), "2", options)
	harness.Must(t, err)
	defer follower.Close()
	assignReplicas(t, own.Kafka.Brokers(), copy.Name, 1, 2)
	harness.Must(t, follower.Kill())
	producer.Send(harness.Plain(0, 100, 50)...)
	node.WaitUntil("a failed commit", kafkaPatience, func(s harness.StreamStatus) bool { return s.Sink("copy").LastError != "" })
	node.Kill()
	if at := own.Committed(t, source)[0]; at != 100 {
		t.Errorf("offset %d is committed, but only 100 records were acknowledged", at)
	}

	assignReplicas(t, own.Kafka.Brokers(), copy.Name, 1)
	node.Start()
	committed(200)
	if repeats := sameTopics(t, own, source, copy.Name, producer.Acked()); repeats == 0 {
		t.Error("no record was repeated, so the broker had not received the unacknowledged ones")
	}
}
