package complete

import (
	"iter"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// Compact has a value for each of some partitions, and does not change. A node keeps several for each idle table, and a map
// takes about 700 bytes even for one partition. The zero value is empty.
type Compact[V any] struct {
	entries []entry[V] // ordered by partition
}

type entry[V any] struct {
	partition record.Partition
	value     V
}

// NewCompact copies a map.
func NewCompact[V any](values map[record.Partition]V) Compact[V] {
	entries := make([]entry[V], 0, len(values))
	for p, value := range values {
		entries = append(entries, entry[V]{p, value})
	}
	slices.SortFunc(entries, func(a, b entry[V]) int { return a.partition.Compare(b.partition) })
	return Compact[V]{entries}
}

// Of returns the value of a partition, or the zero value if it has none.
func (c Compact[V]) Of(p record.Partition) (none V) {
	i, found := slices.BinarySearchFunc(c.entries, p, func(e entry[V], p record.Partition) int { return e.partition.Compare(p) })
	if !found {
		return none
	}
	return c.entries[i].value
}

// Partitions yields the partitions in order.
func (c Compact[V]) Partitions() iter.Seq[record.Partition] {
	return func(yield func(record.Partition) bool) {
		for _, e := range c.entries {
			if !yield(e.partition) {
				return
			}
		}
	}
}

// Equal reports whether a and b have the same partitions and values.
func Equal[V comparable](a, b Compact[V]) bool { return slices.Equal(a.entries, b.entries) }
