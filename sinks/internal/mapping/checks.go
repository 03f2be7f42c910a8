package mapping

import (
	"bytes"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Row returns the converted value of the top-level column with an id. present is false if the rows lack that column.
type Row func(id int) (v column.Value, present bool)

// Unchanged is the column in which a table with one row per key lists the fields that a row's record leaves out. A Row
// has it under UnchangedID, even before the table has the column.
const Unchanged, UnchangedID = "_twg_unchanged", -1

// Generator computes a generated column, which is a date or an integer. valid is false for null.
type Generator func(Row) (n int64, valid bool)

// Check is a condition that each row of a table must satisfy.
type Check struct {
	Violation string // the detail of a reject
	Holds     func(Row) bool
}

// Checks returns the table's conditions. Generated columns must have their values first.
func (t *Table) Checks() []Check {
	if t.delta == nil {
		return nil
	}
	return t.delta.Checks
}

// GeneratorOf returns nil unless a column is generated.
func (t *Table) GeneratorOf(c iceberg.NestedField) Generator {
	if t.delta == nil {
		return nil
	}
	return t.delta.Generated[c.ID]
}

// Supplies reports whether a column can have a value under its own name although a record has no such field.
func (t *Table) Supplies(c iceberg.NestedField) bool {
	return t.delta != nil && (c.WriteDefault != nil || t.GeneratorOf(c) != nil)
}

// Unchecked returns the table without its checks and generated columns, for values that are not whole rows.
func (t *Table) Unchecked() *Table {
	if t.delta == nil {
		return t
	}
	next, d := *t, *t.delta
	next.delta, d.Checks, d.Generated = &d, nil, nil
	return &next
}

// TextOf returns what a string column stores for a value, or nil if it cannot take its type.
func TextOf(v column.Value) []byte {
	switch v.Type().Kind {
	case column.Text, column.JSON:
		return v.Bytes()
	case column.UUID:
		return bytes.Trim(v.AppendJSON(nil), `"`)
	}
	return nil
}
