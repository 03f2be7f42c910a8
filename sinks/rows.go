package sinks

import (
	"context"
	"iter"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
)

// RowReader is implemented by sinks whose rows an audit can compare with raw.
type RowReader interface {
	// ReadRows yields the rows of p within offsets, in offset order, as any other reader of the
	// destination would see them. It must not depend on how the sink maps fields to columns, and
	// its memory must not grow with the number of rows.
	//
	// An error ends the sequence. It is Blocked if the destination is corrupt or denies access.
	ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[StoredRow, error]
}

// StoredRow is a row that was read back from a destination.
type StoredRow struct {
	Offset int64
	Layout *RowLayout
	Values []datum.Value // one for each column of Layout; valid until the next row is requested

	// Missing names the columns of a table with one row per key whose values the row's record leaves
	// unchanged, and for which the table has received no earlier record.
	Missing []string
}

// RowLayout describes the table or file that a row was read from.
type RowLayout struct {
	File    string // empty for a table
	Columns []StoredColumn
	Typed   bool // fields have columns; otherwise the value is in __kafka_value

	// UserDefined marks a table that users may design: it can lack columns for some fields, have
	// columns of its own, and use a field's name in lower case.
	UserDefined bool
	// Shared means that the rows may belong to another topic of the same name. Only their ids differ.
	Shared bool
	// ReplacesNUL means that text may have U+FFFD in place of U+0000.
	ReplacesNUL bool
}

// StoredColumn is a top-level column, including those for metadata.
type StoredColumn struct {
	Name       string
	HasDefault bool // the destination supplies a value if the record has none

	// Normalize, if not nil, returns v as the destination would print it in this column, for example
	// "01:30:00" for the interval "90 minutes". It returns null if v has no such form.
	Normalize func(ctx context.Context, v datum.Value) (datum.Value, error)
}
