// Package rowset relates the rows that a join makes to the rows that they come from. Rows are numbers.
package rowset

import "iter"

// Groups are the rows of a subquery. Those that belong to one outer row are consecutive, in the order of Outer.
type Groups struct {
	Rows   []int32
	Owners []int32 // the outer row of each row
	Outer  []int32 // the outer rows that need a result
	N      int     // the number of all outer rows
}

// All yields each outer row with its group, which may be empty.
func (g Groups) All() iter.Seq2[int32, []int32] {
	return func(yield func(int32, []int32) bool) {
		rest := g.Rows
		for _, owner := range g.Outer {
			n := 0
			for n < len(rest) && g.Owners[rest[n]] == owner {
				n++
			}
			if !yield(owner, rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Each replaces each group by the part of it that a function returns. It modifies g.Rows.
func (g Groups) Each(part func([]int32) []int32) Groups {
	kept := g.Rows[:0]
	for _, group := range g.All() {
		kept = append(kept, part(group)...)
	}
	g.Rows = kept
	return g
}

// Outer returns the rows that a left join keeps: the matches and, for each former row without any, its first
// row, which is also in unmatched. from has the former row of each row. Both arguments ascend.
func Outer(from, matches []int32) (kept, unmatched []int32) {
	for first, end := int32(0), int32(0); int(first) < len(from); first = end {
		before := len(kept)
		for ; int(end) < len(from) && from[end] == from[first]; end++ {
			if len(matches) > 0 && matches[0] == end {
				kept, matches = append(kept, end), matches[1:]
			}
		}
		if len(kept) == before {
			kept, unmatched = append(kept, first), append(unmatched, first)
		}
	}
	return kept, unmatched
}
