package iceberg

import (
	"context"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// current starts a scan, or returns nil if the table does not exist.
func (t *table) current(ctx context.Context) (*scan, error) {
	v, err := t.load(ctx)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return v.scan(ctx)
}

// Count implements sinks.Sink. It reads the topic, partition and offset of the rows.
func (s *Sink) Count(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error) {
	t, counts := s.tableOf(p.Topic), make([]int64, len(spans))
	scan, err := t.current(ctx)
	if scan != nil && err == nil {
		err = scan.count(ctx, p, spans, counts)
	}
	if err != nil {
		return nil, t.failure("count the rows of", err)
	}
	return counts, nil
}

func (s *scan) count(ctx context.Context, p record.Partition, spans []record.Span, counts []int64) error {
	var hull record.Span
	for _, span := range spans {
		hull = hull.Hull(span)
	}
	twin, err := s.hasTwin(ctx, p, hull)
	if err != nil {
		return err
	}
	if twin && s.sink.config.Typed() {
		return blocked("the rows of %v cannot be counted: the table also has these offsets from another topic or generation with that name; "+
			"audit --values compares them by record id", p)
	}
	wanted := record.NewSpanSet(spans...)
	for _, e := range s.data {
		runs, err := s.visible(ctx, e, datafile.OriginOf(p), wanted)
		if err == nil && twin && len(runs) > 0 {
			runs, err = s.withoutTwins(ctx, e, p, runs)
		}
		if err != nil {
			return err
		}
		for _, rows := range datafile.Spans(runs) {
			for i, span := range spans {
				if span.Overlaps(rows) {
					counts[i] += span.Intersect(rows).Len()
				}
			}
		}
	}
	return nil
}

// withoutTwins leaves out the rows whose id is not the one that their key and value have in p.
func (v *view) withoutTwins(ctx context.Context, e snapshots.Entry, p record.Partition, runs []datafile.Run) ([]datafile.Run, error) {
	hasher := record.NewHasher(p)
	twins, err := v.filter(ctx, e, runs, func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		ids, err := v.recordIDs(g)
		keys, keyErr := datafile.Cells[parquet.ByteArray](g, v.columns.Leaf(g.MetaData().Schema, "__kafka_key"))
		values, valueErr := datafile.Cells[parquet.ByteArray](g, v.columns.Leaf(g.MetaData().Schema, "__kafka_value"))
		return func(row parquetfile.RowAt) bool {
			r := record.Record{Offset: row.Offset, Key: parquetfile.Own(keys[row.Index]), Value: parquetfile.Own(values[row.Index])}
			return hasher.ID(&r).Tail() != ids[row.Index].Tail()
		}, errors.Join(err, keyErr, valueErr)
	})
	return datafile.Without(runs, twins), err
}

func (v *view) recordIDs(g *file.RowGroupReader) ([]record.ID, error) {
	return datafile.RecordIDs(g, v.columns.Leaf(g.MetaData().Schema, mapping.RecordID))
}

// rowTest reads the columns of a row group that it needs, and returns a predicate on its rows.
type rowTest func(*file.RowGroupReader) (func(parquetfile.RowAt) bool, error)

// filter returns the positions of the rows in runs that pass a test, in ascending order.
func (v *view) filter(ctx context.Context, e snapshots.Entry, runs []datafile.Run, test rowTest) (positions []int64, err error) {
	f, err := v.openFile(ctx, e)
	if err != nil {
		return nil, err
	}
	var next int64
	err = f.Groups(func(g *file.RowGroupReader) error {
		first := next
		next += g.NumRows()
		rows := datafile.Rows(runs, first, g.NumRows())
		if len(rows) == 0 {
			return nil
		}
		passes, err := test(g)
		if err != nil {
			return err
		}
		for _, row := range rows {
			if passes(row) {
				positions = append(positions, first+int64(row.Index))
			}
		}
		return nil
	})
	slices.Sort(positions)
	return positions, err
}
