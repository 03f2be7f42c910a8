package filesink

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// Markers returns the markers whose keys start with a prefix. A marker is an empty object in the stream's folder
// whose name records a setting.
func (s *Sink) Markers(ctx context.Context, prefix string) ([]objstore.Entry, error) {
	listed, err := s.options.Bucket.List(ctx, prefix, "", SampleSize)
	if err != nil {
		return nil, Classify("list "+prefix, err)
	}
	return listed, nil
}

// Mark creates a marker that check has not found, and calls check again: of two nodes that create conflicting markers
// at the same time, at least one sees both and fails. A read-only sink does neither.
func Mark[T any](ctx context.Context, s *Sink, key string, check func(context.Context) (T, error)) error {
	if s.options.ReadOnly {
		return nil
	}
	if err := s.options.Bucket.Create(ctx, key, nil); err != nil && !errors.Is(err, objstore.ErrExists) {
		return Classify("create "+key, err)
	}
	_, err := check(ctx)
	return err
}
