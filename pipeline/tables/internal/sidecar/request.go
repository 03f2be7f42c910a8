package sidecar

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

var arrowTypes = map[column.Kind]arrow.DataType{
	column.Bool: arrow.FixedWidthTypes.Boolean, column.Int32: arrow.PrimitiveTypes.Int32, column.Int64: arrow.PrimitiveTypes.Int64,
	column.Float32: arrow.PrimitiveTypes.Float32, column.Float64: arrow.PrimitiveTypes.Float64,
	column.Text: arrow.BinaryTypes.String, column.JSON: arrow.BinaryTypes.String, column.Bytes: arrow.BinaryTypes.Binary,
	column.UUID: &arrow.FixedSizeBinaryType{ByteWidth: 16}, column.Date: arrow.FixedWidthTypes.Date32, column.Time: arrow.FixedWidthTypes.Time64us,
	column.Timestamp: arrow.FixedWidthTypes.Timestamp_us, column.LocalTimestamp: &arrow.TimestampType{Unit: arrow.Microsecond},
}

func arrowType(t column.Type) arrow.DataType {
	if t.Kind == column.Decimal {
		return &arrow.Decimal128Type{Precision: int32(t.Precision), Scale: int32(t.Scale)}
	}
	return arrowTypes[t.Kind]
}

// encode returns a request for at least one of the rows from first on.
func encode(args *column.Batch, first, maxRows int) arrow.RecordBatch {
	var fields []arrow.Field
	for _, f := range args.Shape().Fields {
		fields = append(fields, arrow.Field{Name: f.Name, Type: arrowType(f.Type)})
	}
	b := array.NewRecordBuilder(memory.NewGoAllocator(), arrow.NewSchema(fields, nil))
	for row, bytes := first, 0; row < min(args.Rows(), first+maxRows); row++ {
		for i := range fields {
			if bytes += 16; args.Column(i).Offsets() != nil {
				bytes += len(args.Column(i).Value(row).Bytes())
			}
		}
		if bytes > maxRequest && row > first {
			break
		}
		for i, to := range b.Fields() {
			appendArgument(to, args.Column(i).Value(row))
		}
	}
	return b.NewRecordBatch()
}

func appendArgument(to array.Builder, v column.Value) {
	switch to := to.(type) {
	case *array.BooleanBuilder:
		to.Append(v.Bool())
	case *array.Int32Builder:
		to.Append(int32(v.Int()))
	case *array.Int64Builder:
		to.Append(v.Int())
	case *array.Float32Builder:
		to.Append(float32(v.Float()))
	case *array.Float64Builder:
		to.Append(v.Float())
	case *array.Decimal128Builder:
		to.Append(decimal128.New(v.Decimal().High, v.Decimal().Low))
	case *array.Date32Builder:
		to.Append(arrow.Date32(v.Int()))
	case *array.Time64Builder:
		to.Append(arrow.Time64(v.Int()))
	case *array.TimestampBuilder:
		to.Append(arrow.Timestamp(v.Int()))
	case *array.StringBuilder:
		to.BinaryBuilder.Append(v.Bytes())
	case interface{ Append([]byte) }:
		to.Append(v.Bytes())
	}
}
