package kafka

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// restarting is a stream whose stored objects outlive its runs.
type restarting struct {
	*world
	stored sourcetest.Services
	first  map[record.Partition]int64
}

// run reads until the source is idle.
func (s *restarting) run(change ...func(*Options)) *sourcetest.Reader {
	durable := func(o *Options) {
		o.Store = &s.stored
		o.FirstStart = func(_ context.Context, _ string, now map[record.Partition]int64) (map[record.Partition]int64, error) {
			if s.first == nil {
				s.first = now
			}
			return s.first, nil
		}
	}
	r := s.open(append([]func(*Options){durable}, change...)...)
	r.For(20 * time.Second)
	r.Close()
	return r
}

// expire writes 10 records, and deletes the first 6.
func (s *restarting) expire(topic string, partition int32) {
	s.produce(topic, partition, 0, 10)
	s.check(s.cluster.DeleteRecords(topic, partition, 6))
}

func (s *restarting) addPartition() {
	s.partitions("orders", 2)
	s.expire("orders", 1)
}

func (s *restarting) addTopic() {
	s.check(s.cluster.CreateTopic("orders.eu", 1, nil))
	s.expire("orders.eu", 0)
}

func matching(pattern string) func(*Options) {
	return func(o *Options) { o.Topics, o.TopicsRegex = nil, pattern }
}

func listing(topics ...string) func(*Options) { return func(o *Options) { o.Topics = topics } }

func TestRecordsDeletedBeforeTheFirstReadAreAGapOnlyIfTheStreamWasSubscribed(t *testing.T) {
	f := func(name string, history func(*restarting) *sourcetest.Reader, records int, gaps ...string) {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				r := history(&restarting{world: w})
				if !slices.Equal(r.Gaps, gaps) || r.Total() != records || len(r.Held) > 0 {
					t.Errorf("gaps %q, %d records, held %v; want gaps %q and %d records", r.Gaps, r.Total(), r.Held, gaps, records)
				}
			}, kfake.SeedTopics(1, "orders"))
		})
	}
	f("an added partition", func(s *restarting) *sourcetest.Reader {
		s.run()
		s.addPartition()
		return s.run()
	}, 4, "orders/1 [0, 6) retention")
	f("an added partition, and another topic in the configuration", func(s *restarting) *sourcetest.Reader {
		s.run()
		s.addPartition()
		s.addTopic()
		return s.run(listing("orders", "orders.eu"))
	}, 8, "orders/1 [0, 6) retention")
	f("a new topic that matches", func(s *restarting) *sourcetest.Reader {
		s.run(matching("^orders"))
		s.addTopic()
		return s.run(matching("^orders"))
	}, 4, "orders.eu/0 [0, 6) retention")
	f("a named topic that was missing", func(s *restarting) *sourcetest.Reader {
		s.run(listing("orders", "orders.eu"))
		s.addTopic()
		return s.run(listing("orders.eu", "orders"))
	}, 4, "orders.eu/0 [0, 6) retention")
	f("a recreated topic", func(s *restarting) *sourcetest.Reader {
		s.run()
		s.check(s.cluster.DeleteTopic("orders"))
		s.check(s.cluster.CreateTopic("orders", 1, nil))
		s.expire("orders", 0)
		return s.run()
	}, 4, "orders/0 [0, 6) retention")
	f("a first start", func(s *restarting) *sourcetest.Reader {
		s.expire("orders", 0)
		return s.run()
	}, 4)
	f("start: latest", func(s *restarting) *sourcetest.Reader {
		s.expire("orders", 0)
		return s.run(func(o *Options) { o.Start = StartLatest })
	}, 0)
	f("a pattern that is widened", func(s *restarting) *sourcetest.Reader {
		s.run(matching("^orders$"))
		s.addTopic()
		return s.run(matching("^orders"))
	}, 4)
	f("a pattern that is restored", func(s *restarting) *sourcetest.Reader {
		s.run(matching("^orders"))
		s.run(matching("^orders$"))
		s.addTopic()
		return s.run(matching("^orders"))
	}, 4)
	f("a stream of an older release", func(s *restarting) *sourcetest.Reader {
		s.run(func(o *Options) { o.Store = nil })
		s.addTopic()
		return s.run(listing("orders", "orders.eu"))
	}, 4)
	f("a corrupt subscription", func(s *restarting) *sourcetest.Reader {
		s.run()
		s.check(s.stored.Create(s.ctx, subscriptionFolder+"00000000000000000002", []byte("{")))
		s.addPartition()
		return s.run()
	}, 4)
}

func TestAddedPartitionWithDeletedRecordsIsHeldIfOnGapIsStop(t *testing.T) {
	bubble(t, func(w *world) {
		s := &restarting{world: w}
		s.run()
		s.addPartition()
		r := s.run(func(o *Options) { o.OnGap = GapStop })
		if reason := r.Held[w.identity("orders", 1)]; !strings.HasPrefix(reason, "retention deleted offsets [0, 6)") || r.Total() > 0 {
			t.Errorf("held %v, and read %v", r.Held, r.Values)
		}
	}, kfake.SeedTopics(1, "orders"))
}

func TestTopicsThatTheBrokersDescribedOnlyInPartCountAsOld(t *testing.T) {
	o := Options{Config: Config{Topics: []string{"denied", "without-id"}}}
	s := o.newSubscription("c", map[string]topic{
		"denied":     {err: kerr.TopicAuthorizationFailed},
		"without-id": {partitions: map[int32]leader{0: {}}},
	}, nil)
	for p, want := range map[record.Partition]bool{
		{Cluster: "c", Topic: "denied", TopicID: topicID{1}, Number: 5}:         false,
		{Cluster: "c", Topic: "without-id", TopicID: topicID{1}}:                false,
		{Cluster: "c", Topic: "without-id", TopicID: topicID{1}, Number: 1}:     true,
		{Cluster: "other", Topic: "without-id", TopicID: topicID{1}, Number: 1}: false,
	} {
		if got := s.precedes(p); got != want {
			t.Errorf("%+v is younger than the subscription: %v, want %v", p, got, want)
		}
	}
}
