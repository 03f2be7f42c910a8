package tablesink

import (
	"iter"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// ByTable yields the entries of each table, in the order of their first partitions.
func ByTable[T comparable, V any](all map[record.Partition]V, tableOf func(topic string) T) iter.Seq2[T, map[record.Partition]V] {
	return func(yield func(T, map[record.Partition]V) bool) {
		var tables []T
		entries := map[T]map[record.Partition]V{}
		for _, p := range inOrder(all) {
			t := tableOf(p.Topic)
			if entries[t] == nil {
				tables, entries[t] = append(tables, t), map[record.Partition]V{}
			}
			entries[t][p] = all[p]
		}
		for _, t := range tables {
			if !yield(t, entries[t]) {
				return
			}
		}
	}
}

// WithFailure converts the errors of reading groups. Those of their callers stay as they are.
func WithFailure(groups iter.Seq2[sinks.RowGroup, error], failure func(error) error) iter.Seq2[sinks.RowGroup, error] {
	return func(yield func(sinks.RowGroup, error) bool) {
		for group, err := range groups {
			if err != nil {
				yield(nil, failure(err))
				return
			}
			converted := func(take func(record.Partition, sinks.StoredRow) error) (refused error) {
				err := group(func(p record.Partition, row sinks.StoredRow) error { refused = take(p, row); return refused })
				if err != nil && refused == nil {
					return failure(err)
				}
				return refused
			}
			if !yield(converted, nil) {
				return
			}
		}
	}
}
