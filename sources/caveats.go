package sources

import "context"

// Inspectable is implemented by a Config whose guarantees depend on how the origin is set up.
type Inspectable interface {
	// Caveats connects, and says which losses the source could not detect there. It changes nothing.
	Caveats(ctx context.Context) ([]string, error)
}
