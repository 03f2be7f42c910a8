package iceberg

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// purgePrefix starts the key of a property that names a purgeList. The commit that expires snapshots
// sets it, so their files are deleted if and only if that commit was applied, even after a crash.
const purgePrefix = "twgd.purge."

// purgeFile starts the name of a purgeList.
const purgeFile = "twgd-purge-"

const purgeVersion = 1

// purgeList is the files that expired snapshots have left. Earlier lists may be among them.
type purgeList struct {
	Version   int      `json:"version"`
	Table     string   `json:"table_uuid"`
	Snapshots []int64  `json:"snapshots"`
	Files     []string `json:"files"`
}

// mayDelete is false for a table whose files are shared with another one, or with versions that the catalog hides.
func (v *view) mayDelete() bool {
	return !v.meta.HiddenHistory && !strings.EqualFold(v.meta.Properties["gc.enabled"], "false")
}

func (v *view) mayExpire() bool {
	return v.sink.config.Snapshots.Keep > 0 && v.mayDelete() && !v.expiryRefused.recent()
}

// outdated returns the snapshots that neither snapshots.keep nor the table's retention policy keeps. It returns none
// unless a snapshot with coverage stays: without one, deleted rows cannot be told from a rollback.
func (v *view) outdated() ([]int64, error) {
	retention, err := snapshots.RetentionOf(v.meta, v.sink.config.Snapshots.Keep)
	if err != nil {
		return nil, err
	}
	ids, writers := retention.Expirable(v.meta, time.Now()), v.writers()
	for s := range v.meta.History(v.meta.CurrentSnapshotID) {
		if slices.Contains(ids, s.ID) {
			break
		}
		if v.ofKeys || slices.ContainsFunc(writers, func(key string) bool { return s.Summary[key] != "" }) {
			return ids, nil
		}
	}
	return nil, nil
}

// superseded returns the snapshots that an erasure expires. It overrides the retention policy.
func (v *view) superseded() ([]int64, error) {
	return snapshots.Retention{Count: 1}.Expirable(v.meta, time.Now()), nil
}

// expire removes the snapshots that choose returns. purge deletes their files. It is no error if the
// catalog refuses, since it then maintains the table itself.
func (t *table) expire(ctx context.Context, choose func(*view) ([]int64, error)) error {
	if t.known().purgeDue() { // shows whether the store permits deletes, before another list is added
		if err := t.purge(ctx); err != nil {
			return err
		}
	}
	var key, list string
	err := t.transact(ctx, t.load, func(v *view) (*catalog.Change, error) {
		if list != "" && v.meta.Properties[key] != "" {
			return nil, nil
		}
		if list != "" { // if the commit was applied after all, another process has used the list already
			t.remove(ctx, []string{list})
			list = ""
		}
		ids, err := choose(v)
		if len(ids) == 0 || !v.mayExpire() {
			return nil, err
		}
		if t.sink.catalog.Service().DeletesFiles {
			return v.meta.Change().RemoveSnapshots(ids), nil
		}
		files, err := v.unreferenced(ctx, ids)
		if err != nil {
			return nil, err
		}
		change := v.meta.Change().RemoveSnapshots(ids)
		if !t.purges() { // one property is enough, however long the store refuses
			for key, earlier := range v.purgeLists() {
				files = append(files, earlier)
				change.RemoveProperty(key)
			}
		}
		name := snapshots.UniqueName()
		key, list = purgePrefix+name, v.ownFile(purgeFile+name)
		data, _ := json.Marshal(purgeList{purgeVersion, v.meta.UUID, ids, files}) // cannot fail
		return change.SetProperty(key, list), t.files.Write(ctx, list, data)
	})
	refused := errors.Is(err, catalog.ErrRefused)
	if !refused && !errors.Is(err, catalog.ErrConflict) {
		return err
	}
	v, failed := t.load(ctx) // fails too if the credentials were refused, and not the change
	if failed != nil {
		return failed
	}
	if list != "" && v.meta.Properties[key] == "" {
		t.remove(ctx, []string{list})
	}
	if !refused {
		return err
	}
	t.expiryRefused.note()
	t.warn("the catalog refuses to expire Iceberg snapshots, so that is left to its own maintenance", err)
	return nil
}

// unreferenced returns the files that are no longer needed without these snapshots.
func (v *view) unreferenced(ctx context.Context, ids []int64) ([]string, error) {
	only, err := v.tree.OnlyIn(ctx, v.meta, ids)
	v.tree.Cache.Forget(v.tree.Store, only.Metadata)
	files := only.Metadata
	for _, e := range only.Files {
		files = append(files, e.Location)
	}
	needed := map[string]bool{} // by coverage file
	for _, s := range v.meta.Snapshots {
		for key, stored := range s.Summary {
			if strings.HasPrefix(key, coveragePrefix) && !inline(stored) {
				needed[stored] = needed[stored] || !slices.Contains(ids, s.ID) || stored == v.meta.Properties[key]
			}
		}
	}
	for location, kept := range needed {
		if !kept {
			files = append(files, location)
		}
	}
	return files, err
}

// purgeLists returns the locations of the pending lists, by property.
func (v *view) purgeLists() map[string]string {
	lists := map[string]string{}
	for key, list := range v.meta.Properties {
		if strings.HasPrefix(key, purgePrefix) {
			lists[key] = list
		}
	}
	return lists
}

// purge deletes the files of all pending lists, including those of other sinks. It is no error if the store
// refuses: the lists stay for a later attempt.
func (t *table) purge(ctx context.Context) error {
	if t.deletionRefused.recent() {
		return nil
	}
	v, err := t.load(ctx)
	if err != nil {
		return err
	}
	for key, list := range v.purgeLists() {
		if err := v.deleteListed(ctx, list); errors.Is(err, objstore.ErrPermission) {
			t.deletionRefused.note()
			t.warn("the store refuses to delete the files of expired Iceberg snapshots; permit it, or remove orphan files with another tool", err)
			return nil
		} else if err != nil {
			return err
		}
		if err := t.setProperties(ctx, map[string]string{key: ""}); err != nil {
			return err
		}
	}
	return nil
}

func (v *view) deleteListed(ctx context.Context, location string) error {
	// The properties may have been copied from another table.
	if !v.meta.Owns(location) || v.sink.catalog.Service().DeletesFiles {
		return nil
	}
	data, err := v.files.Read(ctx, location)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	var list purgeList
	if err := json.Unmarshal(data, &list); err != nil || list.Version != purgeVersion {
		return blocked("%s is corrupt or from a newer release; deleting it leaves the files that it lists as orphans", location)
	}
	if list.Table != v.meta.UUID || slices.ContainsFunc(list.Snapshots, func(id int64) bool { return v.meta.Snapshot(id) != nil }) {
		list.Files = nil
	}
	const parallel = 8
	err = objstore.Ahead(ctx, parallel, parallel, list.Files, func(string) int64 { return 1 }, func(ctx context.Context, file string) (none struct{}, err error) {
		if strings.HasPrefix(path.Base(file), purgeFile) {
			err = v.deleteListed(ctx, file)
		} else if v.meta.Owns(file) {
			err = v.files.Delete(ctx, file)
		}
		return none, err
	}, func(struct{}) error { return nil })
	if err != nil {
		return err
	}
	return v.files.Delete(ctx, location)
}
