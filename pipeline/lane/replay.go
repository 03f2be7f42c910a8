package lane

import (
	"context"

	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

type replayKey struct{}

// WithReplay marks each Backfill under the returned context as an operator's replay of rows that the
// sink may already have. Backfill calls committed after each commit.
func WithReplay(ctx context.Context, committed func(sinks.Receipt)) context.Context {
	return context.WithValue(ctx, replayKey{}, committed)
}

// noteReplay reports a commit to the caller of WithReplay, if there is one.
func noteReplay(ctx context.Context, r sinks.Receipt) (replayed bool) {
	committed, replayed := ctx.Value(replayKey{}).(func(sinks.Receipt))
	if replayed {
		committed(r)
	}
	return replayed
}

// Sift splits a batch into rows and rejects exactly as a lane does, and fetches schemas as needed. It
// calls f with consecutive slices of bounded size, which are valid during the call. d is nil for a sink
// that stores values as bytes. A maxRecord of 0 means no limit.
func Sift(ctx context.Context, d *schema.BatchDecoder, all *sinks.Batch, maxRecord int64, f func(*sinks.Batch, []sinks.Reject) error) error {
	return siftAll(ctx, newDecoder(d, nil, false), all, maxRecord, maxSlice, func(s sifted) error { return f(s.rows, s.rejects) })
}
