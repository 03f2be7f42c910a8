package sinks

import (
	"context"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// ColumnNamer is implemented by file sinks whose columns may be named differently from the fields.
// Without it, `twgd validate` reports each column under the name of its field.
type ColumnNamer interface {
	// ColumnNames returns the column name of each field of shape, in the same order.
	ColumnNames(shape *column.Shape) []string
}

// VersionReporter is implemented by sinks whose store may keep old versions of objects, in which
// erased rows survive. Without it, twgd assumes that the store keeps none and does not warn.
type VersionReporter interface {
	// Versioned reports whether the store keeps old versions. It returns false if that is unknown.
	Versioned(ctx context.Context) bool
}
