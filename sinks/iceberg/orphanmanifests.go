package iceberg

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// An interrupted commit leaves its manifests and their list. Their bounds and partition values can be those of erased
// rows, so an erasure deletes all of them.

// sweepManifests deletes the sink's own manifests and manifest lists that no snapshot references.
func (s *sweeper) sweepManifests(ctx context.Context) error {
	v := s.table.known()
	if !s.Query.Erase || !v.mayDelete() || !v.purges() {
		return nil
	}
	files, err := v.files.List(ctx, v.meta.MetadataPath())
	if errors.Is(err, objstore.ErrPermission) {
		s.Report(v.meta.MetadataPath(), -1, "orphan files in it; the folder cannot be listed")
		return nil
	} else if err != nil {
		return err
	}
	v, files, err = s.table.orphanManifests(ctx, files)
	if err != nil || len(files) == 0 {
		return err
	}
	if err := v.fence(ctx); err != nil {
		return err
	}
	v, files, err = s.table.orphanManifests(ctx, files) // a commit may have come first
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := s.deleteOrphan(ctx, v, f.Key); err != nil {
			return err
		}
	}
	return nil
}

// orphanManifests loads the table, and returns those of the listed files that twgd has written for it and that it does
// not reference.
func (t *table) orphanManifests(ctx context.Context, listed []objstore.Entry) (*view, []objstore.Entry, error) {
	v, err := t.load(ctx)
	if err != nil {
		return nil, nil, err
	}
	used := map[string]bool{} // by name, as in fileSet
	pinned := snapshots.Pinned(v.meta)
	for _, snapshot := range v.meta.Snapshots {
		manifests, err := v.tree.Manifests(ctx, &snapshot)
		needed := snapshot.ID == v.meta.CurrentSnapshotID || pinned[snapshot.ID]
		if err != nil && (needed || !snapshots.Damaged(err)) { // another one may be expiring, or replaced by a repair
			return nil, nil, err
		}
		used[path.Base(snapshot.ManifestList)] = true
		for _, m := range manifests {
			used[path.Base(m.FilePath())] = true
		}
	}
	return v, slices.DeleteFunc(listed, func(f objstore.Entry) bool { return used[path.Base(f.Key)] || !snapshots.WrittenFor(v.meta, f.Key) }), nil
}
