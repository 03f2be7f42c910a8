package iceberg

import (
	"context"
	"io"
	"path"
	"slices"
	"strings"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/datafile"
)

// filePrefix starts the names of the data files that twgd writes.
const filePrefix = "twgd-"

// copyPrefix starts the names of those that have rows from another engine's file.
const copyPrefix = filePrefix + "copy-"

// foreignRows reports whether another engine may have written the rows of a data file.
func foreignRows(location string) bool {
	return !ours(location) || strings.HasPrefix(path.Base(location), copyPrefix)
}

// upload is data files on their way into a snapshot. It tracks the commits that have named them, to
// know when they may be deleted or named again. All methods but add and propose accept a nil upload.
type upload struct {
	view   *view // for which the files were made
	files  []ice.DataFile
	stored []string          // locations, including that of a write that failed
	drafts []snapshots.Draft // that were proposed and are not known to be lost

	abandoned bool
}

// add stores the Parquet file in a spool.
func (u *upload) add(ctx context.Context, prefix string, s *datafile.Spool, at datafile.Placement) error {
	location := u.view.meta.DataPath() + prefix + snapshots.UniqueName() + ".parquet"
	file, err := s.Open(ctx, "the temporary file")
	if err != nil {
		return err
	}
	entry, err := datafile.Describe(file.MetaData(), u.view.meta.Schema(), at, location, s.Tell())
	if err != nil {
		return blocked("describe a data file: %v", err)
	}
	u.files, u.stored = append(u.files, entry), append(u.stored, location)
	return u.view.files.Upload(ctx, location, io.NewSectionReader(s, 0, s.Tell()))
}

// propose stores the manifests of a snapshot that adds the files, and returns the change that commits it.
// If key is not empty, the snapshot has this new coverage.
func (u *upload) propose(ctx context.Context, v *view, edit snapshots.Edit, key, covered string) (*catalog.Change, error) {
	edit.Add, edit.Merge, edit.Summary = u.files, v.sink.config.MergeManifests, v.inheritedCoverage()
	change, written := v.meta.Change(), []string(nil)
	if key != "" {
		summary, property, file, err := v.storeCoverage(ctx, covered)
		if err != nil {
			return nil, err
		}
		edit.Summary[key], written = summary, file
		change.SetProperty(key, property)
	}
	draft, err := v.tree.Write(ctx, v.meta, edit)
	if draft.Written = append(draft.Written, written...); err != nil {
		v.remove(ctx, draft.Written)
		return nil, err
	}
	u.drafts = append(u.drafts, draft)
	return change.AddSnapshot(draft.Snapshot), nil
}

// review deletes the manifests of drafts that have provably lost to another commit.
func (u *upload) review(ctx context.Context, v *view) {
	if u == nil || u.view.meta.UUID != v.meta.UUID {
		return
	}
	u.drafts = slices.DeleteFunc(u.drafts, func(d snapshots.Draft) bool {
		lost := d.Lost(v.meta)
		if lost {
			v.remove(ctx, d.Written)
		}
		return lost
	})
}

// committed reports whether the table has one of the drafts.
func (u *upload) committed(v *view) bool {
	return u != nil && slices.ContainsFunc(u.drafts, func(d snapshots.Draft) bool { return v.meta.Snapshot(d.Snapshot.ID) != nil })
}

// reusable reports whether the files have never been in the table. If a commit was applied and then
// rolled back, expiry may delete them at any time. Call review first.
func (u *upload) reusable(v *view) bool {
	return u != nil && !u.abandoned && u.view.meta.UUID == v.meta.UUID &&
		!slices.ContainsFunc(u.drafts, func(d snapshots.Draft) bool { return d.Snapshot.SequenceNumber <= v.meta.LastSequenceNumber })
}

// abandon deletes the files unless a commit that names them has succeeded or still may.
func (u *upload) abandon(ctx context.Context) {
	if u != nil && len(u.drafts) == 0 {
		u.view.remove(ctx, u.stored)
		u.stored, u.abandoned = nil, true
	}
}

// remove deletes files that no snapshot references. A failure only leaves an orphan.
func (t *table) remove(ctx context.Context, locations []string) {
	for _, location := range locations {
		if err := t.files.Delete(ctx, location); err != nil {
			t.warn("cannot delete an unused file", err)
			return
		}
	}
}
