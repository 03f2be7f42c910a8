package tablesink

import (
	"context"
	"iter"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/rowdigest"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Digests yields the digests of the rows that RowGroups yields.
func (s *Scan) Digests(ctx context.Context, offsets Spans, renamed [][2]string) iter.Seq2[rowdigest.Group, error] {
	return eachGroup(ctx, s, offsets, func(e File, found located, shared map[record.Partition]bool) ([]rowdigest.Group, error) {
		return s.digestsOf(ctx, rowView{file: e, table: s.Columns, renamed: renamed}, found, shared)
	})
}

func (s *Scan) digestsOf(ctx context.Context, view rowView, found located, shared map[record.Partition]bool) (groups []rowdigest.Group, _ error) {
	f, err := s.Open(ctx, view.file)
	if err != nil {
		return nil, err
	}
	var constants []sinks.Value
	if view.file.Constants != nil {
		constants = view.file.Constants()
	}
	d, err := f.Digester(s.Columns.FieldName, constants)
	if err != nil {
		return nil, err
	}
	if d.Layout != nil {
		view.describe(*d.Layout.RowLayout)
		d.Layout.RowLayout = view.own
	}
	var next int64
	for i, g := range f.MetaData().RowGroups {
		first := next
		next += g.NumRows
		groups = append(groups, func() (all []rowdigest.Rows, _ error) {
			wanted := found.inGroup(first, g.NumRows)
			if len(wanted) == 0 {
				return nil, nil
			}
			sums, err := d.Sums(ctx, i)
			if err != nil {
				return nil, err
			}
			layout := d.Layout
			if layout != nil && !d.WithinPeriods(i, layout.Periods) { // digests leave them out, so the rows must be compared
				layout = nil
			}
			for p, at := range wanted {
				rows := rowdigest.Rows{Partition: p, Digests: parquetfile.Select(sums, at)}
				if !shared[p] {
					rows.Layout = layout
				}
				all = append(all, rows)
			}
			return all, nil
		})
	}
	return groups, nil
}
