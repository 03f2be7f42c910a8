package forget

import (
	"context"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// Pending reports whether a stream has an open request. Unlike List, it does not read finished ones.
func Pending(ctx context.Context, bucket objstore.Bucket, stream string) (bool, error) {
	open, err := listOpen(ctx, bucket, stream)
	return len(open) > 0, err
}
