//go:build e2e

package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// onceToKafka returns an exactly-once sink with a coverage topic of its own.
func onceToKafka(s *harness.Suite, topic string) harness.Sink {
	return toKafka("copy", s.Kafka.Brokers(), topic, map[string]any{"delivery": "exactly_once", "coverage_topic": topic + ".coverage"})
}

func copiedOnce(t *testing.T, s *harness.Suite, source harness.Topic, copy string, produced []harness.Record) {
	t.Helper()
	if repeats := sameTopics(t, s, source, copy, produced); repeats > 0 {
		t.Errorf("%d of %d records were repeated", repeats, len(produced))
	}
}

// A stream that delivered at least once continues with transactions. The source is compacted and allows large records.
func TestKafkaSinkMovesToVersion2_Long(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"cleanup.policy": "compact", "retention.ms": "-1", "max.message.bytes": "3000000"}
	source, before, dir := suite.Topic(t, 3, settings), suite.Topic(t, 3, settings).Name, harness.Dir(t)
	created, small := source.Name+".created", suite.Topic(t, 3, map[string]string{"max.message.bytes": "100000"}).Name
	twgd := func(want, version int, topics []string, args ...string) string {
		t.Helper()
		config := fmt.Sprintf("version: %d\nnode: {data_dir: %q, http: '127.0.0.1:0'}\nstreams:\n- name: s\n  source: {kafka: {brokers: [%q], topics: [%s], group: g-%[4]s}}\n"+
			"  raw: {to: 'file://%[2]s/raw', flush: {age: 100ms}}\n  sinks:\n", version, dir, suite.Kafka.Brokers()[0], source.Name)
		for i, topic := range topics {
			config += fmt.Sprintf("  - {name: k%d, kafka: {brokers: [%q], topic: %s}}\n", i, suite.Kafka.Brokers()[0], topic)
		}
		file := filepath.Join(dir, "twgd.yaml")
		harness.Must(t, os.WriteFile(file, []byte(config), 0o600))
		cmd := suite.Node(t, "a").Command(append(args, "-c", file)...)
		printed, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want {
			t.Fatalf("%q: %v, want exit code %d:\n%s", args, err, want, printed)
		}
		return string(printed)
	}
	send := func(from, to int, more ...harness.Record) []harness.Record {
		for n := from; n < to; n++ {
			more = append(more, harness.Record{Partition: int32(n % 3), Key: fmt.Append(nil, n), Value: fmt.Append(nil, "v", n), Timestamp: int64(n + 1)})
		}
		return suite.Producer(t, source).Send(more...)
	}
	produced := send(0, 100)
	twgd(0, 1, []string{before}, "run", "--once")
	produced = append(produced, send(100, 200)...)
	large := harness.Record{Partition: 1, Key: []byte("large"), Value: make([]byte, 1_500_000), Timestamp: 1000}
	rand.Read(large.Value)
	produced = append(produced, send(200, 210, large)...)

	all := []string{before, created, small}
	printed := twgd(0, 2, all, "run", "--once")
	if want := "sink k2: 210 rows written, 1 record rejected"; !strings.Contains(printed, want) {
		t.Errorf("run printed no %q:\n%s", want, printed)
	}
	copiedOnce(t, suite, source, before, produced)
	copiedOnce(t, suite, source, created, produced)
	if printed := twgd(0, 2, all, "audit"); !strings.Contains(printed, "the coverage that it has committed") {
		t.Errorf("audit printed:\n%s", printed)
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...))
	harness.Must(t, err)
	defer client.Close()
	described, err := kadm.NewClient(client).DescribeTopicConfigs(t.Context(), created)
	harness.Must(t, err)
	for _, c := range described[0].Configs {
		if settings[c.Key] == c.MaybeValue() {
			delete(settings, c.Key)
		}
	}
	if len(settings) > 0 {
		t.Errorf("the created topic lacks %v", settings)
	}
}

// Two nodes are killed and suspended under load, and the broker is killed.
func TestKafkaSinkExactlyOnce_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	own := suite.WithKafka(t)
	source, copy := own.Topic(t, 4, nil), own.Topic(t, 4, nil)
	stream := own.Stream(source, own.Bucket(t, "raw"))
	stream.Raw.Flush.Age, stream.Raw.Fold = "200ms", "3s" // an erasure waits for several folds
	stream.Sinks = []harness.Sink{onceToKafka(own, copy.Name)}
	nodes, producer := []*harness.Node{own.Node(t, "a", stream).Start(), own.Node(t, "b", stream).Start()}, own.Producer(t, source)
	client, err := kgo.NewClient(kgo.SeedBrokers(own.Kafka.Brokers()...))
	harness.Must(t, err)
	defer client.Close()
	// advance waits until every partition of the copy has further committed records.
	advance := func(what string) {
		var first kadm.ListedOffsets
		harness.Await(t, "commits in all partitions "+what, kafkaPatience, func() (string, bool) {
			ends, err := kadm.NewClient(client).ListCommittedOffsets(t.Context(), copy.Name)
			if err != nil || ends.Error() != nil || len(ends[copy.Name]) != 4 {
				return fmt.Sprint(ends, err), false
			}
			if first == nil {
				first = ends
			}
			all := true
			ends.Each(func(end kadm.ListedOffset) { all = all && end.Offset > first[copy.Name][end.Partition].Offset+100 })
			return fmt.Sprint(ends), all
		})
	}
	producer.Send(harness.Record{Key: []byte("ann")})
	producer.Begin(500)
	advance("at the start")
	for round := range 6 {
		n := nodes[round%2]
		switch round {
		case 1, 4:
			n.Pause()
			advance("beside a suspended node")
			n.Continue()
		case 3:
			harness.Must(t, own.Kafka.Kill())
			harness.Must(t, own.Kafka.Start(t.Context()))
		default:
			n.Kill()
			n.Start()
		}
		advance(fmt.Sprint("after fault ", round))
	}
	produced := producer.End()
	nodes[1].Kill()
	awaitCopied(nodes[0], len(produced))
	copiedOnce(t, own, source, copy.Name, produced)
	t.Logf("%d records", len(produced))

	for _, c := range []struct {
		args string
		ok   bool
		says string
	}{
		{"audit", true, "acknowledged, not verified"},
		{"audit --rows", false, "cannot be read back"},
		{"recover --stream s --sink copy --from 0 --to 10", true, "sent 0 previously rejected records"},
		{"sink rebuild s/copy", false, "cannot be rebuilt"},
		{"forget --key ann --yes", false, "copy"},
	} {
		if code, printed := nodes[0].Ask(strings.Fields(c.args)...); (code == 0) != c.ok || !strings.Contains(printed, c.says) {
			t.Errorf("%s exited with code %d, and should print %q:\n%s", c.args, code, c.says, printed)
		}
	}
}

func TestSoleKafkaExactlyOnce_Long(t *testing.T) {
	t.Parallel()
	copy := suite.Topic(t, 3, nil)
	var ids []string
	// atLeastOnce only selects the audit that this sink allows; the count below shows any repeat.
	acked := killSoleSink(t, soleSink{sink: onceToKafka(suite, copy.Name), atLeastOnce: true, ids: func() []string {
		harness.Must(t, servers.PythonJSON(t.Context(), kafkaCopyScript, nil, &ids, strings.Join(suite.Kafka.Brokers(), ","), copy.Name))
		return append([]string(nil), ids...)
	}}, 2, 4)
	if len(ids) != len(acked) {
		t.Errorf("the topic has %d records, want %d", len(ids), len(acked))
	}
}
