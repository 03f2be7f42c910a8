package arrow

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Schema returns the Arrow schema of a shape, with one Field for each column.
func Schema(shape *column.Shape) *arrow.Schema { return arrow.NewSchema(fieldsOf(shape.Fields), nil) }

var leafTypes = map[column.Kind]arrow.DataType{
	column.Bool: arrow.FixedWidthTypes.Boolean, column.Int32: arrow.PrimitiveTypes.Int32, column.Int64: arrow.PrimitiveTypes.Int64,
	column.Float32: arrow.PrimitiveTypes.Float32, column.Float64: arrow.PrimitiveTypes.Float64,
	column.Bytes: arrow.BinaryTypes.Binary, column.Text: arrow.BinaryTypes.String, column.JSON: arrow.BinaryTypes.String,
	column.UUID: &arrow.FixedSizeBinaryType{ByteWidth: 16}, column.Date: arrow.FixedWidthTypes.Date32, column.Time: arrow.FixedWidthTypes.Time64us,
	column.Timestamp: arrow.FixedWidthTypes.Timestamp_us, column.LocalTimestamp: &arrow.TimestampType{Unit: arrow.Microsecond},
}

// Field returns the Arrow field of a column. The package documentation lists the types.
func Field(f column.Field) arrow.Field {
	out := arrow.Field{Name: f.Name, Type: leafTypes[f.Type.Kind], Nullable: true}
	child := func(i int, name string) arrow.Field {
		return Field(column.Field{Name: name, Type: f.Type.Fields[i].Type})
	}
	switch f.Type.Kind {
	case column.Decimal:
		out.Type = &arrow.Decimal128Type{Precision: int32(f.Type.Precision), Scale: int32(f.Type.Scale)}
	case column.UUID:
		out.Metadata = arrow.NewMetadata([]string{ipc.ExtensionTypeKeyName, ipc.ExtensionMetadataKeyName}, []string{"arrow.uuid", ""})
	case column.Struct:
		out.Type = arrow.StructOf(fieldsOf(f.Type.Fields)...)
	case column.List:
		out.Type = arrow.ListOfField(child(0, "item"))
	case column.Map:
		key := child(0, "key")
		key.Nullable = false
		out.Type = arrow.MapOfFields(key, child(1, "value"))
	}
	return out
}

func fieldsOf(fields []column.Field) []arrow.Field {
	out := make([]arrow.Field, len(fields))
	for i, f := range fields {
		out[i] = Field(f)
	}
	return out
}
