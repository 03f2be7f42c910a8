// Package rename detects a stream or a sink that was renamed without keeping its id. All state is stored under the id,
// so such a stream or sink would start over, and write its rows to the same destination a second time.
package rename

import (
	"context"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// Checker compares the configuration of one stream with the state in raw's bucket and with the destinations.
type Checker struct {
	ID, Name   string   // of the stream
	Configured []string // the ids of all configured streams; if nil, no stream counts as renamed
	Sinks      []Sink
	Source     sources.Config
	Origin     []byte // the earlier.Origin of the source; nil if it has none

	Bucket objstore.Bucket // raw's
	Codec  string          // as in raw.Options
	Shared bool            // as in raw.Options

	// NewSink returns sink i for reading only, as it would be if the stream and the sink had these ids. store is the raw
	// store of that stream. The Checker opens and closes the sink.
	NewSink func(ctx context.Context, store *raw.Store, i int, streamID, sinkID string) (sinks.Sink, error)
}

// Sink names a configured sink.
type Sink struct{ ID, Name string }

// Steps returns a step that cannot be applied for each rename without id. store is the stream's raw store.
func (c *Checker) Steps(ctx context.Context, store *raw.Store) (steps []change.Step, _ error) {
	why, err := c.RefuseStream(ctx)
	if why != "" {
		steps = append(steps, change.Step{Kind: "rename", Text: "start a new stream", Blocked: why})
	}
	for i, k := range c.Sinks {
		if why, _ := c.refuseSink(ctx, store, i); why != "" { // an unreachable sink is reported by its own check
			steps = append(steps, change.Step{Kind: "rename", Sink: k.ID, Text: "start a new sink", Blocked: why})
		}
	}
	return steps, err
}
