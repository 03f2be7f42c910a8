package tablesink

import (
	"context"
	"errors"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Scan finds rows in the files that a table has at one moment. It is used by one goroutine at a time.
type Scan struct {
	Finder
	*Encoder
	Files []File
	// HasTwin reports whether the table may have rows of another partition with the topic name and number of p.
	HasTwin func(ctx context.Context, p record.Partition, within record.Span) (bool, error)
}

// CheckPositions is metacol.CheckPositions for a table that needs it. hasTwin is as in Scan.
func (e *Encoder) CheckPositions(ctx context.Context, added Spans, hasTwin func(context.Context, record.Partition, record.Span) (bool, error)) error {
	if !e.Metadata.NeedsUniquePositions() {
		return nil
	}
	return metacol.CheckPositions(added, func(p record.Partition, within record.Span) (bool, error) { return hasTwin(ctx, p, within) })
}

// Offsets returns those of the offsets that have a row.
func (s *Scan) Offsets(ctx context.Context, o datafile.Origin, among record.SpanSet) (found record.SpanSet, err error) {
	for _, e := range s.Files {
		runs, err := s.Visible(ctx, e, o, among)
		if err != nil {
			return record.SpanSet{}, err
		}
		found.Union(datafile.Offsets(runs))
	}
	return found, nil
}

// Count adds the number of rows of p in each span to counts.
func (s *Scan) Count(ctx context.Context, p record.Partition, spans []record.Span, counts []int64) error {
	twin, err := s.HasTwin(ctx, p, hull(spans))
	if err != nil {
		return err
	}
	if twin && s.Typed {
		return Blocked("the rows of %v cannot be counted: the table also has these offsets from another topic or generation with that name; "+
			"audit --values compares them by record id", p)
	}
	wanted := record.NewSpanSet(spans...)
	for _, e := range s.Files {
		runs, err := s.Visible(ctx, e, datafile.OriginOf(p), wanted)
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
func (v Finder) withoutTwins(ctx context.Context, e File, p record.Partition, runs []datafile.Run) ([]datafile.Run, error) {
	hasher := record.NewHasher(p)
	twins, err := v.Filter(ctx, e, runs, func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		ids, err := v.recordIDs(g)
		keys, keyErr := datafile.Cells[parquet.ByteArray](g, v.Columns.Leaf(g.MetaData().Schema, "__kafka_key"))
		values, valueErr := datafile.Cells[parquet.ByteArray](g, v.Columns.Leaf(g.MetaData().Schema, "__kafka_value"))
		return func(row parquetfile.RowAt) bool {
			r := record.Record{Offset: row.Offset, Key: parquetfile.Own(keys[row.Index]), Value: parquetfile.Own(values[row.Index])}
			return hasher.ID(&r).Tail() != ids[row.Index].Tail()
		}, errors.Join(err, keyErr, valueErr)
	})
	return datafile.Without(runs, twins), err
}

// Identify returns the offsets and the ids of records.
func Identify(records []sinks.Erased) (offsets record.SpanSet, ids map[record.ID]bool) {
	ids = map[record.ID]bool{}
	for _, r := range records {
		ids[r.ID] = true
		offsets.Add(record.Span{From: r.Offset, To: r.Offset + 1})
	}
	return offsets, ids
}

// AddStored adds the offsets of those records to stored that have a row.
func (s *Scan) AddStored(ctx context.Context, records []sinks.Erased, stored *record.SpanSet) error {
	offsets, ids := Identify(records)
	for _, e := range s.Files {
		if err := s.addStored(ctx, e, offsets, ids, stored); err != nil {
			return err
		}
	}
	return nil
}

// addStored adds those offsets to stored that have a row with one of the ids in a file.
func (s *Scan) addStored(ctx context.Context, e File, offsets record.SpanSet, ids map[record.ID]bool, stored *record.SpanSet) error {
	index, err := s.Index(ctx, e, offsets)
	var runs []datafile.Run
	for _, of := range index {
		runs = append(runs, datafile.Within(of, offsets)...)
	}
	if len(runs) == 0 {
		return err
	}
	deleted, err := e.deleted(ctx)
	if err != nil {
		return err
	}
	_, err = s.Filter(ctx, e, datafile.Without(runs, deleted), func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		hasID, err := s.HasID(ids)(g)
		return func(row parquetfile.RowAt) bool {
			if hasID(row) {
				stored.Add(record.Span{From: row.Offset, To: row.Offset + 1})
			}
			return false
		}, err
	})
	return err
}
