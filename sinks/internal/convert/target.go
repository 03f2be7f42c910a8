package convert

import (
	"slices"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// target describes how the values of a field, at any depth, are written.
type target struct {
	typ      column.Type
	required bool
	converts bool     // values must be converted or checked
	micros   bool     // the Int64 is a time in microseconds
	children []target // one for each field of typ
	sources  []int    // for each child, the member of the original struct or -1; nil if the members are the same
}

// sourceOf returns the member of the original value that fills a child, or -1.
func (t *target) sourceOf(child int) int {
	if t.sources == nil {
		return child
	}
	return t.sources[child]
}

// unchanged returns the target of a field whose values keep their type.
func unchanged(t column.Type) target {
	out := target{typ: t}
	for _, f := range t.Fields {
		out.children = append(out.children, unchanged(f.Type))
	}
	return out
}

// columnsBelow returns the members of a struct, or the parts of a list or map. Those parts have no metadata in Delta, so
// they take the mark by which mapping.Table.Predates recognizes a column that twgd has added.
func columnsBelow(c iceberg.NestedField) []iceberg.NestedField {
	switch nested := c.Type.(type) {
	case *iceberg.StructType:
		return nested.Fields()
	case iceberg.NestedType:
		parts := slices.Clone(nested.Fields())
		for i := range parts {
			parts[i].Doc = c.Doc
		}
		return parts
	}
	return nil
}

// exactly returns the target that has the type of a column. ok is false if no JSON value has that type.
func exactly(c iceberg.NestedField) (t target, ok bool) {
	t = target{typ: mapping.ValueType(c.Type), required: c.Required, converts: true}
	for i, below := range columnsBelow(c) {
		child, ok := exactly(below)
		if !ok || t.typ.Kind == column.Map && i == 0 && isNested(child.typ) {
			return t, false
		}
		t.children, t.typ.Fields = append(t.children, child), append(t.typ.Fields, column.Field{Name: below.Name, Type: child.typ})
	}
	return t, t.typ.Kind != 0
}

// targetFor returns the target of a field that has a column. A field keeps its type if the column takes it, if the
// column is to be widened, or if no conversion exists. mapping.Table.Fit reports the last case.
func (c *Converter) targetFor(field column.Type, col iceberg.NestedField) target {
	t, stored := unchanged(field), mapping.ValueType(col.Type)
	switch {
	case isNested(field) && field.Kind == stored.Kind:
		t = c.nestedTarget(field, columnsBelow(col))
	case isEntryList(field) && stored.Kind == column.Map:
		t = c.entriesTarget(field, columnsBelow(col))
	case field.Kind == column.JSON && stored.Kind == column.Text && c.table.Predates(col):
		t, _ = exactly(col) // only a column that twgd added holds JSON, in which a string has quotes
	case takes(stored, field), widens(stored, field) && c.mayWiden(field):
	case c.canConvert(field, stored):
		if to, ok := exactly(col); ok {
			t = to
		}
	}
	t.required = col.Required
	return t
}

// mayWiden reports whether a narrower column is widened for a field. A decimal with an origin has the greatest precision
// only for the sake of a new column.
func (c *Converter) mayWiden(field column.Type) bool {
	return c.table.Widens() && (c.alters || !c.open) && !c.closed && (field.Kind != column.Decimal || field.Origin == "")
}

func (c *Converter) nestedTarget(field column.Type, columns []iceberg.NestedField) target {
	t, at := unchanged(field), []int{0, 1}
	if field.Kind == column.Struct {
		at = c.table.Match(columns, names(field.Fields))
	}
	t.typ.Fields = slices.Clone(field.Fields)
	for i, f := range field.Fields {
		if at[i] < 0 {
			continue
		}
		child := c.targetFor(f.Type, columns[at[i]])
		isKey := field.Kind == column.Map && i == 0 // which is never null
		t.children[i], t.typ.Fields[i].Type = child, child.typ
		t.converts = t.converts || child.converts || child.required && !isKey
	}
	if c.closed && slices.Contains(at, -1) && len(columns) > 0 {
		return t.withColumnsOnly(at, columns[0])
	}
	return t
}

// withColumnsOnly returns the target of a struct without the members whose place in at is negative. A file cannot have
// an empty struct, so one that would lose all members gets nulls for the column spare.
func (t target) withColumnsOnly(at []int, spare iceberg.NestedField) target {
	out := target{typ: t.typ, converts: true}
	out.typ.Fields = nil
	add := func(f column.Field, child target, source int) {
		out.typ.Fields = append(out.typ.Fields, f)
		out.children = append(out.children, child)
		out.sources = append(out.sources, source)
	}
	for i, f := range t.typ.Fields {
		if at[i] >= 0 {
			add(f, t.children[i], i)
		}
	}
	if len(out.children) == 0 {
		child, _ := exactly(spare)
		add(column.Field{Name: spare.Name, Type: child.typ}, child, -1)
	}
	return out
}

// isEntryList reports whether a type has the form in which files give a map whose keys are not text.
func isEntryList(t column.Type) bool {
	if t.Kind != column.List {
		return false
	}
	entry := t.Fields[0].Type
	return entry.Kind == column.Struct && slices.Equal(names(entry.Fields), []string{"key", "value"}) && !isNested(entry.Fields[0].Type)
}

// entriesTarget returns the target of a list of entries whose column is a map with these key and value columns.
func (c *Converter) entriesTarget(list column.Type, columns []iceberg.NestedField) target {
	entry := list.Fields[0].Type
	t := c.nestedTarget(column.Type{Kind: column.Map, Fields: entry.Fields}, columns)
	if key, ok := exactly(columns[0]); ok && widens(key.typ, t.children[0].typ) { // Iceberg cannot widen a key
		t.children[0], t.typ.Fields[0].Type = key, key.typ
	}
	t.converts = true
	return t
}

func names(fields []column.Field) []string {
	out := make([]string, len(fields))
	for i, f := range fields {
		out[i] = f.Name
	}
	return out
}

func isNested(t column.Type) bool {
	return t.Kind == column.Struct || t.Kind == column.List || t.Kind == column.Map
}

func isNumber(t column.Type) bool {
	return t.Kind >= column.Int32 && t.Kind <= column.Decimal || t.Numeric
}

func sameScalar(a, b column.Type) bool {
	return a.Kind == b.Kind && a.Precision == b.Precision && a.Scale == b.Scale && a.Length == b.Length
}

// takes reports whether a column stores a field's values without a conversion.
func takes(stored, field column.Type) bool {
	return sameScalar(stored, field) || widens(field, stored) ||
		stored.Kind == column.Text && (field.Kind == column.JSON || field.Kind == column.UUID) ||
		stored.Kind == column.Int64 && field.Kind == column.Time
}

// widens reports whether Iceberg can promote one type to another.
func widens(from, to column.Type) bool {
	return from.Kind == column.Int32 && to.Kind == column.Int64 || from.Kind == column.Float32 && to.Kind == column.Float64 ||
		from.Kind == column.Decimal && to.Kind == column.Decimal && from.Scale == to.Scale && from.Precision < to.Precision
}

// canConvert reports whether a column can hold some values of a field, without a guess about units or zones.
func (c *Converter) canConvert(field, stored column.Type) bool {
	if field.Kind == column.JSON || stored.Kind == column.Text || isNumber(field) && isNumber(stored) {
		return true
	}
	if isNested(stored) { // after a first value that was a scalar, objects and arrays are in column.Extra
		return c.open && !isNested(field)
	}
	switch field.Kind {
	case column.Int32, column.Int64:
		return stored.Kind == column.Bool
	case column.Text:
		// A schema has types of its own for numbers, booleans and bytes, so its text is not meant as one.
		spelled := []column.Kind{column.Decimal, column.UUID, column.Date, column.Time, column.Timestamp, column.LocalTimestamp}
		return c.open || slices.Contains(spelled, stored.Kind)
	case column.Timestamp, column.Date:
		return stored.Kind == column.LocalTimestamp
	case column.Bytes:
		return stored.Kind == column.Bytes || stored.Kind == column.UUID
	case column.UUID:
		return stored.Kind == column.Bytes && (stored.Length == 0 || stored.Length == 16)
	}
	return false
}
