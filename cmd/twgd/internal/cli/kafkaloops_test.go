package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestKafkaLoopsAreRefused(t *testing.T) {
	for _, c := range []struct {
		reads, broker, topic string
		loop                 bool
	}{
		{"topics: [orders], group: g", "kafka", "copy", false},
		{"topics: [orders], group: g", "KAFKA", "orders", true},
		{"topics: [orders], group: g", "other", "orders", false},
		{"topics: [orders], group: g", "kafka", "{topic}", true},
		{"topics: [orders], group: g", "kafka", "eu.{topic}", false},
		{"topics: [orders, eu.orders], group: g", "kafka", "eu.{topic}", true},
		{"partitions: {orders: [0]}", "kafka", "orders", true},
		{"topics_regex: '^orders', group: g", "kafka", "orders-copy", true},
		{"topics_regex: '^orders', group: g", "kafka", "{topic}.copy", true},
		{"topics_regex: '^orders', group: g", "kafka", "copy.{topic}", false},
	} {
		to := fmt.Sprintf("kafka: {brokers: ['%s:9092'], topic: '%s'}", c.broker, c.topic)
		for path, section := range map[string]string{"sinks[0]": "sinks: [{name: copy, " + to + "}]", "quarantine": "quarantine: {" + to + "}"} {
			err := validateExample("loop.yaml", completeExample(fmt.Sprintf("source: {kafka: {brokers: ['kafka:9092'], %s}}\n%s\n", c.reads, section)))
			if (err != nil) != c.loop || c.loop && !strings.Contains(err.Error(), path+".kafka.topic") {
				t.Errorf("reading %s, %s: %v", c.reads, section, err)
			}
		}
	}
}
