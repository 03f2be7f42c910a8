package kafka

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// store holds the notes of a sink, and the end of its noted coverage of the topic orders.
type store struct {
	notes
	end int64
}

func (s *store) Load(context.Context) ([]string, bool, error) { return s.notes, s.end > 0, nil }

func (w *world) store() *store {
	s := &store{}
	w.deps.Notes = s
	w.deps.Noted = func(_ context.Context, p record.Partition) (set record.SpanSet, _ error) {
		if p.Topic == "orders" {
			set = sinks.Prefix(s.end)
		}
		return set, nil
	}
	return s
}

func (w *world) opened() *sink {
	s := w.sink()
	must(0, s.Open(w.Context()))
	return s
}

func TestReplacedDestinationBlocks(t *testing.T) {
	transactional(t, func(w *world) {
		w.store()
		running := w.opened()
		w.commit(load(running, 0, values("a")...))
		blocks := func(s *sink, cause string) {
			w.Helper()
			w.blocked(w.try(load(s, 0, values("a", "b")...)), cause)
			_, err := s.Coverage(w.Context(), orders(0))
			w.blocked(err, cause)
		}
		must(0, w.cluster.DeleteTopic("copy"))
		if w.try(load(running, 0, values("a", "b")...)) == nil {
			w.Error("committed to a deleted topic")
		}
		blocks(running, "topic copy was deleted")
		blocks(w.opened(), "topic copy was deleted")
		audit := w.sink()
		audit.deps.ReadOnly = true
		w.blocked(audit.Open(w.Context()), "although the sink has written before")
		must(0, w.cluster.CreateTopic("copy", 1, nil)) // fails if the sink has created it
		w.blocked(func() error { _, err := audit.Coverage(w.Context(), orders(0)); return err }(), "topic copy was deleted")
		blocks(w.opened(), "topic copy was deleted")
		w.holds("copy", 0)

		w.config.Topic = "other"
		blocks(w.opened(), `to topic "copy", so topic other would lack`)
		w.deps.Name = "renamed"
		w.store()
		w.commit(load(w.opened(), 0, values("a", "b")...))
		w.holds("other", 0, "a", "b")
	})
}

func TestTopicCreatedAfterDeliveriesCausesALastingWarning(t *testing.T) {
	for topic, name := range map[string]string{"new": "new", "eu.{topic}": "eu.orders"} {
		bubble(t, 1, func(w *world) {
			w.config.Topic, w.config.Create = topic, true
			noted, s := w.store(), w.opened()
			w.commit(load(s, 0, values("a")...))
			noted.end = 1
			w.commit(loadFrom(s, record.Partition{Topic: "later"}, values("x")...))
			if got := s.Warnings(); got != nil {
				w.Errorf("warnings for new topics: %q", got)
			}
			must(0, w.cluster.DeleteTopic(name))
			w.commit(load(s, 0, values("b")...))
			for _, s := range []*sink{s, w.opened()} {
				if got := s.Warnings(); len(got) != 1 || !strings.HasPrefix(got[0], "topic "+name+" was created after") {
					w.Errorf("warnings after %s was deleted: %q", name, got)
				}
			}
		})
	}
}

func TestOffsetsThatTheCoverageTopicLostAreSentAgain(t *testing.T) {
	transactional(t, func(w *world) {
		noted := w.store()
		w.commit(load(w.opened(), 0, values("a")...))
		noted.end = 3 // as if the brokers had lost a second transaction
		audit := w.sink()
		audit.deps.ReadOnly = true
		w.covers(audit, 0, 1)
		s := w.opened()
		w.covers(s, 0, 1)
		w.commit(load(s, 0, values("a", "b", "c")...))
		w.holds("copy", 0, "a", "b", "c")

		w.deliver("at_least_once")
		w.commit(load(w.opened(), 0, values("d")...))
		noted.end = 4
		w.deliver("exactly_once")
		w.opened() // a run without records for the partition
		s = w.opened()
		w.covers(s, 0, 4)
		w.commit(load(s, 0, values("a", "b", "c", "d", "e")...))
		w.holds("copy", 0, "a", "b", "c", "d", "e")
	})
}

func TestOversizedRecordIsTriedWithZstd(t *testing.T) {
	large := string(bytes.Repeat(noise(100_000), 3)) // gzip cannot find repeats at this distance
	for _, c := range []struct{ chosen, unsupported bool }{{}, {chosen: true}, {unsupported: true}} {
		transactional(t, func(w *world) {
			must(0, w.cluster.CreateTopic("small", 1, map[string]string{"max.message.bytes": "150000"}))
			w.config.Topic, w.config.Compression = "small", "gzip"
			w.config.Complete(sinks.StreamInfo{}, func(key string) bool { return c.chosen && key == "compression" })
			w.answer(func(records []byte) *kerr.Error {
				if c.unsupported && records[crcAt+5]&7 == 4 {
					return kerr.UnsupportedCompressionType
				}
				return nil
			})
			w.commit(load(w.sink(), 0, values("a", large, string(noise(160_000)), "b")...))
			want, rejects := []string{"a", large, "b"}, []string{"2 MESSAGE_TOO_LARGE"}
			if c.chosen || c.unsupported {
				want, rejects = []string{"a", "b"}, []string{"1 MESSAGE_TOO_LARGE", "2 MESSAGE_TOO_LARGE"}
			}
			if w.holds("small", 0, want...); !slices.Equal(w.rejects, rejects) {
				w.Errorf("%+v: rejected %q, want %q", c, w.rejects, rejects)
			}
		})
	}
}

func TestCreatedTopicAcceptsTheTimestampsOfItsSource(t *testing.T) {
	bubble(t, 1, func(w *world) {
		w.config.Topic, w.config.Create, w.config.TopicSettings = "new", true, "source"
		w.config.ReadsFrom(Source{Brokers: w.config.Brokers, Topics: []string{"orders"}})
		must(0, w.cluster.CreateTopic("orders", 1, nil))
		w.cluster.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
			resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"}}
			for _, name := range r.(*kmsg.DescribeConfigsRequest).Resources[0].ConfigNames {
				if slices.Contains([]string{timestampDifference, timestampBefore, timestampAfter}, name) {
					resp.Resources[0].Configs = append(resp.Resources[0].Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: new("5000")})
				}
			}
			return resp, nil, true
		})
		var got []string
		w.cluster.ControlKey(int16(kmsg.CreateTopics), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			topic, resp := &r.(*kmsg.CreateTopicsRequest).Topics[0], r.ResponseKind().(*kmsg.CreateTopicsResponse)
			got = nil
			for _, c := range topic.Configs {
				if got = append(got, c.Name+"="+*c.Value); c.Name == timestampDifference { // removed in Kafka 4
					resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: kerr.InvalidConfig.Code}}
					return resp, nil, true
				}
			}
			topic.Configs = nil // the in-memory broker lacks these settings
			return nil, nil, false
		})
		w.opened()
		if slices.Sort(got); !slices.Equal(got, []string{timestampAfter + "=5000", timestampBefore + "=9223372036854775807"}) {
			w.Errorf("created with %q", got)
		}
	})
}
