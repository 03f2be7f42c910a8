package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sources"
)

// MoveStarts resolves start for a stream that moves to these brokers from another cluster. refusal says why it cannot.
func (c *Config) MoveStarts(ctx context.Context) (starts map[sources.Partition]int64, refusal string, err error) {
	i, err := inspect(ctx, Options{Config: *c, Deps: sources.Deps{Client: "twgd-plan"}})
	if err != nil {
		return nil, "", err
	}
	defer i.Close()
	s := i.s
	if s.o.Start == StartEarliest || s.o.Start == StartLatest {
		return nil, "set source.kafka.start to committed if the group's offsets were mirrored, or else to the time of the switch, such as 2026-01-31T12:00:00Z", nil
	}
	seen, err := s.wire.topology(ctx, s.o.names())
	if err != nil {
		return nil, "", fmt.Errorf("kafka: fetching topic metadata: %w", err)
	}
	wanted := s.o.wanted()
	maps.DeleteFunc(seen.topics, func(name string, _ topic) bool { return !wanted(name) })
	for _, name := range slices.Sorted(maps.Keys(seen.topics)) {
		if err := topicError(name, seen.topics[name].err); err != nil {
			return nil, "the new cluster is not ready: " + err.Error(), nil
		}
	}
	starts, err = s.resolve(ctx, seen.cluster, seen.topics)
	return starts, "", err
}
