package ability

import (
	"context"

	"github.com/stream-arrow/twgd/sinks"
)

// Resender is an ordered sink that can still take the records that it has covered as rejected.
type Resender interface {
	// Resend returns a writer for such records of one partition. The caller adds no others. Commit leaves out those
	// that an earlier Resend has delivered, and does not change the coverage.
	Resend() (sinks.Writer, error)

	// WatchRejects is called before a lane opens the sink. logged returns its offsets in the reject log. A reject is
	// logged before its commit, so the lane may deliver it after all; Resend then leaves it out too.
	WatchRejects(logged func(context.Context) (map[sinks.Partition]sinks.SpanSet, error))
}
