package upsert

import (
	"math/bits"
	"slices"
)

// sortSpread is slices.SortFunc for items whose ranks are spread evenly, as hashes are. A lower rank must mean an
// earlier item. It first moves each item to the bucket of its rank's highest bits, which saves most comparisons.
func sortSpread[T any](items []T, rank func(*T) uint64, compare func(a, b T) int) {
	width := min(bits.Len(uint(len(items)/8)), 16)
	bucket := func(i int) int { return int(rank(&items[i]) >> (64 - width)) }
	ends := make([]int, 1<<width)
	for i := range items {
		ends[bucket(i)]++
	}
	next, sum := make([]int, len(ends)), 0
	for b, n := range ends {
		next[b], sum = sum, sum+n
		ends[b] = sum
	}
	start := 0
	for b, end := range ends {
		for next[b] < end {
			i, to := next[b], bucket(next[b])
			items[i], items[next[to]] = items[next[to]], items[i]
			next[to]++
		}
		slices.SortFunc(items[start:end], compare)
		start = end
	}
}
