//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	apache "github.com/apache/pulsar-client-go/pulsar"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// routed is a message as a consumer sees it.
type routed struct {
	Topic, Key string
	ID         int // -1 for a tombstone
}

// byCountry derives a key and a topic. A tombstone has only its key.
func byCountry(s *harness.Stream) {
	s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "country": "text"}}}
	s.Tables = []harness.Table{{Name: "routed", SQL: `select id, 'é' || left(md5(__kafka_key), 4) as pseudonym,
		case when __kafka_tombstone then 'de' else lower(country) end as place from ` + `"` + s.Name + `"`}}
	s.Sinks[0].From = "routed"
}

// countryRecords calls send for each record, and returns the messages that they must become. Two are rejected.
func countryRecords(prefix string, send func(key string, value []byte)) (want []routed) {
	pseudonyms := map[string]string{"a": "é0cc1", "b": "é92eb", "c": "é4a8a", "d": "é8277", "e": "ée167"}
	for id := range 40 {
		key, country := slices.Sorted(maps.Keys(pseudonyms))[id%5], []string{"DE", "FR"}[id%2]
		send(key, fmt.Appendf(nil, `{"id":%d,"country":%q}`, id, country))
		want = append(want, routed{prefix + strings.ToLower(country), pseudonyms[key], id})
	}
	send("a", []byte(`{"id":40}`))
	send("a", []byte(`{"id":41,"country":"../x"}`))
	send("b", nil)
	return append(want, routed{prefix + "de", pseudonyms["b"], -1})
}

// sameRoutes compares the messages of each topic and key in order.
func sameRoutes(t *testing.T, got, want []routed) {
	t.Helper()
	for _, all := range [][]routed{got, want} {
		slices.SortStableFunc(all, func(a, b routed) int { return strings.Compare(a.Topic+a.Key, b.Topic+b.Key) })
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// kafkaRoutes reads topics, and checks each partition against the one that librdkafka's copy of Java's partitioner chooses.
const kafkaRoutes = `
import json, sys
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
brokers, probe, *topics = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": brokers, "group.id": "routes", "enable.auto.commit": False, "enable.partition.eof": True, "isolation.level": "read_committed"})
producer, out, left = Producer({"bootstrap.servers": brokers, "partitioner": "murmur2"}), [], 3 * len(topics)
consumer.assign([TopicPartition(t, n, OFFSET_BEGINNING) for t in topics for n in range(3)])
chosen = []
while left:
    m = consumer.poll(120)
    if m.error():
        left -= 1
        continue
    producer.produce(probe, key=m.key(), on_delivery=lambda _, sent, found=m.partition(): chosen.append(sent.partition() == found))
    out.append({"topic": m.topic(), "key": m.key().decode(), "id": -1 if m.value() is None else json.loads(m.value())["id"]})
producer.flush(120)
assert chosen == [True] * len(out), chosen
print(json.dumps(out))
`

func TestKafkaSinkComputesKeysAndTopics_Long(t *testing.T) {
	t.Parallel()
	brokers, source, probe := suite.Kafka.Brokers(), suite.Topic(t, 3, nil), suite.Topic(t, 3, nil)
	stream, prefix := suite.Stream(source, "file://"+harness.Dir(t)), source.Name+"."
	stream.Sinks = []harness.Sink{toKafka("out", brokers, "{topic}.{column}",
		map[string]any{"key_column": "pseudonym", "topic_column": "place", "delivery": "exactly_once", "topic_settings": "source"})}
	byCountry(&stream)
	var records []harness.Record
	want := countryRecords(prefix, func(key string, value []byte) {
		records = append(records, harness.Record{Key: []byte(key), Value: value})
	})
	producer, node := suite.Producer(t, source), suite.Node(t, "a", stream)
	producer.Send(records[:20]...)
	awaitCopied(node.Start(), 20)
	node.Kill()
	producer.Send(records[20:]...)
	awaitCopied(node.Start(), len(records))
	var got []routed
	harness.Must(t, servers.PythonJSON(t.Context(), kafkaRoutes, nil, &got, strings.Join(brokers, ","), probe.Name, prefix+"de", prefix+"fr"))
	sameRoutes(t, got, want)
}

// pulsarRoutes reads topics, and checks each partition against Java's String.hashCode.
const pulsarRoutes = `
import io, json, fastavro, pulsar, urllib.request
url, admin, namespace, *topics = sys.argv[1:]
client, out = pulsar.Client(url, operation_timeout_seconds=300, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)), []
for topic in topics:
    schema = fastavro.parse_schema(json.loads(json.load(urllib.request.urlopen(f"{admin}/admin/v2/schemas/{namespace}/{topic}/schema"))["data"]))
    partitions = client.get_topic_partitions(f"persistent://{namespace}/{topic}")
    for n, partition in enumerate(partitions):
        reader = client.create_reader(partition, pulsar.MessageId.earliest)
        while reader.has_message_available():
            m, h = reader.read_next(), 0
            for c in m.partition_key():
                h = (31 * h + ord(c)) % 2**32
            assert h % 2**31 % len(partitions) == n and not m.ordering_key(), (m.partition_key(), n, m.ordering_key())
            out.append({"topic": topic, "key": m.partition_key(), "id": fastavro.schemaless_reader(io.BytesIO(m.data()), schema)["id"] if m.data() else -1})
client.close()
print(json.dumps(out))
`

func TestPulsarSinkComputesKeysAndTopics_Long(t *testing.T) {
	b := newPulsarBed(t, usePulsar(t), 0)
	b.retain()
	b.deduplicate()
	b.create("to-de", 3)
	stream := b.stream("s", b.sink("out", "to-{column}", map[string]any{"key_column": "pseudonym", "topic_column": "place"}))
	byCountry(&stream)
	producer := b.producer("orders", apache.ProducerOptions{DisableBatching: true})
	want := countryRecords("to-", func(key string, value []byte) {
		_, err := producer.Send(t.Context(), &apache.ProducerMessage{Key: key, OrderingKey: key, Payload: value})
		harness.Must(t, err)
	})
	// Both runs start from a copy of raw without coverage, so the second sends everything again, as after a crash.
	archive := stream
	archive.Sinks = nil
	node := suite.Node(t, "a", archive).Start()
	awaitCopied(node, len(want)+2)
	node.Stop()
	for range 2 {
		raw := harness.Dir(t)
		harness.Must(t, os.CopyFS(raw, os.DirFS(strings.TrimPrefix(archive.Raw.To, "file://"))))
		stream.Raw.To = "file://" + raw
		node = suite.Node(t, "a", stream).Start()
		awaitCopied(node, len(want)+2)
		node.Stop()
	}
	var got []routed
	harness.Must(t, servers.PulsarPython(t.Context(), pulsarRoutes, nil, &got, b.server.URL, b.server.AdminURL, b.namespace, "to-de", "to-fr"))
	sameRoutes(t, got, want)
}
