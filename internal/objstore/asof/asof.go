// Package asof lets the reads of one phase of a command share a listing of raw's logs. Otherwise each of them
// lists the logs and their owners again.
package asof

import (
	"context"
	"time"
)

type key struct{}

// Now marks the context of reads that only need what is stored by now. They may miss later commits, and return
// records that have been erased since.
func Now(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, time.Now()) }

// Age returns how old a listing may be: the time since Now, up to a limit. It is 0 for any other context.
func Age(ctx context.Context, limit time.Duration) time.Duration {
	marked, ok := ctx.Value(key{}).(time.Time)
	if !ok {
		return 0
	}
	return min(time.Since(marked), limit)
}

// AgeOrLimit is Age for reads that normally accept an old listing. It returns the limit for a context without a mark.
func AgeOrLimit(ctx context.Context, limit time.Duration) time.Duration {
	if ctx.Value(key{}) == nil {
		return limit
	}
	return Age(ctx, limit)
}
