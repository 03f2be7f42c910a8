package pipeline

import (
	"context"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// checkOverrides refuses the overrides that a sink's derived table cannot follow. path is that of the sink's options.
func (s *Config) checkOverrides(d *config.File, path string, c *SinkConfig) {
	if s.TableOf(c) == "" {
		return
	}
	options := ability.OverridesOf(c.Options)
	for i, rule := range options.Rules {
		switch {
		case rule.ApplyTo(options.Sink).FromValue != options.Sink.FromValue:
			d.Problem(fmt.Sprintf("%s.overrides[%d].key_from", path, i), config.Problem{
				Text: "a derived table finds the keys of all topics in the same part of their records; give these topics a stream of their own"})
		case rule.Key != nil && len(sinks.DeletesBy(c.Options)) > 0:
			d.Problem(fmt.Sprintf("%s.overrides[%d].key", path, i), config.Problem{
				Text: "with key_from: value, a derived table finds the keys of deletes in the same columns for all topics; " +
					"give these topics a stream of their own, or use the record's key"})
		}
	}
}

// unusedOverrides returns a warning for each override of a sink that applies to none of the stream's topics. It returns
// none if the topics are not known yet.
func (s *Config) unusedOverrides(ctx context.Context, c *SinkConfig, sink sinks.Sink) (warnings []string) {
	options := ability.OverridesOf(c.Options)
	if len(options.Rules) == 0 {
		return nil
	}
	partitions, _ := s.probedTopics(ctx, sink) // the source and raw have their own probes
	topics := record.TopicNames(partitions)
	if len(topics) == 0 {
		return nil
	}
	for _, i := range options.Unused(topics) {
		warnings = append(warnings, fmt.Sprintf("overrides[%d] applies to no topic, because its pattern matches none or an earlier one matches first; "+
			"patterns are compared with the names after rename_topic, such as %q", i, options.Rename.Apply(slices.Min(topics))))
	}
	return warnings
}
