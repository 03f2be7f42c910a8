package parquetfile

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Levels is a column with its levels. Values holds only what is not null.
type Levels[T any] struct {
	Values     []T
	Defs, Reps []int16
}

// ReadLevels reads n levels and the values that belong to them.
func ReadLevels[T any](n int64, read func(int64, []T, []int16, []int16) (int64, int, error)) (Levels[T], error) {
	out := Levels[T]{make([]T, n), make([]int16, n), make([]int16, n)}
	var levels, values int64
	for levels < n {
		l, v, err := read(n-levels, out.Values[values:], out.Defs[levels:], out.Reps[levels:])
		if err != nil {
			return out, err
		}
		if l == 0 {
			return out, io.ErrUnexpectedEOF
		}
		levels, values = levels+l, values+int64(v)
	}
	out.Values = out.Values[:values]
	return out, nil
}

// Next takes the value of level i, or returns nil if the level has none.
func (c *Levels[T]) Next(i int, maxDef int16) *T {
	if c.Defs[i] != maxDef {
		return nil
	}
	v := &c.Values[0]
	c.Values = c.Values[1:]
	return v
}

// Own copies v; null becomes nil.
func Own(v *parquet.ByteArray) []byte {
	if v == nil {
		return nil
	}
	return append([]byte{}, *v...)
}

// MatchRows reports for each row whether it matches, and calls matched for those that do. unit is
// that of __kafka_timestamp; with another one, the error is ErrNoColumn.
func MatchRows(g *file.RowGroupReader, f sinks.Filter, unit time.Duration, matched func(row int, key []byte)) (matches []bool, err error) {
	nulls := make([]int16, g.NumRows())
	keys, times := Levels[parquet.ByteArray]{Defs: nulls}, Levels[int64]{Defs: nulls}
	if len(f.Keys) > 0 {
		keys, err = ReadNamed[parquet.ByteArray](g, "__kafka_key")
	}
	if err == nil && f.Timed() {
		times, err = readInUnit[int64](g, "__kafka_timestamp", unit)
	}
	if err != nil {
		return nil, err
	}
	matches = make([]bool, len(nulls))
	for i := range matches {
		r := record.Record{Key: Own(keys.Next(i, 1)), Timestamp: -1}
		if t := times.Next(i, 1); t != nil {
			r.Timestamp = *t / int64(time.Millisecond/unit)
		}
		if matches[i] = f.Matches(&r); matches[i] {
			matched(i, r.Key)
		}
	}
	return matches, nil
}

// TimestampUnit returns the unit of __kafka_timestamp, or milliseconds if the column does not state one.
func TimestampUnit(g *file.RowGroupReader) time.Duration {
	columns := g.MetaData().Schema
	at := columns.ColumnIndexByName("__kafka_timestamp")
	if at < 0 {
		return time.Millisecond
	}
	t, timed := columns.Column(at).LogicalType().(schema.TemporalLogicalType)
	if !timed || storedUnits[t.TimeUnit()] == 0 {
		return time.Millisecond
	}
	return storedUnits[t.TimeUnit()]
}

// ErrNoColumn is returned for a column that cannot be read by name.
var ErrNoColumn = errors.New("column is missing or has an unexpected type")

// ReadNamed reads a column that is not nested. A row with a value has the definition level 1.
func ReadNamed[T any](g *file.RowGroupReader, name string) (Levels[T], error) {
	return readInUnit[T](g, name, time.Millisecond)
}

func readInUnit[T any](g *file.RowGroupReader, name string, unit time.Duration) (out Levels[T], err error) {
	at := g.MetaData().Schema.ColumnIndexByName(name)
	if at < 0 {
		return out, fmt.Errorf("%s: %w", name, ErrNoColumn)
	}
	column, err := g.Column(at)
	if err != nil {
		return out, fmt.Errorf("open column %s: %w", name, err)
	}
	c, ok := column.(interface {
		ReadBatch(int64, []T, []int16, []int16) (int64, int, error)
	})
	t, timed := column.Descriptor().LogicalType().(schema.TemporalLogicalType)
	if !ok || timed && storedUnits[t.TimeUnit()] != unit {
		return out, fmt.Errorf("%s: %w", name, ErrNoColumn)
	}
	if out, err = ReadLevels(g.NumRows(), c.ReadBatch); err != nil {
		return out, fmt.Errorf("read column %s: %w", name, err)
	}
	if column.Descriptor().MaxDefinitionLevel() == 0 {
		for i := range out.Defs {
			out.Defs[i] = 1
		}
	}
	return out, nil
}
