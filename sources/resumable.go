package sources

import "context"

// Resumable is implemented by a Config whose origin keeps the stream's position, and can lose it.
type Resumable interface {
	// ProbePosition returns an error if the origin cannot continue where raw ends. It returns nil before the
	// stream's first start. It must not change anything.
	ProbePosition(ctx context.Context, store Store) error
}
