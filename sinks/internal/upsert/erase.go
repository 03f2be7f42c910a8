package upsert

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Erasure finds the values that the rows of later records have copied from erased records. An erasure must replace
// the files that have them, like those with the rows of these records.
type Erasure struct {
	filter sinks.Filter
	rows   map[log]sinks.Sought
	keys   map[key]bool // of the filter, as versions have them
}

// NewErasure returns the Erasure of the selected records. Only those below Sought.Below need the filter.
func NewErasure(f sinks.Filter, rows map[record.Partition]sinks.Sought) *Erasure {
	e := &Erasure{filter: f, rows: map[log]sinks.Sought{}, keys: map[key]bool{}}
	for p, sought := range rows {
		e.rows[logFor(p)] = sought
	}
	for k := range f.Keys {
		e.keys[recordKeyOf(new(keyed.Version{}.With(&record.Record{Key: []byte(k)})))] = true
	}
	return e
}

// erases reports whether a value is from an erased record. framed says that the key of its row matches the filter
// after a schema id, which a version cannot show.
func (e *Erasure) erases(o origin, framed bool) bool {
	sought, ok := e.rows[logOf(&o.version)]
	if !ok || !o.known() || o.fate == erased {
		return false
	}
	offset, timestamp := offsetOf(&o.version), o.version.Timestamp()
	return sought.Offsets.Overlaps(offset) || offset.From < sought.Below && e.filter.First <= timestamp && timestamp <= e.filter.Last &&
		(len(e.keys) == 0 || framed || e.keys[recordKeyOf(&o.version)])
}

// each visits the rows of a file that have values of erased records, with a lineage that marks those as erased.
func (e *Erasure) each(ctx context.Context, v tablesink.Finder, in tablesink.File, visit func(position int64, cleared lineage)) error {
	f, err := v.Open(ctx, in)
	if err != nil {
		return err
	}
	var framed []int64
	if len(e.filter.Framed) > 0 {
		byKey := sinks.NewFilter()
		byKey.Keys, byKey.Framed = e.filter.Keys, e.filter.Framed
		all := []datafile.Run{{Span: record.Span{To: f.NumRows()}}}
		if framed, err = v.Filter(ctx, in, all, tablesink.Passes(byKey, map[string]bool{}, func(parquetfile.RowAt) {})); err != nil {
			return err
		}
	}
	return readLineages(f, v.Columns, allGroups, func(position int64, text []byte) error {
		l, err := parseLineage(text)
		_, matches := slices.BinarySearch(framed, position)
		found := false
		for field, o := range l {
			if e.erases(o, matches) {
				o.fate = erased
				l[field], found = o, true
			}
		}
		if found {
			visit(position, l)
		}
		return err
	})
}

// Select returns the positions of a file's rows that have copied values.
func (e *Erasure) Select(ctx context.Context, v tablesink.Finder, in tablesink.File) (found []int64, err error) {
	err = e.each(ctx, v, in, func(position int64, _ lineage) { found = append(found, position) })
	return found, err
}

// Also returns a Selector for the rows of another and those of Select.
func (e *Erasure) Also(rows tablesink.Selector) tablesink.Selector {
	return func(ctx context.Context, v tablesink.Finder, in tablesink.File, current bool) ([]int64, error) {
		own, err := rows(ctx, v, in, current)
		if err != nil {
			return nil, err
		}
		copies, err := e.Select(ctx, v, in)
		return slices.Compact(slices.Sorted(slices.Values(append(own, copies...)))), err
	}
}

// Plan returns what must accompany the removal of the rows that Also(rows) selects in some files. Plan.Deleted has
// the visible rows of erased records, so that older records do not take their place. Plan.Write yields the other
// visible ones without the erased values.
func (e *Erasure) Plan(ctx context.Context, r datafile.Rewriter, s Files, rows tablesink.Selector) (*Plan, error) {
	p, removed := &Plan{writer: writer{rewriter: r, table: s}}, Positions{}
	for i, f := range s.Files {
		hidden, err := f.hidden(ctx)
		if err != nil {
			return nil, err
		}
		own, err := rows(ctx, s.Finder, f.File, true)
		if err != nil {
			return nil, err
		}
		slices.Sort(own)
		for _, position := range own {
			if !hidden.Contains(uint32(position)) {
				removed.Add(f.Location, uint32(position))
			}
		}
		err = e.each(ctx, s.Finder, f.File, func(position int64, cleared lineage) {
			if _, gone := slices.BinarySearch(own, position); !gone && !hidden.Contains(uint32(position)) {
				p.patches = append(p.patches, clearing(place{int32(i), uint32(position)}, cleared))
			}
		})
		if err != nil {
			return nil, err
		}
	}
	gone, err := s.at(ctx, removed)
	for _, row := range gone {
		if row.key != (key{}) {
			p.Deleted = append(p.Deleted, Deletion{Key: row.key.hash(), Version: row.version})
		}
	}
	return p, err
}

// clearing returns a copy of a row without the values that a lineage marks as erased.
func clearing(row place, l lineage) patch {
	p := patch{base: row}
	for _, field := range slices.Sorted(maps.Keys(l)) {
		if p.values = append(p.values, copied{field, l[field], row}); l[field].fate == erased {
			p.values[len(p.values)-1].from = nowhere
		}
	}
	return p
}
