package parquet

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// ReadFile calls f with every row of a file in order. f may keep the record. It has no value if the
// file is typed. The file must have all metadata columns.
func (s *Sink) ReadFile(ctx context.Context, e Entry, f func(record.ID, *record.Record) error) (Footer, error) {
	r, err := s.openFile(ctx, e)
	if err != nil {
		return Footer{}, filesink.Classify("read "+e.Key, err)
	}
	for i := range r.NumRowGroups() {
		rows, err := r.readAll(i)
		if err != nil {
			return Footer{}, filesink.Classify("read "+e.Key, err)
		}
		if err := rows.each(f); err != nil {
			return Footer{}, err
		}
	}
	return r.footer, nil
}

// groupRows holds the columns of one row group that were read.
type groupRows struct {
	offsets, producerIDs                      []int64
	timestamps                                parquetfile.Levels[int64]
	timestampTypes, leaderEpochs, producerEps []int32
	ids                                       []parquet.FixedLenByteArray
	keys, values, headerKeys, headerValues    parquetfile.Levels[parquet.ByteArray]
}

// readGroup reads the given metadata columns.
func readGroup(rg *file.RowGroupReader, columns ...int) (*groupRows, error) {
	out, first := &groupRows{}, max(0, rg.MetaData().Schema.ColumnIndexByName("_twg_record_id"))
	for _, i := range columns {
		column, err := rg.Column(first + i)
		if err != nil {
			return nil, fmt.Errorf("open column %d: %w", i, err)
		}
		meta, err := rg.MetaData().ColumnChunk(first + i)
		if err != nil {
			return nil, fmt.Errorf("find column %d: %w", i, err)
		}
		if err := out.read(column, i, meta.NumValues()); err != nil {
			return nil, fmt.Errorf("read column %s: %w", column.Descriptor().Path(), err)
		}
	}
	return out, nil
}

// read reads n levels of column i.
func (g *groupRows) read(column file.ColumnChunkReader, i int, n int64) (err error) {
	switch c := column.(type) {
	case *file.Int32ColumnChunkReader:
		var out parquetfile.Levels[int32]
		out, err = parquetfile.ReadLevels(n, c.ReadBatch)
		*map[int]*[]int32{parquetfile.ColTimestampType: &g.timestampTypes, parquetfile.ColLeaderEpoch: &g.leaderEpochs, parquetfile.ColProducerEpoch: &g.producerEps}[i] = out.Values
	case *file.Int64ColumnChunkReader:
		var out parquetfile.Levels[int64]
		out, err = parquetfile.ReadLevels(n, c.ReadBatch)
		if i == parquetfile.ColTimestamp {
			g.timestamps = out
		} else {
			*map[int]*[]int64{parquetfile.ColOffset: &g.offsets, parquetfile.ColProducerID: &g.producerIDs}[i] = out.Values
		}
	case *file.FixedLenByteArrayColumnChunkReader:
		var out parquetfile.Levels[parquet.FixedLenByteArray]
		out, err = parquetfile.ReadLevels(n, c.ReadBatch)
		g.ids = out.Values
	case *file.ByteArrayColumnChunkReader:
		*map[int]*parquetfile.Levels[parquet.ByteArray]{parquetfile.ColHeaderKey: &g.headerKeys, parquetfile.ColHeaderValue: &g.headerValues, parquetfile.ColKey: &g.keys, parquetfile.ColValue: &g.values}[i], err = parquetfile.ReadLevels(n, c.ReadBatch)
	}
	return err
}

// readAll reads row group i. The records of a typed file have no values.
func (r *reader) readAll(i int) (rows *groupRows, err error) {
	defer r.Damaged(&err)
	columns := []int{parquetfile.ColID, parquetfile.ColOffset, parquetfile.ColTimestamp, parquetfile.ColTimestampType, parquetfile.ColLeaderEpoch, parquetfile.ColProducerID, parquetfile.ColProducerEpoch, parquetfile.ColHeaderKey, parquetfile.ColHeaderValue, parquetfile.ColKey}
	typed := r.Typed()
	if !typed {
		columns = append(columns, parquetfile.ColValue)
	}
	if rows, err = readGroup(r.RowGroup(i), columns...); err != nil {
		return nil, err
	}
	if typed {
		rows.values.Defs = make([]int16, len(rows.offsets)) // all null
	}
	return rows, rows.consistent()
}

// consistent checks that all columns have the same rows.
func (g *groupRows) consistent() error {
	n := len(g.offsets)
	for _, other := range []int{len(g.ids), len(g.producerIDs), len(g.timestampTypes), len(g.leaderEpochs), len(g.producerEps),
		len(g.timestamps.Defs), len(g.keys.Defs), len(g.values.Defs), starts(g.headerKeys.Reps)} {
		if other != n {
			return fmt.Errorf("column lengths differ: %d and %d rows", n, other)
		}
	}
	if !slices.Equal(g.headerKeys.Reps, g.headerValues.Reps) {
		return errors.New("header names and values do not match")
	}
	if !complete(g.timestamps, 1) || !complete(g.keys, 1) || !complete(g.values, 1) || !complete(g.headerKeys, 1) || !complete(g.headerValues, 2) {
		return errors.New("a column's value count does not match its definition levels")
	}
	return nil
}

// starts counts the rows of a column with lists.
func starts(reps []int16) (n int) {
	for _, r := range reps {
		if r == 0 {
			n++
		}
	}
	return n
}

func complete[T any](c parquetfile.Levels[T], maxDef int16) bool {
	n := 0
	for _, d := range c.Defs {
		if d == maxDef {
			n++
		}
	}
	return n == len(c.Values)
}

// each calls f with the rows in order.
func (g *groupRows) each(f func(record.ID, *record.Record) error) error {
	header := 0
	for i := range g.offsets {
		r := &record.Record{Offset: g.offsets[i], ProducerID: g.producerIDs[i], LeaderEpoch: g.leaderEpochs[i],
			ProducerEpoch: int16(g.producerEps[i]), TimestampType: int8(g.timestampTypes[i]), Timestamp: -1}
		if t := g.timestamps.Next(i, 1); t != nil {
			r.Timestamp = *t
		}
		r.Key, r.Value = parquetfile.Own(g.keys.Next(i, 1)), parquetfile.Own(g.values.Next(i, 1))
		header = g.headers(r, header)
		if err := f(record.ID(g.ids[i]), r); err != nil {
			return err
		}
	}
	return nil
}

// headers reads the list that begins at level i, and returns where the next one begins.
func (g *groupRows) headers(r *record.Record, i int) int {
	for first := true; i < len(g.headerKeys.Reps) && (first || g.headerKeys.Reps[i] == 1); i++ {
		first = false
		if k := g.headerKeys.Next(i, 1); k != nil {
			r.Headers = append(r.Headers, record.Header{Key: string(*k), Value: parquetfile.Own(g.headerValues.Next(i, 2))})
		}
	}
	return i
}
