package sources

import "context"

// Copier is implemented by a Config whose source can read the current rows of a table again, after a truncate event.
type Copier interface {
	// RequestCopy leaves a request in the stream's Store, which the source fulfills whenever it runs. An empty
	// table means all tables, and must also restart a source that has lost its position.
	RequestCopy(ctx context.Context, store Store, table string) error
}
