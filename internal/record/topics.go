package record

import "slices"

// Topics returns partition 0 of each topic, in order.
func Topics(partitions []Partition) (topics []Partition) {
	for _, p := range partitions {
		p.Number, p.Generation = 0, 0
		topics = append(topics, p)
	}
	slices.SortFunc(topics, Partition.Compare)
	return slices.Compact(topics)
}

// TopicNames returns the names of the topics, in order.
func TopicNames(partitions []Partition) (names []string) {
	for _, p := range Topics(partitions) {
		names = append(names, p.Topic)
	}
	return slices.Compact(names)
}
