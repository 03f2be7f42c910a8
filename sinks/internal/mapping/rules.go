package mapping

import (
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/schema"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Rules restrict the columns that are added to a table.
type Rules struct {
	Portable  bool // record ids are binary, and nested fields are optional
	LowerCase bool // names have no capital letters
}

// With sets the rules of a new Table, and returns it.
func (t *Table) With(r Rules) *Table {
	t.rules = r
	return t
}

// IDKind returns how record ids are encoded for the table: as Bytes, as Text, or with a fixed length if it is 0.
func (t *Table) IDKind() column.Kind {
	c, _ := t.Column(RecordID)
	switch t.idType(c.Type).(type) {
	case iceberg.BinaryType:
		return column.Bytes
	case iceberg.StringType:
		return column.Text
	}
	return 0
}

// idType returns the type of the column of record ids. have is nil if the table lacks it.
func (t *Table) idType(have iceberg.Type) iceberg.Type {
	switch {
	case have != nil:
		return have
	case t.rules.Portable:
		return iceberg.BinaryType{}
	}
	return iceberg.UUIDType{}
}

// recordID maps the record ids of a file, however they were encoded. The node has the table's encoding.
func (f *fitter) recordID(name string, c iceberg.NestedField) (iceberg.Type, schema.Node) {
	var logical schema.LogicalType
	physical, length := parquet.Types.FixedLenByteArray, 16
	switch c.Type = f.idType(c.Type); {
	case c.Type.Equals(iceberg.UUIDType{}):
		logical = schema.UUIDLogicalType{}
	case c.Type.Equals(iceberg.StringType{}):
		logical, physical, length = schema.StringLogicalType{}, parquet.Types.ByteArray, -1
	case c.Type.Equals(iceberg.BinaryType{}):
		physical, length = parquet.Types.ByteArray, -1
	case !c.Type.Equals(iceberg.FixedTypeOf(length)):
		f.fail("column %s has type %s, which cannot store record ids; replace it by a column of type binary, string or uuid", c.Name, describe(c.Type))
	}
	return c.Type, schema.MustPrimitive(schema.NewPrimitiveNodeLogical(name, parquet.Repetitions.Required, logical, physical, length, int32(c.ID)))
}
