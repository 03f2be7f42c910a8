package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/sinks"
)

func TestOnlyOptionalSettingsAreOmitted(t *testing.T) {
	for refused, blocks := range map[string]bool{"delete.retention.ms": false, retentionMillis: true} {
		bubble(t, 1, func(w *world) {
			w.config.Topic, w.config.Create, w.config.TopicSettings = "new", true, "source"
			w.config.ReadsFrom(Source{Brokers: w.config.Brokers, Topics: []string{"orders"}})
			must(0, w.cluster.CreateTopic("orders", 1, map[string]string{retentionMillis: "-1", "delete.retention.ms": "5", "min.compaction.lag.ms": "7"}))
			w.cluster.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
				w.cluster.KeepControl()
				topic, resp := req.(*kmsg.CreateTopicsRequest).Topics[0], req.ResponseKind().(*kmsg.CreateTopicsResponse)
				resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: kerr.PolicyViolation.Code}}
				return resp, nil, slices.ContainsFunc(topic.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool { return c.Name == refused })
			})
			s := w.sink()
			if err := s.CheckAccess(w.Context()); (err != nil) != blocks || w.cluster.TopicInfo("new") != nil {
				w.Errorf("without %s, CheckAccess returned %v, and the topic is %v", refused, err, w.cluster.TopicInfo("new"))
			}
			if err := s.Open(w.Context()); (err != nil) != blocks || blocks && sinks.KindOf(err) != sinks.Blocked {
				w.Fatalf("without %s, Open returned %v", refused, err)
			}
			if blocks {
				return
			}
			if got := must(describe(w.Context(), s.client, "new")); got[retentionMillis] != "-1" || got["min.compaction.lag.ms"] != "7" || got[refused] == "5" {
				w.Errorf("without %s, the settings are %v", refused, got)
			}
		})
	}
}
