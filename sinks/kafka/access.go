package kafka

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Bits in the operations that a broker allows.
const (
	readBit  = 1 << kmsg.ACLOperationRead
	writeBit = 1 << kmsg.ACLOperationWrite
)

// CheckAccess implements sinks.AccessChecker. It also asks whether the brokers would create the missing topics.
func (s *sink) CheckAccess(ctx context.Context) error {
	return s.exclusive(ctx, func() error {
		s.unchecked = nil
		topics := s.knownTopics()
		if len(topics) == 0 {
			s.unchecked = append(s.unchecked, "whether the topics can be created and written, because their names depend on the records")
		}
		for _, name := range slices.Sorted(maps.Keys(topics)) {
			if err := s.checkTopicAccess(ctx, name, writeBit, func() error { return s.createCopy(ctx, name, topics[name], true) }); err != nil {
				return err
			}
		}
		if !s.config.ExactlyOnce() {
			return nil
		}
		if err := s.checkTransactions(ctx); err != nil {
			return err
		}
		return s.checkTopicAccess(ctx, s.config.CoverageTopic, readBit|writeBit, func() error { return s.requestCoverageTopic(ctx, true) })
	})
}

// NotProbed implements sinks.PartlyProbed.
func (s *sink) NotProbed() []string {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return s.unchecked
}

// knownTopics returns the destinations that the configuration names, each with a source topic if its name depends on one.
func (s *sink) knownTopics() map[string]string {
	topics := map[string]string{}
	if s.config.fixedTopic() {
		topics[s.config.Topic] = ""
	} else if s.config.source != nil && s.config.TopicColumn == "" {
		for _, source := range s.config.source.Topics {
			topics[s.config.TopicFor(source)] = source
		}
	}
	return topics
}

func (s *sink) checkTopicAccess(ctx context.Context, name string, needed int32, tryCreating func() error) error {
	topics, err := s.metadata(ctx, name)
	if err != nil {
		return err
	}
	allowed, failed := topics[0].AuthorizedOperations, kerr.ErrorForCode(topics[0].ErrorCode)
	if allowed > 0 && allowed&needed != needed || failed == kerr.TopicAuthorizationFailed {
		return s.topicError(name, kerr.TopicAuthorizationFailed)
	}
	if allowed <= 0 {
		s.unchecked = append(s.unchecked, "the privileges on topic "+name+", which the brokers do not list")
	}
	switch {
	case failed != kerr.UnknownTopicOrPartition:
		return nil
	case !s.config.Create:
		return s.create(ctx, name, "") // only explains why it is not created
	}
	if err = tryCreating(); errors.Is(err, errNoSourceYet) {
		s.unchecked = append(s.unchecked, "whether topic "+name+" can be created, because "+err.Error())
		return nil
	}
	return err
}
