package audit

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// A removal knows its offsets and the total of its rows, but not how many of those were in each span, because an offset
// may have no row or several. The attribution is therefore a maximum flow from the removals to the shortfalls. Rows that
// it leaves missing cannot be explained by any distribution of the removed rows.

// share is the part of a removal that is attributed to one shortfall.
type share struct {
	removal, shortfall int // indexes
	rows, limit        int64
}

// attribution is the state of attribute.
type attribution struct {
	unused      []int64    // the rows of each removal that no share has
	ofRemoval   [][]*share // by removal
	ofShortfall [][]*share // by shortfall

	// These are the lengths of the shortest paths from unused rows, as in Dinic's algorithm. Zero means that there is none.
	toRemoval, toShortfall []int
}

// attribute explains as many missing rows as it can, using each removed row for at most one missing row in its range.
// derived means that an offset may have several rows.
func attribute(all []shortfall, removals []removal, derived bool) {
	a := onePerOffset(all, removals, derived)
	for progress := true; progress; {
		progress = false
		a.measurePaths()
		for n := range all {
			rows := a.supply(n, all[n].missing-all[n].erased)
			all[n].erased += rows
			progress = progress || rows > 0
		}
	}
}

// onePerOffset returns a first attribution, which assumes one row for each offset, and adds it to the shortfalls. It starts
// with the latest span, which the fewest removals reach.
func onePerOffset(all []shortfall, removals []removal, derived bool) *attribution {
	a := &attribution{unused: make([]int64, len(removals)), ofRemoval: make([][]*share, len(removals)), ofShortfall: make([][]*share, len(all)),
		toRemoval: make([]int, len(removals)), toShortfall: make([]int, len(all))}
	reached := make([]record.SpanSet, len(all)) // a row that was restored may have been removed twice
	for i, r := range removals {
		if r.Rows <= 0 {
			continue
		}
		a.unused[i] = r.Rows
		for n, s := range slices.Backward(all) {
			offsets := r.Offsets.Within(s.Span).Difference(record.NewSpanSet(s.Omitted...))
			if offsets.Len() == 0 || r.omittedBy(s.Count) {
				continue
			}
			if derived && r.exact && offsets.Difference(reached[n]).Len() == 0 {
				continue
			}
			reached[n].Union(offsets)
			limit := min(offsets.Len(), reached[n].Len()-s.erased)
			part := &share{removal: i, shortfall: n, rows: min(a.unused[i], s.missing-s.erased, limit), limit: limit}
			if derived {
				part.limit = r.Rows
			}
			a.ofRemoval[i] = append(a.ofRemoval[i], part)
			a.ofShortfall[n] = append(a.ofShortfall[n], part)
			a.unused[i] -= part.rows
			all[n].erased += part.rows
		}
	}
	return a
}

// measurePaths sets toRemoval and toShortfall. A path leads from a removal to each shortfall whose share can grow, and from
// there to each removal that would get rows back.
func (a *attribution) measurePaths() {
	clear(a.toRemoval)
	clear(a.toShortfall)
	var queue []int // of removals
	for i, rows := range a.unused {
		if rows > 0 {
			a.toRemoval[i] = 1
			queue = append(queue, i)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		for _, part := range a.ofRemoval[queue[0]] {
			n := part.shortfall
			if part.rows == part.limit || a.toShortfall[n] != 0 {
				continue
			}
			a.toShortfall[n] = a.toRemoval[part.removal] + 1
			for _, other := range a.ofShortfall[n] {
				if other.rows > 0 && a.toRemoval[other.removal] == 0 {
					a.toRemoval[other.removal] = a.toShortfall[n] + 1
					queue = append(queue, other.removal)
				}
			}
		}
	}
}

// supply enlarges the shares of shortfall n by up to wanted rows in total, and returns how many it has added.
func (a *attribution) supply(n int, wanted int64) (added int64) {
	if wanted == 0 || a.toShortfall[n] == 0 {
		return 0
	}
	for _, part := range a.ofShortfall[n] {
		if a.toRemoval[part.removal] == a.toShortfall[n]-1 {
			rows := a.take(part.removal, min(wanted-added, part.limit-part.rows))
			part.rows += rows
			added += rows
		}
	}
	if added < wanted {
		a.toShortfall[n] = 0
	}
	return added
}

// take gets up to wanted rows from removal i: its unused ones, or those that other removals can replace.
func (a *attribution) take(i int, wanted int64) (taken int64) {
	taken = min(wanted, a.unused[i])
	a.unused[i] -= taken
	if taken == wanted {
		return taken
	}
	for _, part := range a.ofRemoval[i] {
		if a.toShortfall[part.shortfall] == a.toRemoval[i]-1 {
			rows := a.supply(part.shortfall, min(wanted-taken, part.rows))
			part.rows -= rows
			taken += rows
		}
	}
	if taken < wanted {
		a.toRemoval[i] = 0
	}
	return taken
}
