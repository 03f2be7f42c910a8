package datafile

import (
	"encoding/binary"
	"math"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// access has the operations that depend on a column's physical type.
type access interface {
	levels(g *file.RowGroupReader, leaf int) (defs, reps []int16, err error)
	// plain calls visit for each row with the value as statistics encode it, or nil for null.
	plain(g *file.RowGroupReader, leaf int, visit func(row int, value []byte)) error
	// walk implements Walk.
	walk(g *file.RowGroupReader, leaf int, visit func(def, rep int16, value []byte)) error
	// scatter writes each row to the column that its route selects.
	scatter(g *file.RowGroupReader, leaf int, route []int32, to map[int32]file.ColumnChunkWriter) error
	// permute writes the rows of a whole file that have these positions, in this order.
	permute(f *parquetfile.File, leaf int, positions []int32, to file.ColumnChunkWriter) error
}

// physical implements access. It appends the encoding of a value.
type physical[T any] func([]byte, T) []byte

var accesses = map[parquet.Type]access{
	parquet.Types.Boolean: physical[bool](func(b []byte, v bool) []byte {
		if v {
			return append(b, 1)
		}
		return append(b, 0)
	}),
	parquet.Types.Int32:             physical[int32](func(b []byte, v int32) []byte { return binary.LittleEndian.AppendUint32(b, uint32(v)) }),
	parquet.Types.Int64:             physical[int64](func(b []byte, v int64) []byte { return binary.LittleEndian.AppendUint64(b, uint64(v)) }),
	parquet.Types.Int96:             physical[parquet.Int96](func(b []byte, v parquet.Int96) []byte { return append(b, v[:]...) }),
	parquet.Types.Float:             physical[float32](func(b []byte, v float32) []byte { return binary.LittleEndian.AppendUint32(b, math.Float32bits(v)) }),
	parquet.Types.Double:            physical[float64](func(b []byte, v float64) []byte { return binary.LittleEndian.AppendUint64(b, math.Float64bits(v)) }),
	parquet.Types.ByteArray:         physical[parquet.ByteArray](func(b []byte, v parquet.ByteArray) []byte { return append(b, v...) }),
	parquet.Types.FixedLenByteArray: physical[parquet.FixedLenByteArray](func(b []byte, v parquet.FixedLenByteArray) []byte { return append(b, v...) }),
}

func accessTo(g *file.RowGroupReader, leaf int) access {
	return accesses[g.MetaData().Schema.Column(leaf).PhysicalType()]
}

func (physical[T]) levels(g *file.RowGroupReader, leaf int) (defs, reps []int16, err error) {
	c, _, err := readChunk[T](g, leaf)
	return c.Defs, c.Reps, err
}

func (encode physical[T]) plain(g *file.RowGroupReader, leaf int, visit func(int, []byte)) error {
	cells, err := Cells[T](g, leaf)
	value := []byte{}
	for row, cell := range cells {
		if cell == nil {
			visit(row, nil)
			continue
		}
		value = encode(value[:0], *cell)
		visit(row, value)
	}
	return err
}

// literal converts a value in the encoding of Parquet's statistics to the type of its table column.
// It returns nil if the value is malformed.
func literal(t iceberg.Type, p parquet.Type, value []byte) iceberg.Literal {
	var number int64
	switch {
	case p == parquet.Types.Int32 && len(value) == 4:
		number = int64(int32(binary.LittleEndian.Uint32(value)))
	case p == parquet.Types.Int64 && len(value) == 8:
		number = int64(binary.LittleEndian.Uint64(value))
	}
	switch t := t.(type) {
	case iceberg.Int64Type:
		return iceberg.Int64Literal(number)
	case iceberg.Float64Type:
		if len(value) == 4 {
			return iceberg.Float64Literal(math.Float32frombits(binary.LittleEndian.Uint32(value)))
		}
	case iceberg.DecimalType:
		v, ok := column.Int128From(number), true
		if p != parquet.Types.Int32 && p != parquet.Types.Int64 {
			if v, ok = column.Int128FromBytes(value); !ok {
				return nil
			}
		}
		return iceberg.DecimalLiteral{Val: decimal128.New(v.High, v.Low), Scale: t.Scale()}
	}
	l, err := iceberg.LiteralFromBytes(t, append([]byte{}, value...))
	if err != nil {
		return nil
	}
	return l
}
