// Package forward has what the sinks for message brokers share: keys and topics that are taken from the
// columns of a row, and exclusive access to the brokers.
package forward

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/sinks"
)

// Failure returns a *sinks.Error. cause may be nil.
func Failure(kind sinks.Kind, cause error, format string, args ...any) error {
	return &sinks.Error{Kind: kind, Reason: fmt.Sprintf(format, args...), Err: cause}
}

// Turn is a lock whose callers stop waiting when their context ends.
type Turn chan struct{}

// NewTurn returns a Turn that nobody holds.
func NewTurn() Turn { return make(Turn, 1) }

// Do calls f with the turn. It returns the error of f, or that of ctx if f was not called.
func (t Turn) Do(ctx context.Context, f func() error) error {
	select {
	case t <- struct{}{}:
		defer func() { <-t }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}
