package sources

import "context"

// Inspectable is implemented by a Config whose guarantees depend on how the origin is set up.
type Inspectable interface {
	// Caveats connects, and describes the losses that the source could not detect with the origin's current
	// settings. It must not change anything.
	Caveats(ctx context.Context) ([]string, error)
}
