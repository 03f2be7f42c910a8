// Package marks stores how far each shard of a source is durable in raw, so that any node can delete
// the state that all shards have passed. A mark is an object of which only the name counts.
package marks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/stream-arrow/twgd/sources"
)

// version is the content of a mark.
const version = 1

// Folder is a folder of marks. It ends with a slash.
type Folder string

func (f Folder) name(shard int, number uint64) string {
	return fmt.Sprintf("%s%03d-%020d", f, shard, number)
}

// Add records that raw has a shard's items below a number. It succeeds if the mark exists.
func (f Folder) Add(ctx context.Context, store sources.Store, shard int, number uint64) error {
	if err := store.Create(ctx, f.name(shard, number), []byte{version}); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// List returns the highest mark of each shard, and the names of the other marks.
func (f Folder) List(ctx context.Context, store sources.Store) (highest map[int]uint64, obsolete []string, err error) {
	names, err := store.List(ctx, string(f))
	highest = map[int]uint64{}
	for _, name := range names {
		var shard int
		var number uint64
		if _, err := fmt.Sscanf(name, string(f)+"%d-%d", &shard, &number); err != nil {
			continue
		}
		if earlier, ok := highest[shard]; ok {
			obsolete = append(obsolete, f.name(shard, earlier))
		}
		highest[shard] = number
	}
	return highest, obsolete, err
}
