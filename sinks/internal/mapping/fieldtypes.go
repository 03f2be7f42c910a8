package mapping

import (
	"cmp"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

var kinds = map[string]column.Kind{
	"boolean": column.Bool, "int": column.Int32, "long": column.Int64, "float": column.Float32, "double": column.Float64,
	"string": column.Text, "binary": column.Bytes, "uuid": column.UUID,
	"date": column.Date, "time": column.Time, "timestamp": column.LocalTimestamp, "timestamptz": column.Timestamp,
	"struct": column.Struct, "list": column.List, "map": column.Map,
}

// ValueType returns the type of a column's values, without nested fields. The Kind is 0 if twgd has no such type.
func ValueType(t iceberg.Type) column.Type {
	switch t := t.(type) {
	case iceberg.DecimalType:
		return column.Type{Kind: column.Decimal, Precision: t.Precision(), Scale: t.Scale()}
	case iceberg.FixedType:
		return column.Type{Kind: column.Bytes, Length: t.Len()}
	}
	return column.Type{Kind: kinds[t.Type()]}
}

// Schema returns the table's current schema.
func (t *Table) Schema() *iceberg.Schema { return t.schema }

// Match returns, for the name of each field, the index of its column among columns, or -1.
func (t *Table) Match(columns []iceberg.NestedField, fields []string) []int {
	return t.match(columns, fields)
}

// ColumnIn returns the column of a top-level field in the schema of a Fit, or in the table's own if that is nil.
func (t *Table) ColumnIn(fitted *iceberg.Schema, field string) (c iceberg.NestedField, ok bool) {
	columns := cmp.Or(fitted, t.schema).Fields()
	if at := t.match(columns, []string{field})[0]; at >= 0 {
		return columns[at], true
	}
	return c, false
}

// Predates reports whether the table had a column before twgd wrote to it, so that twgd cannot have added it.
// twgd creates a table with only its metadata columns, and adds RecordID no later than any other column. In a table
// without ids, the same holds for the offset.
func (t *Table) Predates(c iceberg.NestedField) bool {
	if t.delta != nil {
		return !strings.HasPrefix(c.Doc, docPrefix)
	}
	first := RecordID
	if !t.Has(RecordID) {
		first = metacol.Offset
	}
	return slices.ContainsFunc(t.meta.Schemas, func(s *iceberg.Schema) bool {
		_, has := s.FindFieldByID(c.ID)
		return has && (s.ID == 0 || t.match(s.Fields(), []string{first})[0] < 0)
	})
}

// Describe returns the name of a type, without the types that are nested in it.
func Describe(t iceberg.Type) string { return describe(t) }

// FieldTypes returns the types in which top-level fields without a schema should be decoded. The Kind is 0 for
// a field without a column. Nested values and bytes are kept as they were written, for the sink to convert.
func (t *Table) FieldTypes(fields []string) []column.Type {
	columns, types := t.schema.Fields(), make([]column.Type, len(fields))
	for i, at := range t.match(columns, fields) {
		if at < 0 {
			continue
		}
		switch types[i] = ValueType(columns[at].Type); types[i].Kind {
		case column.Struct, column.List, column.Map:
			types[i] = column.Type{Kind: column.JSON}
		case column.Bytes:
			types[i] = column.Type{Kind: column.Text}
		case column.Int64:
			types[i].Fallback = &column.Type{Kind: column.Time}
		}
	}
	return types
}
