package tablesink

import (
	"context"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// FilterRows is Filter for a test that needs whole rows. It also tests those that the table has marked as deleted.
func (v Finder) FilterRows(ctx context.Context, e File, runs []datafile.Run, test func(sinks.StoredRow) (bool, error)) (positions []int64, _ error) {
	f, err := v.Open(ctx, e)
	if err != nil {
		return nil, err
	}
	view := rowView{file: e, table: v.Columns}
	var next int64
	for i, g := range f.MetaData().RowGroups {
		first := next
		next += g.NumRows
		wanted := datafile.Rows(runs, first, g.NumRows)
		if len(wanted) == 0 {
			continue
		}
		err := f.WithGroup(ctx, i, v.Columns.FieldName, func(rows *parquetfile.GroupRows) error {
			for _, at := range wanted {
				row, err := rows.Row(at)
				if err != nil {
					return err
				}
				passes, err := test(view.complete(row, false))
				if err != nil {
					return err
				}
				if passes {
					positions = append(positions, first+int64(at.Index))
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return positions, nil
}
