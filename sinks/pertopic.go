package sinks

import "context"

// PerTopic is implemented by sinks that have a separate table for each topic.
type PerTopic interface {
	// ForTopic returns the open sink of one topic's table, which the caller must not close. It creates
	// nothing. If the error wraps ErrNotCreated, the sink is returned too, but only for Selective.Plan.
	ForTopic(ctx context.Context, topic string) (Sink, error)
}

// ForTopic returns the part of s that stores a topic, which is s itself unless it is PerTopic.
func ForTopic(ctx context.Context, s Sink, topic string) (Sink, error) {
	if tables, ok := s.(PerTopic); ok {
		return tables.ForTopic(ctx, topic)
	}
	return s, nil
}

// TopicError is returned by Commit if only one topic is blocked. The lane leaves that topic in raw,
// retries it at intervals, and continues with the others.
type TopicError struct {
	Partition Partition // any partition of the topic
	Err       *Error    // of kind Blocked
}

func (e *TopicError) Error() string { return "topic " + e.Partition.Topic + ": " + e.Err.Error() }

func (e *TopicError) Unwrap() error { return e.Err }
