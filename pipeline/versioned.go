package pipeline

import (
	"context"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks"
)

// versioned names the stores that keep old versions of objects.
func (c *Config) versioned(ctx context.Context, raw, quarantine objstore.Bucket, all []sinks.Sink) (out []string) {
	if objstore.Versioned(ctx, raw) {
		out = append(out, "raw")
	}
	if objstore.Versioned(ctx, quarantine) {
		out = append(out, "quarantine")
	}
	for i, sink := range all {
		if sinkVersioned(ctx, sink) {
			out = append(out, "sink "+c.Sinks[i].Name)
		}
	}
	return out
}

func sinkVersioned(ctx context.Context, sink sinks.Sink) bool {
	s, ok := sink.(sinks.VersionReporter)
	return ok && s.Versioned(ctx)
}
