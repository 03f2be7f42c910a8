package parquetfile

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/internal/datum"
)

// storedLeaf is one decoded column chunk with a read position.
type storedLeaf struct {
	defs, reps []int16
	value      func(i int32) datum.Value
	rows       []leafPosition // where each row starts
	at         leafPosition
}

type leafPosition struct{ level, value int32 }

// take consumes a value that is not null.
func (l *storedLeaf) take() datum.Value {
	v := l.value(l.at.value)
	l.at.level++
	l.at.value++
	return v
}

func readStoredLeaf(g *file.RowGroupReader, i int) (*storedLeaf, error) {
	chunk, err := g.MetaData().ColumnChunk(i)
	if err != nil {
		return nil, err
	}
	if chunk.NumValues() > maxOpenBytes/8 {
		return nil, fmt.Errorf("%d values in one row group", chunk.NumValues())
	}
	c, err := g.Column(i)
	if err != nil {
		return nil, err
	}
	l, err := decodeStoredLeaf(c, chunk.NumValues())
	if err != nil {
		return nil, err
	}
	l.rows = make([]leafPosition, 0, g.NumRows())
	values, present := int32(0), c.Descriptor().MaxDefinitionLevel()
	for level, def := range l.defs {
		if l.reps[level] == 0 {
			l.rows = append(l.rows, leafPosition{int32(level), values})
		}
		if def == present {
			values++
		}
	}
	return l, nil
}

func decodeStoredLeaf(c file.ColumnChunkReader, n int64) (*storedLeaf, error) {
	t := c.Descriptor().LogicalType()
	switch c := c.(type) {
	case *file.BooleanColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, datum.OfBool)
	case *file.Int32ColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v int32) datum.Value { return storedInteger(t, int64(v)) })
	case *file.Int64ColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v int64) datum.Value { return storedInteger(t, v) })
	case *file.Int96ColumnChunkReader: // Spark's default for timestamps
		return newStoredLeaf(n, c.ReadBatch, func(v parquet.Int96) datum.Value {
			return datum.OfEpoch(datum.Timestamp, LegacyMicros(v), time.Microsecond)
		})
	case *file.Float32ColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v float32) datum.Value { return datum.OfFloat(datum.Float32, float64(v)) })
	case *file.Float64ColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v float64) datum.Value { return datum.OfFloat(datum.Float64, v) })
	case *file.ByteArrayColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v parquet.ByteArray) datum.Value { return storedBytes(t, v) })
	case *file.FixedLenByteArrayColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v parquet.FixedLenByteArray) datum.Value { return storedBytes(t, v) })
	}
	return nil, fmt.Errorf("unsupported type %v", c.Type())
}

func newStoredLeaf[T any](n int64, read func(int64, []T, []int16, []int16) (int64, int, error), convert func(T) datum.Value) (*storedLeaf, error) {
	c, err := ReadLevels(n, read)
	return &storedLeaf{defs: c.Defs, reps: c.Reps, value: func(i int32) datum.Value { return convert(c.Values[i]) }}, err
}

// LegacyMicros converts a timestamp in Spark's default encoding. Unlike Int96.ToTime, it is exact outside the years 1678 to 2261.
func LegacyMicros(v parquet.Int96) int64 {
	const epochDay, perDay = 2_440_588, 24 * 60 * 60 * 1_000_000
	return (int64(int32(binary.LittleEndian.Uint32(v[8:])))-epochDay)*perDay + int64(binary.LittleEndian.Uint64(v[:8]))/1000
}

var storedUnits = map[schema.TimeUnitType]time.Duration{
	schema.TimeUnitMillis: time.Millisecond, schema.TimeUnitMicros: time.Microsecond, schema.TimeUnitNanos: time.Nanosecond,
}

func storedInteger(t schema.LogicalType, v int64) datum.Value {
	switch t := t.(type) {
	case schema.DecimalLogicalType:
		return datum.OfScaled(strconv.FormatInt(v, 10), int(t.Scale()))
	case schema.DateLogicalType:
		return datum.Value{Kind: datum.Date, Int: v}
	case schema.TimeLogicalType:
		return datum.Value{Kind: datum.Time, Int: (time.Duration(v) * storedUnits[t.TimeUnit()]).Microseconds()}
	case schema.TimestampLogicalType:
		if t.IsAdjustedToUTC() {
			return datum.OfEpoch(datum.Timestamp, v, storedUnits[t.TimeUnit()])
		}
		return datum.OfEpoch(datum.LocalTimestamp, v, storedUnits[t.TimeUnit()])
	}
	return datum.OfInt(v)
}

func storedBytes(t schema.LogicalType, v []byte) datum.Value {
	switch t := t.(type) {
	case schema.DecimalLogicalType:
		return datum.OfDecimal(v, int(t.Scale()))
	case schema.StringLogicalType, schema.EnumLogicalType, schema.JSONLogicalType:
		return datum.OfText(string(v))
	case schema.UUIDLogicalType:
		return datum.Value{Kind: datum.UUID, Text: string(v[:16])}
	}
	return datum.Value{Kind: datum.Bytes, Text: string(v)}
}
