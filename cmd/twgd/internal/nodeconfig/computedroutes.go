package nodeconfig

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks"
	kafkasink "github.com/stream-arrow/twgd/sinks/kafka"
	pulsarsink "github.com/stream-arrow/twgd/sinks/pulsar"
)

// RouteColumns returns the options key_column and topic_column of a sink, which may be empty.
func RouteColumns(options sinks.Config) (key, topic string) {
	switch c := options.(type) {
	case *kafkasink.Config:
		return c.KeyColumn, c.TopicColumn
	case *pulsarsink.Config:
		return c.KeyColumn, c.TopicColumn
	}
	return "", ""
}

// missingRouteColumns reports each key_column and topic_column that a type-checked table lacks.
func (c *Config) missingRouteColumns(s *pipeline.Config, checks []pipeline.TableCheck) (problems config.Problems) {
	i := slices.IndexFunc(c.Streams, func(other pipeline.Config) bool { return other.Name == s.Name })
	for j := range s.Sinks {
		k := &s.Sinks[j]
		key, topic := RouteColumns(k.Options)
		for _, option := range [][2]string{{"key_column", key}, {"topic_column", topic}} {
			lacks := func(t pipeline.TableCheck) bool {
				return t.Table == s.TableOf(k) && t.Unchecked == nil && t.Shape != nil && t.Shape.Index(option[1]) < 0
			}
			if option[1] != "" && slices.ContainsFunc(checks, lacks) {
				problems = append(problems, c.loaded.Problem(config.Inside{Path: fmt.Sprintf("streams[%d].sinks[%d].%s.%s", i, j, k.Kind, option[0]), Value: option[1], Line: 1, Column: 1,
					Text: fmt.Sprintf("table %s has no column %s; select it by name", s.TableOf(k), config.Quote(option[1]))}))
			}
		}
	}
	return problems
}

// computedAdvice ends the message about a loop.
func computedAdvice(options sinks.Config) string {
	if _, topic := RouteColumns(options); topic != "" {
		return "; for topic_column, put a prefix before {column}, or list its values in topic_values"
	}
	return ""
}
