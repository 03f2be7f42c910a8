package ability

import "github.com/stream-arrow/twgd/sinks"

// ByTable groups items by the table of s that stores their topic. The groups are in the order of their first items.
func ByTable[T any](s sinks.Sink, items []T, topicOf func(T) string) (groups [][]T) {
	index := map[string]int{}
	for _, item := range items {
		name := TableName(s, topicOf(item))
		if _, known := index[name]; !known {
			index[name] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[name]] = append(groups[index[name]], item)
	}
	return groups
}
