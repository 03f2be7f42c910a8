package nodeconfig

import (
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sinks"
	kafkasink "github.com/stream-arrow/twgd/sinks/kafka"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/kafka"
)

// checkKafkaLoops refuses sinks and quarantines that write to a topic which their stream reads.
func (c *Config) checkKafkaLoops(d *config.File) {
	for i, s := range c.Streams {
		from, ok := s.Source.Options.(*kafka.Config)
		if !ok {
			continue
		}
		check := func(path string, options sinks.Config) {
			to, ok := options.(*kafkasink.Config)
			if ok && to.ExactlyOnce() && feedsBack(from, &kafkasink.Config{Brokers: to.Brokers, Topic: to.CoverageTopic}) {
				d.Problem(fmt.Sprintf("streams[%d].%s.kafka.coverage_topic", i, path), config.Problem{
					Text: "the stream also reads the coverage topic " + to.CoverageTopic + ", so each commit would cause another; exclude it from the source, or choose another name"})
			}
			if ok && feedsBack(from, to) {
				d.Problem(fmt.Sprintf("streams[%d].%s.kafka.topic", i, path), config.Problem{
					Text: "the stream also reads this topic from the same brokers, so records would be copied forever; choose another topic, or exclude it from the source" + computedAdvice(to)})
			}
		}
		for j, k := range s.Sinks {
			check(fmt.Sprintf("sinks[%d]", j), k.Options)
		}
		check("quarantine", s.Quarantine.Options)
	}
}

// feedsBack compares the topics as if the sink were a second reader in the source's group.
func feedsBack(from *kafka.Config, to *kafkasink.Config) bool {
	read := &kafka.Config{Group: "any", Brokers: from.Brokers, TopicsRegex: from.TopicsRegex, Topics: topicsOf(from)}
	written := &kafka.Config{Group: "any", Brokers: to.Brokers}
	if from.TopicsRegex != "" {
		written.Topics, written.TopicsRegex = to.Reach(nil)
	} else {
		written.Topics, written.TopicsRegex = to.Reach(read.Topics)
	}
	_, shared := sources.Overlap(read, written)
	return shared
}
