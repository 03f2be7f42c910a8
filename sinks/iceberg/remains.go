package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Versioned reports whether the bucket of a table that the sink has seen keeps deleted files.
func (s *Sink) Versioned(ctx context.Context) bool {
	return slices.ContainsFunc(s.seenTables(), func(t *table) bool {
		v := t.known()
		return v != nil && t.files.Versioned(ctx, v.meta.DataPath())
	})
}

// orphanAge is the age from which an unreferenced file is no longer assumed to be awaiting its commit.
const orphanAge = time.Minute

// reportOrphans reports twgd's data files that have matching rows and that no snapshot references, as after
// a crash between an upload and its commit. They are not deleted, because tables can share a folder.
func (e *erasure) reportOrphans(ctx context.Context, v *view) error {
	listed, err := v.files.List(ctx, v.meta.DataPath(), filePrefix)
	if errors.Is(err, objstore.ErrPermission) {
		e.report(snapshots.Entry{Location: v.meta.DataPath()}, -1, "orphan files in it; the folder cannot be listed")
		return nil
	} else if err != nil {
		return err
	}
	if v, err = v.load(ctx); err != nil { // after the listing, so that it knows the files committed until then
		return err
	}
	referenced, err := v.tree.OnlyIn(ctx, v.meta, v.snapshotsExcept(-1))
	if err != nil {
		return err
	}
	known := make(map[string]bool, len(referenced.Files))
	for _, f := range referenced.Files {
		known[f.Location] = true
	}
	for _, f := range listed {
		if known[f.Key] {
			continue
		}
		entry := snapshots.Entry{Location: f.Key, Size: f.Size, Format: ice.ParquetFile, Most: allOffsets.To}
		switch found, err := e.find(ctx, v, entry); {
		case errors.Is(err, objstore.ErrNotFound):
		case parquetfile.Unreadable(err):
			e.report(entry, -1, "an orphan that cannot be read")
		case err != nil:
			return err
		case len(found) > 0 && time.Since(f.Time).Abs() < orphanAge:
			return fmt.Errorf("%s has matching rows and is not committed; waiting for its writer", f.Key)
		case len(found) > 0:
			e.report(entry, int64(len(found)), "an orphan that "+v.name.String()+" does not reference")
		}
	}
	return nil
}

func (v *view) snapshotsExcept(id int64) (ids []int64) {
	for _, s := range v.meta.Snapshots {
		if s.ID != id {
			ids = append(ids, s.ID)
		}
	}
	return ids
}
