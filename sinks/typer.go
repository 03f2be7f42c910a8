package sinks

import (
	"context"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Typer is implemented by sinks whose table may exist before a stream has written to it.
type Typer interface {
	// ColumnTypes returns, for each of a topic's top-level fields, the type that suits the column
	// which the table has for it. The Kind is 0 if there is no such column or type, and the result may be
	// nil if there is no table. It changes nothing, and may be called at any time, also before Open.
	//
	// If the sink stores times of day as microseconds, an Int64 has the Fallback Time.
	ColumnTypes(ctx context.Context, topic string, fields []string) ([]column.Type, error)
}

// RowChecker is implemented by typed sinks that can compare records with their table without writing them.
type RowChecker interface {
	// CheckRows returns a Blocked *Error if a sample of one topic shows that the table does not suit the topic: the
	// rows would block the sink, all would be rejected, or a column can hold no value of its field. It changes nothing,
	// and is called after Open, even if that returned ErrNotCreated.
	CheckRows(ctx context.Context, b *Batch) error
}
