package iceberg

import (
	"context"
	"iter"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

var (
	_ sinks.RowReader  = (*Sink)(nil)
	_ sinks.RowScanner = (*Sink)(nil)
	_ sinks.Divider    = (*Sink)(nil)
)

// ReadRows implements sinks.RowReader. Like a query engine, it finds columns by their field ids and
// applies position deletes and deletion vectors. With keep: latest, the rows are in offset order only within a file.
func (s *Sink) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		t := s.tableOf(p.Topic)
		scan, err := t.current(ctx)
		if scan != nil && err == nil {
			var renamed [][2]string
			each := func(row sinks.StoredRow) bool { return yield(row, nil) }
			if renamed, err = renamedColumns(scan.meta.Schemas); err == nil && s.KeepsLatest() {
				err = s.shared.Keeper.ReadRows(ctx, scan.keyed(scan.data), renamed, p, offsets, each)
			} else if err == nil {
				err = scan.rows.ReadRows(ctx, p, offsets, renamed, each)
			}
		}
		if err != nil {
			yield(sinks.StoredRow{}, lakehouse.Failure(t, "read the rows of", err))
		}
	}
}

// Divide implements sinks.Divider.
func (s *Sink) Divide(ctx context.Context, offsets tablesink.Spans, rows, maxRows int64) ([]tablesink.Spans, error) {
	return tablesink.Divide(ctx, s.tableOf, offsets, rows, maxRows)
}

// ScanRows implements sinks.RowScanner.
func (s *Sink) ScanRows(ctx context.Context, offsets tablesink.Spans) iter.Seq2[sinks.RowGroup, error] {
	return tablesink.ScanRows(ctx, s.tableOf, offsets)
}

// Scan implements tablesink.Readable.
func (t *table) Scan(ctx context.Context) (*tablesink.Scan, error) {
	s, err := t.current(ctx)
	if s == nil {
		return &tablesink.Scan{}, err
	}
	return s.rows, err
}

// RowGroups implements tablesink.Readable.
func (t *table) RowGroups(ctx context.Context, offsets tablesink.Spans) iter.Seq2[sinks.RowGroup, error] {
	s, err := t.current(ctx)
	if s == nil || err != nil {
		return tablesink.NoGroups(err)
	}
	renamed, err := renamedColumns(s.meta.Schemas)
	switch {
	case err != nil:
		return tablesink.NoGroups(err)
	case t.sink.KeepsLatest():
		return t.sink.shared.Keeper.RowGroups(ctx, s.keyed(s.data), renamed, offsets)
	}
	return s.rows.RowGroups(ctx, offsets, renamed)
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
