// Package storedat tells a source when raw has stored its records, so that it can tell a backlog from a first load.
package storedat

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Times returns when raw stored its oldest record of a partition, and when it stored an offset. A time is zero if
// it is not known.
type Times func(ctx context.Context, p record.Partition, offset int64) (oldest, atOffset time.Time)

type key struct{}

// With returns the context in which a stream opens its source.
func With(ctx context.Context, times Times) context.Context {
	return context.WithValue(ctx, key{}, times)
}

// Of returns the function of With. It is nil if the source only reads records again, or samples them.
func Of(ctx context.Context) Times {
	times, _ := ctx.Value(key{}).(Times)
	return times
}
