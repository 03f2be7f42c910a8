package sql

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// unnest compiles the list of an unnest, and brings its elements into scope.
func (c *compiler) unnest(u syntax.Unnest) *expr {
	list := c.compile(u.List)
	if u.Alias == c.table || slices.ContainsFunc(c.unnests, func(other unnested) bool { return other.Alias == u.Alias }) {
		syntax.Fail(u.List.Pos, "the name %s is already used after from; give this unnest another with as", syntax.Quote(u.Alias))
	}
	c.unnests, c.indexed = append(c.unnests, unnested{u, c.list(list)}), true
	return list
}

var errElements = fmt.Errorf("the record has more than %d elements", MaxElements)

// unnest replaces each row by one for each element of its list.
func (p *Program) unnest(list *expr) {
	f := &p.frame
	f.place = Failure{Part: "unnest"}
	p.kept = count(p.kept, f.n)
	v := list.eval(f, p.kept)
	total := f.countElements(v)
	if f.spend(total*int64(p.vectors)*cellSize) != nil {
		return
	}
	elements, parents := source{column: v.column.Child(0)}, make([]int32, 0, total)
	elements.rows, elements.ordinals = make([]int32, 0, total), make([]int32, 0, total)
	for _, i := range f.withoutFailed(p.kept) {
		elements.rows = appendElements(elements.rows, v, i)
		for n := int32(1); len(parents) < len(elements.rows); n++ {
			parents, elements.ordinals = append(parents, i), append(elements.ordinals, n)
		}
	}
	for i, s := range f.sources {
		f.sources[i].rows, f.sources[i].ordinals = at(s.rows, parents), at(s.ordinals, parents)
	}
	f.n, f.parents, f.sources = len(parents), parents, append(f.sources, elements)
	f.origin, f.index = at(f.origin, parents), make([]int32, f.n)
	for i := 1; i < f.n; i++ {
		if f.origin[i] == f.origin[i-1] {
			f.index[i] = f.index[i-1] + 1
		}
	}
}

// countElements rejects the records whose lists have too many elements, and counts those of the others.
func (f *frame) countElements(lists *vector) (total int64) {
	sizes := make([]int64, len(f.failed))
	for i := range int32(f.n) {
		if list, ok := lists.valueAt(i); ok {
			if sizes[f.origin[i]] += int64(list.Len()); sizes[f.origin[i]] > MaxElements {
				f.fail(i, errElements)
			}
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
	if len(c.unnests) == 0 || e.ofElement || e.constant != nil || e.interval != nil || n.Kind == syntax.Name {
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
