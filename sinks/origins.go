package sinks

import "context"

// Inventory is implemented by sinks that can tell under which topic ids their stream has written the
// destination, with any sink name and any raw store.
type Inventory interface {
	// Origins lists the topic ids that have rows in the destination of a topic. If all topics share the
	// destination, it includes those of other topics. An id may be listed more than once. A sink that does
	// not write files must be open.
	Origins(ctx context.Context, topic string) ([]Origin, error)
}

// Origin is a topic id that has rows in a destination.
type Origin struct {
	TopicID string // as from Partition.ShortTopicID
	Removal string // how an operator removes the rows, such as "drop the table sales.orders"
}
