package iceberg

import (
	"context"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// filePrefix starts the names of the data files that twgd writes.
const filePrefix = "twgd-"

// copyPrefix starts the names of those that have rows from another engine's file.
const copyPrefix = filePrefix + "copy-"

// fileTag is the part of a data file's name that identifies its table, since tables can share a folder.
func (v *view) fileTag() string { return digest(v.meta.UUID)[:16] }

// newLocation returns the location of a new file with rows or deletes, without its extension.
func (v *view) newLocation(prefix string) string {
	name := snapshots.UniqueName()
	if v.stage != nil {
		name = v.stage.Tag + "-" + name
	}
	return v.meta.DataPath() + prefix + v.fileTag() + "-" + name
}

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

	named     bool // the files were offered to a committer, whose commits are not in drafts
	landed    bool // review has found one of the drafts in the table
	abandoned bool
}

// add stores the Parquet file in a spool, with its rows in the table's sort order.
func (u *upload) add(ctx context.Context, prefix string, s *datafile.Spool, at datafile.Placement) error {
	wanted := u.view.meta.SortOrder()
	if len(wanted.Fields) == 0 {
		return u.store(ctx, prefix, s, at)
	}
	file, err := s.Open(ctx, "the temporary file")
	if err != nil {
		return err
	}
	order, err := datafile.OrderFor(file.MetaData().Schema, u.view.meta.Schema(), wanted)
	if err != nil { // the specification lets a writer ignore the order
		u.view.warn("writing a data file without the table's sort order", err)
		return u.store(ctx, prefix, s, at)
	}
	at.SortOrder = wanted.ID
	return u.view.sink.shared.Encoder.Rewriter.Sort(ctx, s, order, func(sorted *datafile.Spool) error { return u.store(ctx, prefix, sorted, at) })
}

func (u *upload) store(ctx context.Context, prefix string, s *datafile.Spool, at datafile.Placement) error {
	location := u.view.newLocation(prefix) + ".parquet"
	file, err := s.Open(ctx, "the temporary file")
	if err != nil {
		return err
	}
	entry, err := datafile.Describe(file.MetaData(), u.view.meta.Schema(), u.view.metricsOf, at, location, s.Tell())
	if err != nil {
		return blocked("describe a data file: %v", err)
	}
	if index := u.view.index; index != nil {
		if err := index.Put(tablesink.File{Location: location, Size: s.Tell(), Rows: file.NumRows()}, file, u.view.columns); err != nil {
			return err
		}
	}
	u.files, u.stored = append(u.files, entry), append(u.stored, location)
	return u.view.files.Upload(ctx, location, io.NewSectionReader(s, 0, s.Tell()))
}

// propose stores the manifests of a snapshot that adds the files, and returns the change that commits it.
func (u *upload) propose(ctx context.Context, v *view, edit snapshots.Edit, stated statement) (*catalog.Change, error) {
	return u.proposeIn(ctx, v.meta.Change(), v, edit, stated)
}

// proposeIn is propose for a change that has other updates. v must have its schema and partition specs.
func (u *upload) proposeIn(ctx context.Context, change *catalog.Change, v *view, edit snapshots.Edit, stated statement) (_ *catalog.Change, err error) {
	summary := v.inheritedCoverage()
	maps.Copy(summary, v.nextTimes(stated))
	maps.Copy(summary, edit.Summary)
	edit.Add, edit.Merge, edit.Summary = slices.Concat(u.files, edit.Add), v.sink.config.MergeManifests, summary
	var property string
	var written []string
	if len(stated.Spans) > 0 {
		if edit.Summary[stated.key], property, written, err = v.storeCoverage(ctx, stated.String()); err != nil {
			return nil, err
		}
	}
	draft, err := v.tree.Write(ctx, v.meta, edit)
	if draft.Written = append(draft.Written, written...); err != nil {
		v.remove(ctx, draft.Written)
		return nil, err
	}
	u.drafts = append(u.drafts, draft)
	if property != "" {
		v.setCoverage(change, draft.Snapshot, stated.key, property)
	}
	return change.AddSnapshot(draft.Snapshot), nil
}

// review deletes the manifests of drafts that have provably lost to another commit, and notes whether one has won.
func (u *upload) review(ctx context.Context, v *view) {
	if u != nil && u.view.meta.UUID == v.meta.UUID {
		u.drafts = v.dropLost(ctx, u.drafts)
		u.landed = u.landed || u.committed(v)
	}
}

// committed reports whether the table has one of the drafts.
func (u *upload) committed(v *view) bool {
	return u != nil && slices.ContainsFunc(u.drafts, func(d snapshots.Draft) bool { return v.meta.Snapshot(d.Snapshot.ID) != nil })
}

// reusable reports whether the files have never been in the table, and no fence has made them orphans. If a
// commit was applied and then rolled back, expiry may delete them at any time. Copies are also outdated once the table
// has assigned the row ids that they should keep. Call review first.
func (u *upload) reusable(v *view) bool {
	return u != nil && !u.abandoned && u.view.meta.UUID == v.meta.UUID && v.undecided(u.drafts) &&
		u.view.meta.Properties[fenceKey] == v.meta.Properties[fenceKey] && u.view.hasRowIDs() == v.hasRowIDs()
}

// hasRowIDs is false until the first commit in format version 3.
func (v *view) hasRowIDs() bool { return v.meta.Current() != nil && v.meta.Current().FirstRowID != nil }

// abandon deletes the files, unless the table has taken them. If a commit has named them, it leaves that to settle. If a
// committer may have named them, they are never deleted.
func (u *upload) abandon(ctx context.Context) {
	if u == nil || u.abandoned {
		return
	}
	u.abandoned = true
	if u.landed {
		return
	}
	stored := u.stored
	if u.named {
		stored = nil
	}
	if len(u.drafts) == 0 {
		u.view.remove(ctx, stored)
	} else {
		u.view.await(unsettled{u.view.meta.UUID, stored, slices.Clone(u.drafts)})
	}
}

// remove deletes files that no snapshot references. A failure only leaves an orphan.
func (t *table) remove(ctx context.Context, locations []string) {
	if t.sink.catalog.Service().DeletesFiles {
		return
	}
	for _, location := range locations {
		if err := t.files.Delete(ctx, location); err != nil {
			t.warn("cannot delete an unused file", err)
			return
		}
	}
}
