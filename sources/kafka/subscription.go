package kafka

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/stream-arrow/twgd/internal/record"
)

// subscriptionFolder has one numbered object in the source's store for each change of the stream's topics.
const subscriptionFolder = "subscriptions/"

// subscription says which topics a stream reads, and which of their partitions existed before it did so. Every other
// partition was empty at some time when the stream was subscribed to it, so the stream should have all its offsets.
type subscription struct {
	Cluster string   `json:"cluster"`
	Topics  []string `json:"topics,omitempty"` // sorted
	Regex   string   `json:"topics_regex,omitempty"`
	// Existing has the topics, by name, that had partitions before the stream was subscribed to them.
	Existing map[string]existingTopic `json:"existing"`

	matches func(topic string) bool
}

// existingTopic is what a topic had when the stream subscribed to it.
type existingTopic struct {
	ID         string `json:"topic_id,omitempty"` // empty if the brokers have named none
	Partitions int32  `json:"partitions"`         // or unknownPartitions
}

// unknownPartitions stands for a topic that the brokers did not describe. All its partitions may have existed.
const unknownPartitions = -1

func idText(id topicID) string {
	if id == (topicID{}) {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// existing returns how many partitions of a topic are older than the stream's subscription to it, or unknownPartitions.
// A nil subscription knows nothing.
func (s *subscription) existing(cluster, topic string, id topicID) int32 {
	if s == nil || s.Cluster != cluster || !s.matches(topic) {
		return unknownPartitions
	}
	t := s.Existing[topic]
	recreated := t.ID != "" && id != (topicID{}) && t.ID != idText(id)
	if recreated {
		return 0
	}
	return t.Partitions
}

// precedes reports whether the stream was subscribed to a partition before that was created.
func (s *subscription) precedes(p record.Partition) bool {
	existing := s.existing(p.Cluster, p.Topic, p.TopicID)
	return existing != unknownPartitions && p.Number >= existing
}

// newSubscription returns the configured subscription, given the topics that it matches now. previous may be nil.
func (o *Options) newSubscription(cluster string, topics map[string]topic, previous *subscription) *subscription {
	s := &subscription{Cluster: cluster, Topics: slices.Sorted(slices.Values(o.names())), Regex: o.TopicsRegex,
		Existing: map[string]existingTopic{}, matches: o.wanted()}
	for name, t := range topics {
		existing := existingTopic{ID: idText(t.id), Partitions: previous.existing(cluster, name, t.id)}
		switch {
		case errors.Is(t.err, kerr.UnknownTopicOrPartition):
			continue
		case t.err != nil:
			existing = existingTopic{Partitions: unknownPartitions}
		case existing.Partitions == unknownPartitions:
			existing.Partitions = int32(len(t.partitions))
		}
		s.Existing[name] = existing
	}
	return s
}

func (s *subscription) selectsTheSameAs(other *subscription) bool {
	return other != nil && s.Cluster == other.Cluster && s.Regex == other.Regex && slices.Equal(s.Topics, other.Topics)
}

// subscribe returns the stream's subscription, and stores it if it is new. The result is nil without a store.
func (s *Source) subscribe(ctx context.Context, cluster string, topics map[string]topic) (*subscription, error) {
	if s.o.Store == nil {
		return nil, nil
	}
	for {
		previous, number, err := s.lastSubscription(ctx)
		if err != nil {
			return nil, err
		}
		next := s.o.newSubscription(cluster, topics, previous)
		if next.selectsTheSameAs(previous) {
			return previous, nil
		}
		body, _ := json.Marshal(next) // cannot fail
		err = s.o.Store.Create(ctx, fmt.Sprintf("%s%020d", subscriptionFolder, number+1), body)
		if !errors.Is(err, fs.ErrExist) { // otherwise another node was faster
			return next, err
		}
	}
}

// lastSubscription returns the latest stored subscription and its number. It returns nil if there is none, or if that
// one is corrupt, which must not stop the stream.
func (s *Source) lastSubscription(ctx context.Context) (_ *subscription, number int64, _ error) {
	names, err := s.o.Store.List(ctx, subscriptionFolder)
	if err != nil {
		return nil, 0, err
	}
	var last string
	for _, name := range names {
		n, err := strconv.ParseInt(strings.TrimPrefix(name, subscriptionFolder), 10, 62)
		if err == nil && n > number {
			last, number = name, n
		}
	}
	if last == "" {
		return nil, 0, nil
	}
	body, err := s.o.Store.Read(ctx, last)
	if err != nil {
		return nil, 0, err
	}
	stored, err := parseSubscription(body)
	if err != nil {
		s.o.Log.Warn("the stored subscription is corrupt; a partition that was added meanwhile gets no gap for records that Kafka has already deleted",
			"object", last, "error", err)
	}
	return stored, number, nil
}

func parseSubscription(body []byte) (*subscription, error) {
	var s subscription
	if err := json.Unmarshal(body, &s); err != nil {
		return nil, err
	}
	if _, err := regexp.Compile(s.Regex); err != nil {
		return nil, err
	}
	selection := Options{Config: Config{Topics: s.Topics, TopicsRegex: s.Regex}}
	s.matches = selection.wanted()
	return &s, nil
}
