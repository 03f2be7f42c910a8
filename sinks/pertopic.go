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

// TableNamer is implemented by a PerTopic sink in which several topics can get the same table.
type TableNamer interface {
	// TableName returns a name that is equal for the topics that share a table. It does no I/O.
	TableName(topic string) string
}

// TableName returns a name that is equal for the topics that share a table of s.
func TableName(s Sink, topic string) string {
	switch s := s.(type) {
	case TableNamer:
		return s.TableName(topic)
	case PerTopic:
		return topic
	}
	return ""
}

// TopicError is returned by Commit if only one topic is blocked. The lane leaves that topic in raw,
// retries it at intervals, and continues with the others.
type TopicError struct {
	Partition Partition // any partition of the topic
	Err       *Error    // of kind Blocked
}

func (e *TopicError) Error() string { return "topic " + e.Partition.Topic + ": " + e.Err.Error() }

func (e *TopicError) Unwrap() error { return e.Err }
