package ability

import (
	"context"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// ValueConverter decodes a JSON value as a stream would for one column. It returns false if the column cannot hold it.
// The result is valid until the next call.
type ValueConverter func(value []byte) (column.Value, bool)

type converterKey struct{}

// WithConverter returns the context for a call of sinks.TableRewriter.Retype, whose released signature has no room
// for c. The sink converts stored values with it, so that they equal newly decoded ones.
func WithConverter(ctx context.Context, c ValueConverter) context.Context {
	return context.WithValue(ctx, converterKey{}, c)
}

// ConverterOf returns the argument of WithConverter, or nil.
func ConverterOf(ctx context.Context) ValueConverter {
	c, _ := ctx.Value(converterKey{}).(ValueConverter)
	return c
}
