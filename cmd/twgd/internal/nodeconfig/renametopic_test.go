package nodeconfig

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/topicname"
	kafkasink "github.com/stream-arrow/twgd/sinks/kafka"
	"github.com/stream-arrow/twgd/sources/kafka"
)

func TestLoopsAreJudgedByTheRenamedTopic(t *testing.T) {
	brokers := []config.Address{"k:9092"}
	to := &kafkasink.Config{Brokers: brokers, Topic: "{topic}", RenameTopic: &topicname.Rules{{Match: `^shop\.`}}}
	for topic, want := range map[string]bool{"shop.orders": false, "orders": true} {
		if got := feedsBack(&kafka.Config{Brokers: brokers, Topics: []string{topic}}, to); got != want {
			t.Errorf("%s: got %v", topic, got)
		}
	}
}
