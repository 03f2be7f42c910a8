package parquetfile

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Types is a mapping from column types to Parquet types. The values of Native and Portable are the
// format versions of the Parquet sink.
type Types int32

const (
	// Native uses the closest Parquet type for each column.
	Native Types = 1
	// Portable uses only types that Spark reads, and that do not change when a field is widened.
	Portable Types = 2
	// Iceberg follows the Iceberg specification: __kafka_timestamp has microseconds, and decimals have
	// the smallest physical type. It uses no delta encodings, which the vectorized reader of Iceberg's
	// Spark runtime lacks in older releases. Record ids are compressed like any other column.
	Iceberg Types = 3
)

func (s Types) String() string { return [...]string{"auto", "native", "portable", "iceberg"}[s] }

// Widens reports whether scalars of one type can be stored as another.
func Widens(from, to column.Type) bool {
	switch from.Kind {
	case column.Decimal:
		return to.Kind == from.Kind && to.Scale == from.Scale && to.Precision >= from.Precision
	case column.JSON:
		from.Kind = column.Text
	}
	return to.Kind == from.Kind || to.Kind == Portable.Stored(from).Kind
}

// Stored returns the type in which values of type t are written. It does not map nested fields.
func (s Types) Stored(t column.Type) column.Type {
	if s != Portable {
		return t
	}
	switch t.Kind {
	case column.Int32, column.Time:
		t.Kind = column.Int64
	case column.Float32:
		t.Kind = column.Float64
	case column.Decimal:
		t.Precision = column.MaxPrecision
	case column.UUID:
		t.Kind = column.Text
	}
	return t
}

// widen converts values to their 64-bit type, reusing the memory of keep.
func widen[From int32 | float32, To int64 | float64](keep *[]To, values []From) []To {
	out := slices.Grow((*keep)[:0], len(values))
	for _, v := range values {
		out = append(out, To(v))
	}
	*keep = out
	return out
}

// uuidTexts returns the canonical text of the UUIDs in c that are not null.
func (s *scratch) uuidTexts(c *column.Column) byteValues {
	s.bytes, s.int32s = s.bytes[:0], append(s.int32s[:0], 0)
	var buffer [38]byte
	for i := range c.Rows() {
		if v := c.Value(i); !v.Null() {
			quoted := v.AppendJSON(buffer[:0])
			s.bytes = append(s.bytes, quoted[1:len(quoted)-1]...)
			s.int32s = append(s.int32s, int32(len(s.bytes)))
		}
	}
	return byteValues{data: s.bytes, offsets: s.int32s}
}
