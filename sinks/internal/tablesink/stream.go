package tablesink

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// StreamID remembers the id of a sink's stream, once it has one. The zero value is ready for concurrent use.
type StreamID struct{ known atomic.Pointer[record.ID] }

// Get returns the id, which is zero until the stream has started for the first time.
func (s *StreamID) Get(ctx context.Context, d *sinks.Deps) (id record.ID, err error) {
	if known := s.known.Load(); known != nil {
		return *known, nil
	}
	if d.StreamID == nil {
		return id, nil
	}
	if id, err = d.StreamID(ctx); err != nil {
		return id, fmt.Errorf("look up the stream id: %w", err)
	}
	if id != (record.ID{}) {
		s.known.Store(&id)
	}
	return id, nil
}
