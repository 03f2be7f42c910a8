package sql

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// joining adds the elements of a list, or the rows of a lookup, to a frame.
type joining struct {
	list    *expr  // nil for a lookup
	probe   *probe // nil for a list
	on      *expr  // may be nil
	outer   bool
	numbers bool // it assigns _twg_index
}

// join compiles a join, and brings its columns into scope.
func (c *compiler) join(n syntax.Join) *joining {
	j := &joined{Join: n}
	if n.Source.Kind == syntax.Lookup {
		return c.joinLookup(j)
	}
	out := &joining{list: c.rowsOf(j), outer: n.Outer, numbers: c.level == 0}
	c.enter(j)
	c.indexed = c.indexed || out.numbers
	if n.InItems {
		e := c.named(j)
		e.name = n.Source.Text
		c.bind(n.Source, e)
	}
	if n.On != nil {
		out.on = c.condition(n.On)
	}
	return out
}

// both is "and". a may be nil.
func (c *compiler) both(a, b *expr) *expr {
	if a == nil {
		return b
	}
	return c.connect(0, a, b)
}

// apply joins some rows of the frame, and removes the others. It returns the former row of each row, and how
// many rows it has dropped for lack of a match. Each row needs memory for a number of vectors.
func (j *joining) apply(f *frame, rows []int32, vectors int) (from []int32, dropped int) {
	if j.probe != nil {
		from = rows
		j.probe.join(f, rows)
	} else {
		from = f.unnest(j.list.eval(f, rows), rows, j.outer, vectors)
	}
	if j.numbers {
		f.number()
	}
	if j.on == nil && (j.outer || j.probe == nil) {
		return from, 0
	}
	added := f.sources[len(f.sources)-1]
	matches := satisfying(f, j.on, slices.DeleteFunc(count(nil, f.n), func(i int32) bool { return added.rows[i] < 0 }))
	kept := matches
	if j.outer {
		kept = withUnmatched(added, from, matches)
	} else {
		dropped = len(f.withoutFailed(count(nil, f.n))) - len(f.withoutFailed(slices.Clone(matches)))
	}
	f.keep(kept)
	return at(from, kept), dropped
}

// withUnmatched returns the matches and, for each former row without any, its first row. That row becomes null in
// the added source.
func withUnmatched(added source, from, matches []int32) (kept []int32) {
	for first, end := int32(0), int32(0); int(first) < len(from); first = end {
		before := len(kept)
		for ; int(end) < len(from) && from[end] == from[first]; end++ {
			if len(matches) > 0 && matches[0] == end {
				kept, matches = append(kept, end), matches[1:]
			}
		}
		if len(kept) > before {
			continue
		}
		if kept, added.rows[first] = append(kept, first), -1; added.ordinals != nil {
			added.ordinals[first] = 0
		}
	}
	return kept
}

// keep makes the frame consist of these rows, which may repeat.
func (f *frame) keep(rows []int32) {
	for i, s := range f.sources {
		f.sources[i].rows, f.sources[i].ordinals = at(s.rows, rows), at(s.ordinals, rows)
	}
	f.n, f.origin, f.index, f.parents = len(rows), at(f.origin, rows), at(f.index, rows), at(f.parents, rows)
}

var errElements = fmt.Errorf("the record has more than %d elements", MaxElements)

// unnest replaces each of the rows by one for each element of its list, and returns the former row of each. With
// outer, a list without elements counts as one with a null element.
func (f *frame) unnest(lists *vector, rows []int32, outer bool, vectors int) (parents []int32) {
	total := f.countElements(lists, rows, outer)
	if f.spend(total*int64(vectors)*cellSize) != nil {
		rows, total = nil, 0
	}
	elements := source{column: lists.column.Child(0), rows: make([]int32, 0, total), ordinals: make([]int32, 0, total)}
	parents = make([]int32, 0, total)
	for _, i := range rows {
		if f.failed[f.origin[i]] {
			continue
		}
		before := len(parents)
		elements.rows = appendElements(elements.rows, lists, i)
		for n := int32(1); len(parents) < len(elements.rows); n++ {
			parents, elements.ordinals = append(parents, i), append(elements.ordinals, n)
		}
		if outer && len(parents) == before {
			parents, elements.rows, elements.ordinals = append(parents, i), append(elements.rows, -1), append(elements.ordinals, 0)
		}
	}
	f.parents = nil
	f.keep(parents)
	f.parents, f.sources = parents, append(f.sources, elements)
	return parents
}

// number gives each row its place among those of its record.
func (f *frame) number() {
	f.index = make([]int32, f.n)
	for i := 1; i < f.n; i++ {
		if f.origin[i] == f.origin[i-1] {
			f.index[i] = f.index[i-1] + 1
		}
	}
}

// countElements rejects the records whose lists have too many elements, and counts those of the others.
func (f *frame) countElements(lists *vector, rows []int32, outer bool) (total int64) {
	sizes := make([]int64, len(f.failed))
	for _, i := range rows {
		size := fromBool(outer)
		if list, ok := lists.valueAt(i); ok {
			size = max(size, int64(list.Len()))
		}
		if sizes[f.origin[i]] += size; sizes[f.origin[i]] > MaxElements {
			f.fail(i, errElements)
		}
	}
	for record, size := range sizes {
		if !f.failed[record] {
			total += size
		}
	}
	return total
}

// hoisted evaluates e once for each list if it is the same for all elements. Otherwise doc ->> 'id'
// beside the elements of doc would take time quadratic in the size of doc.
func (c *compiler) hoisted(n *syntax.Node, e *expr) *expr {
	if c.lastList() < 0 || e.ofElement || e.constant != nil || n.Kind == syntax.Name {
		return e
	}
	out, hoisted := new(vector), *e
	spreadValues := byCell(e.typ, spreadCells[int64], spreadCells[float64], spreadCells[numeric.Value], spreadCells[string])
	var firsts []int32
	c.vectors++
	hoisted.eval = func(f *frame, rows []int32) *vector {
		firsts = firsts[:0]
		for n, i := range rows {
			if n == 0 || f.parents[i] != f.parents[rows[n-1]] {
				firsts = append(firsts, i)
			}
		}
		if v := e.eval(f, firsts); e.reference {
			out.column, out.rows = v.column, resize(out.rows, f.n)
			spread(f, out.rows, v.rows, rows)
		} else {
			spreadValues(f, out, v, rows)
		}
		return out
	}
	return &hoisted
}

func spreadCells[T cell](f *frame, to, from *vector, rows []int32) {
	spread(f, fill[T](to, f.n), *cells[T](from), rows)
	spread(f, to.null, from.null, rows)
}

// spread gives each row the value of the first row with the same parent.
func spread[T any](f *frame, to, from []T, rows []int32) {
	first := int32(-1)
	for _, i := range rows {
		if first < 0 || f.parents[i] != f.parents[first] {
			first = i
		}
		to[i] = from[first]
	}
}
