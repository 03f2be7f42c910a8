package forget

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// deleteStaged deletes the metadata of unfinished replacements of tables, whose statistics have values of rows. The
// empty objects stay, so that the next rebuild finds the data files that a sweep has left.
func deleteStaged(ctx context.Context, bucket objstore.Bucket, stream string) error {
	stored, err := bucket.List(ctx, stream+"/_rebuild/staged/", "", 0)
	for _, f := range stored {
		if err == nil && f.Size > 0 {
			err = bucket.Delete(ctx, f.Key)
		}
	}
	if err != nil {
		return fmt.Errorf("delete staged tables: %w", err)
	}
	return nil
}
