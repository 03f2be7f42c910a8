package iceberg

import (
	"context"
	"iter"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
)

var _ sinks.RowReader = (*Sink)(nil)

// ReadRows implements sinks.RowReader. Like a query engine, it finds columns by their field ids and
// applies position deletes and deletion vectors.
func (s *Sink) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		t := s.tableOf(p.Topic)
		scan, err := t.current(ctx)
		if scan != nil && err == nil {
			err = scan.readRows(ctx, p, offsets, func(row sinks.StoredRow) bool { return yield(row, nil) })
		}
		if err != nil {
			yield(sinks.StoredRow{}, t.failure("read the rows of", err))
		}
	}
}

func (s *scan) readRows(ctx context.Context, p record.Partition, offsets record.SpanSet, yield func(sinks.StoredRow) bool) error {
	r := &datafile.OffsetReader{Rewriter: s.sink.rewriter, Table: s.columns, Stored: s.files}
	for _, e := range s.data {
		runs := func() ([]datafile.Run, error) { return s.visible(ctx, e, datafile.OriginOf(p), offsets) }
		if err := r.Select(datafile.Selection{Location: e.Location, Size: e.Size, Runs: runs}); err != nil {
			return err
		}
	}
	shared, err := s.hasTwin(ctx, p, r.Offsets)
	if err != nil {
		return err
	}
	renamed, err := renamedColumns(s.meta.Schemas)
	if err != nil {
		return err
	}
	return r.Read(ctx, func(row sinks.StoredRow) bool {
		// Another engine's file has all of the table's columns, under the table's names.
		row.Layout.Shared, row.Layout.UserDefined = shared, foreignRows(row.Layout.File)
		if row.Layout.UserDefined {
			row.Layout.Renamed = renamed
		}
		row.Layout.Converted = true
		return yield(row)
	})
}

// renamedColumns pairs the names that a field id has in different versions of a schema.
func renamedColumns(schemas []*ice.Schema) (pairs [][2]string, _ error) {
	previous := map[int]string{}
	for _, s := range schemas {
		columns, err := ice.IndexByID(s)
		if err != nil {
			return nil, err
		}
		for id, c := range columns {
			if name, ok := previous[id]; ok && name != c.Name {
				pairs = append(pairs, [2]string{name, c.Name})
			}
			previous[id] = c.Name
		}
	}
	return pairs, nil
}
