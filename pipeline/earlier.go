package pipeline

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
	"github.com/stream-arrow/twgd/sinks"
)

// admits returns the lane.Options.Admit of a sink, which refuses rows of an earlier raw store.
func (c *Config) admits(raw objstore.Bucket, name string, sink sinks.Sink) func(context.Context, record.Partition) error {
	if check := earlier.For(raw, c.Name, c.Source.Options, name, sink); check != nil {
		return check.Admit
	}
	return nil
}

// probeEarlierRows returns the error with which a node would refuse an open sink.
func (c *Config) probeEarlierRows(ctx context.Context, raw objstore.Bucket, name string, sink sinks.Sink) error {
	admit := c.admits(raw, name, sink)
	if admit == nil {
		return nil
	}
	topics, err := c.probedTopics(ctx, sink)
	for i := 0; err == nil && i < len(topics); i++ {
		err = admit(ctx, topics[i])
	}
	return err
}

// KeepEarlierRows decides whether a sink may add to the rows that it has from earlier raw stores.
func (s *RawReader) KeepEarlierRows(ctx context.Context, sink string, keep bool) error {
	decide := earlier.Withdraw
	if keep {
		decide = earlier.Keep
	}
	if err := decide(ctx, s.Bucket, s.Config.Name, sink); err != nil {
		return fmt.Errorf("storing the decision on the earlier rows of sink %s: %w", sink, err)
	}
	return nil
}
