package catalog

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/sources/internal/marks"
)

// markFolder tells compaction how far each shard is stored in raw.
const markFolder marks.Folder = "read/"

// Mark records that a shard's parts below a number are stored in raw.
func (c *Catalog) Mark(ctx context.Context, shard int, part uint64) error {
	if err := markFolder.Add(ctx, c.store, shard, part); err != nil {
		return err
	}
	_, obsolete, err := markFolder.List(ctx, c.store)
	for _, name := range obsolete {
		err = errors.Join(err, c.store.Delete(ctx, name))
	}
	return err
}
