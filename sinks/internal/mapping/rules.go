package mapping

import (
	"slices"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/schema"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Rules restrict the columns that are added to a table.
type Rules struct {
	Portable  bool // record ids are binary, and nested fields are optional
	LowerCase bool // names have no capital letters
	Adds      Adding
}

// Adding says which fields get a column if the table has none for them.
type Adding uint8

// The choices.
const (
	AddsAll    Adding = iota
	AddsFilled        // those for which a row has a value
	AddsFirst         // only those of the first rows, and only in a table without columns for fields
)

// AddsOnlyFilled reports whether a field gets its column with its first value.
func (t *Table) AddsOnlyFilled() bool { return t.rules.Adds == AddsFilled }

// Closed reports whether the table's columns for fields stay as they are. Any other field or member of a struct is left out.
func (t *Table) Closed() bool {
	return t.rules.Adds == AddsFirst && slices.ContainsFunc(t.fields, func(c iceberg.NestedField) bool { return !metacol.Own(c.Name) })
}

// Reopens reports whether a Fit would add or change a column for a field, although the table is closed. The rows were
// then converted for an earlier version of the table, such as one from before a column was dropped.
func (t *Table) Reopens(fit Fit) bool {
	if len(fit.Changes) == 0 || !t.Closed() {
		return false
	}
	return slices.ContainsFunc(fit.Table.Fields(), func(c iceberg.NestedField) bool {
		old, exists := t.schema.FindFieldByID(c.ID)
		return !metacol.Own(c.Name) && (!exists || !old.Type.Equals(c.Type))
	})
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
