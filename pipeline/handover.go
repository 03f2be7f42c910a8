package pipeline

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// handOverTime limits how long the next owner of a partition waits for a write-only sink.
const handOverTime = 3 * time.Second

// handOver returns the IntakeOptions.HandOver of a stream, or nil if it has no write-only sink. It
// waits for the last rows of those sinks and stores their coverage, so that the next owner does not
// send the rows again.
func (o *openStream) handOver() func(context.Context, []record.Partition) {
	if !slices.ContainsFunc(o.lanes, (*lane.Lane).WriteOnly) {
		return nil
	}
	return func(ctx context.Context, partitions []record.Partition) {
		ctx, cancel := context.WithTimeout(ctx, handOverTime)
		defer cancel()
		sending, stop := context.WithTimeout(ctx, handOverTime*2/3)
		defer stop()
		for _, l := range o.lanes {
			for _, p := range partitions {
				for l.WriteOnly() && len(l.Holding(p)) > 0 && sleep(sending, 5*time.Millisecond) == nil {
				}
			}
		}
		o.raw.FlushNotes(ctx)
	}
}
