//go:build e2e

package e2e

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func adminOfKafka(t *testing.T, s *harness.Suite) *kadm.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka.Brokers()...))
	harness.Must(t, err)
	t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

func TestKafkaSinkUnderATopicPolicy_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	own := suite.WithKafkaOptions(t, servers.KafkaOptions{Heap: "256m", Plugin: "AllowedSettings.java",
		Properties: map[string]string{"create.topic.policy.class.name": "AllowedSettings", "group.min.session.timeout.ms": "1000"}})
	settings := map[string]string{"cleanup.policy": "compact", "retention.ms": "-1", "max.message.bytes": "3000000"}
	source, admin := own.Topic(t, 3, settings), adminOfKafka(t, own)
	produced := own.Producer(t, source).Send(harness.Plain(2, 50, 100)...)
	node := func(topic, coverage string) *harness.Node {
		stream := own.Stream(source, "file://"+harness.Dir(t))
		stream.Sinks = []harness.Sink{toKafka("copy", own.Kafka.Brokers(), topic, map[string]any{"delivery": "exactly_once", "topic_settings": "source", "coverage_topic": coverage})}
		return own.Node(t, "a", stream)
	}
	for topic, coverage := range map[string]string{"forbidden": "coverage", "forbidden.{topic}": "coverage", "copy": "forbidden"} {
		if code, out := node(topic, coverage).Ask("validate", "--connect"); code != 1 || !strings.Contains(out, "POLICY_VIOLATION: this name is reserved") {
			t.Errorf("%s, %s: validate exits with code %d: %s", topic, coverage, code, out)
		}
	}
	n := node("copy", "coverage")
	if code, out := n.Ask("validate", "--connect"); code != 0 || !strings.Contains(out, "sink copy: ok\n") {
		t.Errorf("validate exits with code %d: %s", code, out)
	}
	if topics, err := admin.ListTopics(t.Context()); err != nil || len(topics) != 1 {
		t.Errorf("after validate, the topics are %v, %v", topics.Names(), err)
	}
	awaitCopied(n.Start(), len(produced))
	n.Says(kafkaPatience, "without settings that the brokers refuse", "min.compaction.lag.ms")
	copiedOnce(t, own, source, "copy", produced)
	described, err := admin.DescribeTopicConfigs(t.Context(), "copy")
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

// At this quota, the backlog takes longer than a transaction or a commit may.
func TestKafkaSinkUnderAProducerQuota_Long(t *testing.T) {
	t.Parallel()
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	source, once, plain, admin := suite.Topic(t, 3, nil), suite.Topic(t, 3, nil).Name, suite.Topic(t, 3, nil).Name, adminOfKafka(t, suite)
	records := harness.Plain(0, 9000, 1000)
	for i := range records {
		records[i].Partition = int32(i % 3)
		rand.Read(records[i].Value)
	}
	produced := suite.Producer(t, source).Send(records...)
	stream := suite.Stream(source, "file://"+harness.Dir(t))
	stream.Name, stream.Sinks = "limited", []harness.Sink{onceToKafka(suite, once), toKafka("plain", suite.Kafka.Brokers(), plain, nil)}
	for _, sink := range stream.Sinks {
		sink.Other["kafka"].(map[string]any)["batch"] = map[string]any{"age": "3s"}
		altered, err := admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("twgd-limited-" + sink.Name)}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100_000}},
		}})
		harness.Must(t, err)
		harness.Must(t, altered[0].Err)
	}
	n := suite.Node(t, "a", stream).Start()
	harness.Await(t, "the quota in the status", kafkaPatience, func() (string, bool) {
		_, out := n.Ask("status")
		return out, strings.Contains(out, "producer_byte_rate") && strings.Contains(out, "twgd-limited-copy")
	})
	n.WaitUntil("the copies", 2*kafkaPatience, func(s harness.StreamStatus) bool { return s.Complete(int64(len(produced))) })
	copiedOnce(t, suite, source, once, produced)
	copiedOnce(t, suite, source, plain, produced)
	stored, err := admin.ListEndOffsets(t.Context(), once)
	harness.Must(t, err)
	if n := stored[once][0].Offset + stored[once][1].Offset + stored[once][2].Offset; n > int64(len(produced))*11/10 { // allows for commit markers
		t.Errorf("the topic has %d offsets for %d records, so transactions were aborted", n, len(produced))
	}
	_, throttled, _ := strings.Cut(n.Log(), "client id twgd-limited-copy") // before that, the new coverage topic may be unknown
	for line := range strings.Lines(throttled) {
		if strings.Contains(line, "sink unavailable") || strings.Contains(line, "rows discarded") {
			t.Errorf("the node logged %s", line)
		}
	}
}
