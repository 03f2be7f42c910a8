package delta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
)

const vacuumEvery = time.Hour

// vacuumBatch is the number of old files that a vacuum collects before it deletes the unused ones among them.
const vacuumBatch = 100_000

// retention returns how long files are kept after their removal.
func (v *view) retention() (time.Duration, error) {
	kept, err := v.Interval(definition.FileRetention, definition.DefaultFileRetention)
	return max(kept, time.Duration(v.sink.config.Vacuum)), err
}

// vacuumDue is true at intervals, along with a checkpoint or if a tombstone has expired.
func (v *view) vacuumDue(checkpoint bool) bool {
	kept, _ := v.retention() // vacuum reports the error
	if v.sink.config.Vacuum == 0 || time.Since(v.vacuumed) < min(kept, vacuumEvery) {
		return false
	}
	tombstones, oldest := v.state.Tombstones()
	return checkpoint || tombstones > 0 && time.Since(oldest) > kept
}

// vacuum deletes twgd's files that no version within the retention has, and expired log entries. It leaves the files
// of other engines to them, since it cannot keep them from committing one.
func (t *table) vacuum(ctx context.Context) error {
	d := t.known.get()
	if d == nil {
		return nil
	}
	kept, err := (&view{table: t, description: d}).retention()
	if err != nil {
		return err
	}
	var old []objstore.Entry
	err = t.store.EachPage(ctx, ownPrefix(d.Definition), func(page []objstore.Entry) error {
		old = append(old, olderThan(page, kept)...)
		if len(old) < vacuumBatch {
			return nil
		}
		_, err := t.deleteUnused(ctx, d, old)
		old = nil
		return err
	})
	if err != nil {
		return err
	}
	v, err := t.deleteUnused(ctx, d, old)
	if v == nil {
		return err
	}
	if err == nil {
		err = v.cleanLog(ctx)
	}
	t.vacuumed = time.Now()
	return err
}

// olderThan removes the files that were stored within a period from a list.
func olderThan(files []objstore.Entry, period time.Duration) []objstore.Entry {
	return slices.DeleteFunc(files, func(f objstore.Entry) bool { return time.Since(f.Time) <= period })
}

// deleteUnused deletes those of twgd's listed files that no version within the retention has. It returns the version
// that it has used, or nil if there is none, or if the table is no longer that of d.
func (t *table) deleteUnused(ctx context.Context, d *description, listed []objstore.Entry) (*view, error) {
	v, err := t.snapshot(ctx) // after the listing, so that it has the files committed until then
	if err != nil || !v.exists() || v.Metadata.ID != d.Metadata.ID {
		return nil, err
	}
	keys, err := v.unused(ctx, listed)
	if len(keys) == 0 || err != nil {
		return v, err
	}
	if _, err := t.fence(ctx, keys, -1); err != nil {
		return v, err
	}
	return v, t.store.DeleteAll(ctx, keys, nil)
}

// unused returns the keys of the files that a vacuum may delete. It reads the tombstones only if some are old and not in use.
func (v *view) unused(ctx context.Context, listed []objstore.Entry) (keys []string, _ error) {
	kept, err := v.retention()
	if err != nil {
		return nil, err
	}
	inUse := v.inUse()
	listed = slices.DeleteFunc(olderThan(listed, kept), func(f objstore.Entry) bool { return inUse.has(f.Key) })
	if len(listed) == 0 {
		return nil, nil
	}
	needed, err := v.referenced(ctx, time.Now().Add(-kept))
	if err != nil {
		return nil, err
	}
	// A rewrite may still commit a recent staged file, unless it has done so already.
	isStaged := func(f objstore.Entry) bool {
		return strings.Contains(f.Key, lakehouse.StagedMark) && time.Since(f.Time) < definition.DefaultFileRetention
	}
	committed := needed
	if slices.ContainsFunc(listed, isStaged) {
		committed, err = v.referenced(ctx, time.Time{})
		if err != nil {
			return nil, err
		}
	}
	for _, f := range listed {
		if !needed.has(f.Key) && (!isStaged(f) || committed.has(f.Key)) {
			keys = append(keys, f.Key)
		}
	}
	return keys, nil
}

// cleanLog deletes the expired log entries, unless the table keeps them.
func (v *view) cleanLog(ctx context.Context) error {
	kept, err := v.Interval(definition.LogRetention, definition.DefaultLogRetention)
	if err != nil || strings.EqualFold(v.Metadata.Properties["delta.enableExpiredLogCleanup"], "false") {
		return err
	}
	_, err = v.store.Clean(ctx, time.Now().Add(-kept), v.state.Version, v.ProtectedBefore())
	return err
}

// fence makes it safe to delete files that were listed earlier and are not in the table: after its commit, no
// process of twgd commits a file that it has already uploaded. Unless erased is negative, it records that the
// earlier entries up to that version must be deleted. It returns the new version.
func (t *table) fence(ctx context.Context, keys []string, erased int64) (after *view, err error) {
	c := &change{operation: "VACUUM START"}
	err = t.transact(ctx, func(v *view) (*change, error) {
		if !v.exists() {
			return nil, errors.New("it was deleted")
		}
		if i := slices.IndexFunc(keys, v.inUse().has); i >= 0 {
			return nil, fmt.Errorf("%s was committed during the search", keys[i])
		}
		if c.committed {
			after = v.pinned()
			return nil, nil
		}
		if c.txns = map[string]int64{fenceApp: v.state.Version + 1}; erased >= 0 {
			c.txns[erasedApp] = max(min(erased, v.state.Version), v.state.Txn(erasedApp))
		}
		return c, nil
	})
	return after, err
}
