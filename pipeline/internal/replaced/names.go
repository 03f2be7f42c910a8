package replaced

import (
	"slices"
	"strings"
)

// Names returns the result of ListsFor for the table of a topic, since the tables of one replica can have different keys.
// It is nil for a sink that is no replica.
type Names func(topic string) []string

// In returns the names for a topic. n may be nil.
func (n Names) In(topic string) []string {
	if n == nil {
		return nil
	}
	return n(topic)
}

// topicSeparator follows the topic in a name that applies to only that topic.
const topicSeparator = "\x00"

// Flatten returns the names for some topics as one list, which is how the exported options of audits and erasures take them.
// Unless all topics have the same names, each name also says to which topic it applies. n may be nil.
func (n Names) Flatten(topics []string) (flat []string) {
	if len(topics) == 0 {
		return n.In("")
	}
	first := n.In(topics[0])
	if !slices.ContainsFunc(topics, func(topic string) bool { return !slices.Equal(n.In(topic), first) }) {
		return first
	}
	for _, topic := range topics {
		for _, name := range n.In(topic) {
			flat = append(flat, topic+topicSeparator+name)
		}
	}
	return flat
}

// ByTopic divides a result of Names.Flatten. The names that apply to all topics are under the empty one.
func ByTopic(flat []string) map[string][]string {
	names := map[string][]string{}
	for _, name := range flat {
		topic := ""
		if at := strings.LastIndex(name, topicSeparator); at >= 0 {
			topic = name[:at]
			name = name[at+len(topicSeparator):]
		}
		names[topic] = append(names[topic], name)
	}
	return names
}

// forTopic returns those names in a result of Names.Flatten that apply to a topic.
func forTopic(flat []string, topic string) (names []string) {
	prefix := topic + topicSeparator
	for _, name := range flat {
		name = strings.TrimPrefix(name, prefix)
		if !strings.Contains(name, topicSeparator) {
			names = append(names, name)
		}
	}
	return names
}
