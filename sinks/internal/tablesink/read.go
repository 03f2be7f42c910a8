package tablesink

import (
	"context"
	"iter"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// ReadRows yields the rows of p with these offsets. renamed pairs the names that a column has had.
func (s *Scan) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet, renamed [][2]string, yield func(sinks.StoredRow) bool) error {
	r := &datafile.OffsetReader{Rewriter: s.Rewriter, Table: s.Columns, Stored: s.Store}
	views := map[string]*rowView{}
	for _, e := range s.Files {
		views[e.Location] = &rowView{file: e, table: s.Columns, renamed: renamed}
		runs := func() ([]datafile.Run, error) { return s.Visible(ctx, e, datafile.OriginOf(p), offsets) }
		if err := r.Select(datafile.Selection{Location: e.Location, Size: e.Size, Runs: runs}); err != nil {
			return err
		}
	}
	shared, err := s.HasTwin(ctx, p, r.Offsets)
	if err != nil {
		return err
	}
	return r.Read(ctx, func(row sinks.StoredRow) bool { return yield(views[row.Layout.File].complete(row, shared)) })
}

// RowGroups implements sinks.RowScanner. It opens each file once. renamed is as in ReadRows.
func (s *Scan) RowGroups(ctx context.Context, offsets Spans, renamed [][2]string) iter.Seq2[sinks.RowGroup, error] {
	return eachGroup(ctx, s, offsets, func(e File, found located, shared map[record.Partition]bool) ([]sinks.RowGroup, error) {
		return s.groupsWith(ctx, rowView{file: e, table: s.Columns, renamed: renamed}, found, shared)
	})
}

// eachGroup yields the groups of the files that have visible rows with some offsets. It tells groupsOf these rows,
// and which partitions may share their topic name and number with another one.
func eachGroup[G any](ctx context.Context, s *Scan, offsets Spans, groupsOf func(File, located, map[record.Partition]bool) ([]G, error)) iter.Seq2[G, error] {
	return func(yield func(G, error) bool) {
		var none G
		shared := map[record.Partition]bool{}
		for p, set := range offsets {
			var err error
			if shared[p], err = s.HasTwin(ctx, p, hull(set.Spans())); err != nil {
				yield(none, err)
				return
			}
		}
		for _, e := range s.Files {
			var groups []G
			found, err := s.locateVisible(ctx, e, offsets)
			if len(found) > 0 && err == nil {
				groups, err = groupsOf(e, found, shared)
			}
			if err != nil {
				yield(none, err)
				return
			}
			for _, g := range groups {
				if !yield(g, nil) {
					return
				}
			}
		}
	}
}

func hull(spans []record.Span) (all record.Span) {
	for _, s := range spans {
		all = all.Hull(s)
	}
	return all
}

// inGroup returns the rows that are among the n rows from a position on, each partition's in offset order.
func (l located) inGroup(position, n int64) map[record.Partition][]parquetfile.RowAt {
	wanted := map[record.Partition][]parquetfile.RowAt{}
	for p, runs := range l {
		if at := datafile.Rows(runs, position, n); len(at) > 0 {
			parquetfile.SortByOffset(at)
			wanted[p] = at
		}
	}
	return wanted
}

// GroupsAt is RowGroups for some rows of one file.
func (s *Scan) GroupsAt(ctx context.Context, e File, rows map[record.Partition][]datafile.Run) ([]sinks.RowGroup, error) {
	return s.groupsWith(ctx, rowView{file: e, table: s.Columns}, rows, nil)
}

func (s *Scan) groupsWith(ctx context.Context, view rowView, found located, shared map[record.Partition]bool) (groups []sinks.RowGroup, _ error) {
	f, err := s.Open(ctx, view.file)
	if err != nil {
		return nil, err
	}
	var next int64
	for i, g := range f.MetaData().RowGroups {
		first := next
		next += g.NumRows
		groups = append(groups, func(take func(record.Partition, sinks.StoredRow) error) error {
			wanted := found.inGroup(first, g.NumRows)
			if len(wanted) == 0 {
				return nil
			}
			view := view
			return f.WithGroup(ctx, i, s.Columns.FieldName, func(rows *parquetfile.GroupRows) error {
				for _, p := range inOrder(wanted) {
					for _, at := range wanted[p] {
						row, err := rows.Row(at)
						if err == nil {
							err = take(p, view.complete(row, shared[p]))
						}
						if err != nil {
							return err
						}
					}
				}
				return nil
			})
		})
	}
	return groups, nil
}

// rowView gives the rows of one file the form in which the table's readers see them.
type rowView struct {
	file    File
	table   *mapping.Table
	renamed [][2]string

	own, shared *sinks.RowLayout // nil until the first row
	constants   []sinks.Value
	columns     []int // for each of them
	values      []sinks.Value
}

func (v *rowView) complete(row sinks.StoredRow, shared bool) sinks.StoredRow {
	if v.own == nil {
		v.describe(*row.Layout)
	}
	if row.Layout = v.own; shared {
		row.Layout = v.shared
	}
	if len(v.constants) > 0 {
		copy(v.values, row.Values)
		for i, constant := range v.constants {
			v.values[v.columns[i]] = constant.Named("")
		}
		row.Values = v.values
	}
	return row
}

func (v *rowView) describe(l sinks.RowLayout) {
	// Another engine's file has all of the table's columns, under the table's names.
	if l.Converted, l.UserDefined = true, v.file.Foreign; l.UserDefined {
		l.Renamed = v.renamed
	}
	l.OmitsFields = v.table.Closed()
	if v.file.Periods != nil {
		l.Periods = v.file.Periods()
	}
	if v.file.Constants != nil { // other engines leave these columns out of their files
		v.constants, l.Columns = v.file.Constants(), slices.Clip(l.Columns)
	}
	for _, constant := range v.constants {
		i := slices.IndexFunc(l.Columns, func(c sinks.StoredColumn) bool { return c.Name == constant.Name })
		if i < 0 {
			i, l.Columns = len(l.Columns), append(l.Columns, sinks.StoredColumn{Name: constant.Name})
		}
		v.columns = append(v.columns, i)
	}
	if len(v.constants) > 0 {
		v.values = make([]sinks.Value, len(l.Columns))
	}
	for _, c := range v.table.Schema().Fields() {
		if !v.table.Supplies(c) {
			continue
		}
		if i := slices.IndexFunc(l.Columns, func(s sinks.StoredColumn) bool { return s.Name == mapping.FieldOf(c) }); i >= 0 {
			l.Columns = slices.Clone(l.Columns)
			l.Columns[i].HasDefault = true
		}
	}
	v.own, v.shared = new(l), new(l)
	v.shared.Shared = true
}
