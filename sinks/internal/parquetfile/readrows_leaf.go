package parquetfile

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/internal/datum"
)

// storedLeaf is one decoded column chunk with a read position.
type storedLeaf struct {
	defs  []int16
	reps  []int16                        // nil if each row has one level
	value func(i int32, to *datum.Value) // to is null
	taken datum.Value                    // for take, because a local variable would escape to the heap
	at    leafPosition

	// The first level and the first value of each row. firstLevels is nil if each row has one level. firstValues is
	// nil if these levels are all the same, and defs then has that level once.
	firstLevels, firstValues []int32
}

type leafPosition struct{ level, value int32 }

// take consumes a value that is not null.
func (l *storedLeaf) take() datum.Value {
	l.taken = datum.Value{}
	l.value(l.at.value, &l.taken)
	l.at.level++
	l.at.value++
	return l.taken
}

// seek moves to the start of a row.
func (l *storedLeaf) seek(row int) {
	switch {
	case l.firstValues == nil:
		l.at = leafPosition{value: int32(row)}
	case l.firstLevels == nil:
		l.at = leafPosition{level: int32(row), value: l.firstValues[row]}
	default:
		l.at = leafPosition{level: l.firstLevels[row], value: l.firstValues[row]}
	}
}

// indexRows prepares seek for a row group of n rows. It keeps little for a column that is mostly null, because a
// table can have thousands of those. present is the definition level of a value.
func (l *storedLeaf) indexRows(n int64, present int16) {
	single := n > 0 && int64(len(l.defs)) == n && slices.Max(l.reps) == 0
	if single && slices.Min(l.defs) == slices.Max(l.defs) {
		l.defs, l.reps = []int16{l.defs[0]}, nil
		return
	}
	l.firstValues = make([]int32, 0, n)
	var values int32
	for level, def := range l.defs {
		if l.reps[level] == 0 {
			l.firstValues = append(l.firstValues, values)
		}
		if l.reps[level] == 0 && !single {
			l.firstLevels = append(l.firstLevels, int32(level))
		}
		if def == present {
			values++
		}
	}
	if single {
		l.reps = nil
	}
}

func readStoredLeaf(g *file.RowGroupReader, i int, calendar Calendar) (*storedLeaf, error) {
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
	l, err := decodeStoredLeaf(c, chunk.NumValues(), calendar)
	if err != nil {
		return nil, err
	}
	l.indexRows(g.NumRows(), c.Descriptor().MaxDefinitionLevel())
	return l, nil
}

func decodeStoredLeaf(c file.ColumnChunkReader, n int64, calendar Calendar) (*storedLeaf, error) {
	t := c.Descriptor().LogicalType()
	rebase := calendar.Rebase(c.Descriptor().SchemaNode().(*schema.PrimitiveNode))
	switch c := c.(type) {
	case *file.BooleanColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v bool, to *datum.Value) { *to = datum.OfBool(v) })
	case *file.Int32ColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, rebased(rebase, storedInteger[int32](t)))
	case *file.Int64ColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, rebased(rebase, storedInteger[int64](t)))
	case *file.Int96ColumnChunkReader: // Spark's default for timestamps
		convert := rebased(rebase, func(micros int64, to *datum.Value) { *to = datum.OfEpoch(datum.Timestamp, micros, time.Microsecond) })
		return newStoredLeaf(n, c.ReadBatch, func(v parquet.Int96, to *datum.Value) { convert(LegacyMicros(v), to) })
	case *file.Float32ColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v float32, to *datum.Value) { *to = datum.OfFloat(datum.Float32, float64(v)) })
	case *file.Float64ColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, func(v float64, to *datum.Value) { *to = datum.OfFloat(datum.Float64, v) })
	case *file.ByteArrayColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, storedBytes[parquet.ByteArray](t))
	case *file.FixedLenByteArrayColumnChunkReader:
		return newStoredLeaf(n, c.ReadBatch, storedBytes[parquet.FixedLenByteArray](t))
	}
	return nil, fmt.Errorf("unsupported type %v", c.Type())
}

func newStoredLeaf[T any](n int64, read func(int64, []T, []int16, []int16) (int64, int, error), convert func(T, *datum.Value)) (*storedLeaf, error) {
	c, err := ReadLevels(n, read)
	values := c.Values // without the levels, which may be dropped
	if len(values) < cap(values)/2 {
		values = slices.Clone(values) // without the room for a value at each level
	}
	return &storedLeaf{defs: c.Defs, reps: c.Reps, value: func(i int32, to *datum.Value) { convert(values[i], to) }}, err
}

// rebased returns a conversion that first applies rebase, which may be nil.
func rebased[T int32 | int64](rebase Rebase, convert func(T, *datum.Value)) func(T, *datum.Value) {
	if rebase == nil {
		return convert
	}
	return func(v T, to *datum.Value) { convert(T(rebase(int64(v))), to) }
}

// LegacyMicros converts a timestamp in Spark's default encoding. Unlike Int96.ToTime, it is exact outside the years 1678 to 2261.
func LegacyMicros(v parquet.Int96) int64 {
	const epochDay, perDay = 2_440_588, 24 * 60 * 60 * 1_000_000
	return (int64(int32(binary.LittleEndian.Uint32(v[8:])))-epochDay)*perDay + int64(binary.LittleEndian.Uint64(v[:8]))/1000
}

var storedUnits = map[schema.TimeUnitType]time.Duration{
	schema.TimeUnitMillis: time.Millisecond, schema.TimeUnitMicros: time.Microsecond, schema.TimeUnitNanos: time.Nanosecond,
}

// storedInteger returns the conversion for a column of integers.
func storedInteger[T int32 | int64](t schema.LogicalType) func(T, *datum.Value) {
	switch t := t.(type) {
	case schema.DecimalLogicalType:
		return func(v T, to *datum.Value) { *to = datum.OfScaled(strconv.FormatInt(int64(v), 10), int(t.Scale())) }
	case schema.DateLogicalType:
		return func(v T, to *datum.Value) { to.Kind, to.Int = datum.Date, int64(v) }
	case schema.TimeLogicalType:
		unit := storedUnits[t.TimeUnit()]
		return func(v T, to *datum.Value) { to.Kind, to.Int = datum.Time, (time.Duration(v) * unit).Microseconds() }
	case schema.TimestampLogicalType:
		kind, unit := datum.LocalTimestamp, storedUnits[t.TimeUnit()]
		if t.IsAdjustedToUTC() {
			kind = datum.Timestamp
		}
		return func(v T, to *datum.Value) { *to = datum.OfEpoch(kind, int64(v), unit) }
	}
	var texts textChunks
	last, text := T(0), "0"
	return func(v T, to *datum.Value) {
		if v != last {
			var digits [20]byte
			last, text = v, texts.of(strconv.AppendInt(digits[:0], int64(v), 10))
		}
		to.Kind, to.Text = datum.Number, text
	}
}

// storedBytes returns the conversion for a column of byte arrays.
func storedBytes[T ~[]byte](t schema.LogicalType) func(T, *datum.Value) {
	var texts textChunks
	kind := datum.Bytes
	switch t := t.(type) {
	case schema.DecimalLogicalType:
		return func(v T, to *datum.Value) { *to = datum.OfDecimal(v, int(t.Scale())) }
	case schema.UUIDLogicalType:
		return func(v T, to *datum.Value) { to.Kind, to.Text = datum.UUID, texts.of(v[:16]) }
	case schema.StringLogicalType, schema.EnumLogicalType, schema.JSONLogicalType:
		kind = datum.Text
	}
	return func(v T, to *datum.Value) { to.Kind, to.Text = kind, texts.of(v) }
}

// textChunks makes many short strings with one allocation.
type textChunks struct{ chunk strings.Builder }

func (t *textChunks) of(b []byte) string {
	const chunkSize = 1 << 10
	if len(b) > chunkSize/4 {
		return string(b)
	}
	if t.chunk.Cap()-t.chunk.Len() < len(b) {
		t.chunk.Reset()
		t.chunk.Grow(chunkSize)
	}
	start := t.chunk.Len()
	t.chunk.Write(b)
	return t.chunk.String()[start:]
}
