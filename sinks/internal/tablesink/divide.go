package tablesink

import (
	"cmp"
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
)

const (
	maxExtents = 8        // of one partition in one file
	partBytes  = 64 << 20 // of files, beyond which a part gets no further one
)

// extent is offsets of one partition among which a file has rows.
type extent struct {
	record.Span
	file int
}

// cluster is files that must be in the same part, because their extents overlap.
type cluster struct {
	parent      int // the file that stands for the cluster is its own
	rows, bytes int64
}

// division has all that is needed to divide offsets along the files of a table.
type division struct {
	offsets  Spans
	extents  map[record.Partition][]extent
	clusters []cluster // for each file
}

// Divide implements sinks.Divider for one table.
func (s *Scan) Divide(ctx context.Context, offsets Spans, rows, maxRows int64) ([]Spans, error) {
	d := division{offsets: offsets, extents: map[record.Partition][]extent{}}
	err := s.locateAll(ctx, offsets, func(e File, found located) error {
		d.add(e.Size, found)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return d.parts(rows, maxRows), nil
}

func (d *division) add(size int64, found located) {
	c := cluster{parent: len(d.clusters), bytes: size}
	for p, runs := range found {
		c.rows += countRows(runs)
		for _, span := range outline(datafile.Offsets(runs).Spans()) {
			d.extents[p] = append(d.extents[p], extent{span, c.parent})
		}
	}
	d.clusters = append(d.clusters, c)
}

// outline closes all but the widest gaps between ascending spans.
func outline(spans []record.Span) (out []record.Span) {
	if len(spans) <= maxExtents {
		return spans
	}
	gaps := make([]int64, len(spans)-1)
	for i := range gaps {
		gaps[i] = spans[i+1].From - spans[i].To
	}
	slices.Sort(gaps)
	for _, s := range spans {
		if last := len(out) - 1; last >= 0 && s.From-out[last].To <= gaps[len(gaps)-maxExtents] {
			out[last].To = s.To
		} else {
			out = append(out, s)
		}
	}
	return out
}

func (d *division) root(file int) int {
	for c := d.clusters; c[file].parent != file; file = c[file].parent {
		c[file].parent = c[c[file].parent].parent
	}
	return file
}

// joinOverlaps joins the clusters of overlapping extents, and leaves extents that ascend without overlaps.
func (d *division) joinOverlaps() {
	for p, extents := range d.extents {
		slices.SortFunc(extents, func(a, b extent) int { return cmp.Compare(a.From, b.From) })
		joined := extents[:1]
		for _, e := range extents[1:] {
			last := &joined[len(joined)-1]
			if e.From >= last.To {
				joined = append(joined, e)
				continue
			}
			last.To = max(last.To, e.To)
			if a, b := d.root(last.file), d.root(e.file); a != b {
				d.clusters[a].rows += d.clusters[b].rows
				d.clusters[a].bytes += d.clusters[b].bytes
				d.clusters[b].parent = a
			}
		}
		d.extents[p] = joined
	}
}

// parts fills one part after the other with clusters, in the order of their offsets. Offsets without a row go with
// the extent before them.
func (d *division) parts(rows, maxRows int64) (out []Spans) {
	d.joinOverlaps()
	parts, sizes, partOf := []Spans{{}}, []cluster{{}}, map[int]int{}
	place := func(file int) int {
		root := d.root(file)
		if _, placed := partOf[root]; !placed {
			c := d.clusters[root]
			if last := sizes[len(sizes)-1]; last.rows > 0 && (last.rows+c.rows > rows || last.bytes >= partBytes) {
				parts, sizes = append(parts, Spans{}), append(sizes, cluster{})
			}
			n := len(parts) - 1
			partOf[root], sizes[n].rows, sizes[n].bytes = n, sizes[n].rows+c.rows, sizes[n].bytes+c.bytes
		}
		return partOf[root]
	}
	for _, p := range inOrder(d.offsets) {
		extents := d.extents[p]
		if len(extents) == 0 {
			addTo(parts[len(parts)-1], p, d.offsets[p])
		}
		for i, e := range extents {
			span := AllOffsets
			if i > 0 {
				span.From = e.From
			}
			if i+1 < len(extents) {
				span.To = extents[i+1].From
			}
			n := place(e.file)
			addTo(parts[n], p, d.offsets[p].Within(span))
		}
	}
	for n, part := range parts {
		out = append(out, cutInto(part, max(1, (sizes[n].rows+maxRows-1)/maxRows))...)
	}
	return slices.DeleteFunc(out, func(part Spans) bool { return len(part) == 0 })
}

func addTo(part Spans, p record.Partition, offsets record.SpanSet) {
	if set := part[p]; offsets.Len() > 0 {
		set.Union(offsets)
		part[p] = set
	}
}

// cutInto gives each of n parts an equal share of the offsets of each partition.
func cutInto(whole Spans, n int64) []Spans {
	parts := make([]Spans, n)
	for i := range parts {
		parts[i] = Spans{}
	}
	for p, set := range whole {
		share, done := (set.Len()-1)/n+1, int64(0)
		for _, rest := range set.Spans() {
			for !rest.Empty() {
				piece := record.Span{From: rest.From, To: rest.From + min(rest.Len(), share-done%share)}
				addTo(parts[done/share], p, record.NewSpanSet(piece))
				done, rest.From = done+piece.Len(), piece.To
			}
		}
	}
	return parts
}
