package delta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

var (
	_ sinks.BulkEraser = (*Sink)(nil)
	_ sinks.Sweeper    = (*Sink)(nil)
)

// erasure removes or counts the rows of one table that find selects.
type erasure struct {
	*table
	find   tablesink.Selector
	copied *upsert.Erasure // nil unless the table has one row per key
	result *sinks.EraseResult
}

// copiedFrom returns erasure.copied for the records that pass a filter or are known to match.
func (s *Sink) copiedFrom(f sinks.Filter, rows map[record.Partition]sinks.Sought) *upsert.Erasure {
	if !s.KeepsLatest() {
		return nil
	}
	return upsert.NewErasure(f, rows)
}

// Erase implements sinks.Eraser.
func (s *Sink) Erase(ctx context.Context, p record.Partition, records []sinks.Erased) (sinks.EraseResult, error) {
	results, err := s.EraseAll(ctx, map[record.Partition][]sinks.Erased{p: records})
	return results[p], err
}

// Search implements sinks.Eraser.
func (s *Sink) Search(ctx context.Context, p record.Partition, q sinks.Query) (sinks.EraseResult, error) {
	results, err := s.SearchAll(ctx, q.Filter, map[record.Partition]int64{p: q.Below}, q.Erase)
	return results[p], err
}

// EraseAll implements sinks.BulkEraser. It replaces the files that have the rows. Sweep deletes them and the table's history.
func (s *Sink) EraseAll(ctx context.Context, records map[record.Partition][]sinks.Erased) (map[record.Partition]sinks.EraseResult, error) {
	return tablesink.EraseAll(records, s.tableOf, func(t *table, e *tablesink.Erasure) error {
		return lakehouse.Failure(t, "erase rows from", t.erasure(e).run(ctx, true))
	})
}

// SearchAll implements sinks.BulkEraser.
func (s *Sink) SearchAll(ctx context.Context, f sinks.Filter, below map[record.Partition]int64, erase bool) (map[record.Partition]sinks.EraseResult, error) {
	return tablesink.SearchAll(f, below, s.tableOf, func(t *table, e *tablesink.Erasure) error {
		if erase {
			return lakehouse.Failure(t, "search", t.erasure(e).run(ctx, true))
		}
		return lakehouse.Failure(t, "search", t.count(ctx, e))
	})
}

func (t *table) erasure(e *tablesink.Erasure) *erasure {
	return &erasure{t, e.Find, t.sink.copiedFrom(e.Filter, e.Rows), e.Result}
}

// count is run without removing, and with a count for each partition.
func (t *table) count(ctx context.Context, e *tablesink.Erasure) error {
	s, err := t.scanNow(ctx)
	if err != nil {
		return err
	}
	matches, err := s.Select(ctx, e.Find)
	if len(matches) == 0 || err != nil {
		return err
	}
	return cmp.Or(s.view.checkDelete(), e.Count(ctx, s.Scan, matches))
}

// erasedAtOnce bounds the files of one commit, and so the work that a conflict wastes.
const erasedAtOnce = 32

// run counts the selected rows of the current version, and removes them if remove is set.
func (e *erasure) run(ctx context.Context, remove bool) error {
	affected := e.find
	if remove && e.copied != nil {
		affected = e.copied.Also(e.find)
	}
	for range maxSteps {
		s, err := e.scanNow(ctx)
		if err != nil {
			return err
		}
		matches, err := s.Select(ctx, affected)
		if len(matches) == 0 || err != nil {
			return err
		}
		if err := s.view.checkDelete(); err != nil {
			return err
		}
		if !remove {
			e.result.Rows += visibleIn(matches)
			return nil
		}
		for some := range slices.Chunk(matches, erasedAtOnce) {
			if err = e.remove(ctx, s, some); err != nil {
				break
			}
		}
		if err != nil && !errors.Is(err, errReplaced) {
			return err
		}
	}
	return errReplaced
}

func visibleIn(matches []tablesink.Match) (rows int64) {
	for _, m := range matches {
		rows += m.Visible
	}
	return rows
}

// remove replaces files by copies without the matching rows.
func (e *erasure) remove(ctx context.Context, s *scan, matches []tablesink.Match) error {
	u, rows := s.view.newUpload(), visibleIn(matches)
	defer u.abandon()
	var old []*txlog.Add
	for _, m := range matches {
		old = append(old, s.adds[m.File])
	}
	err := s.addRemainders(ctx, u, matches)
	if err == nil && e.copied != nil {
		rows, err = e.addCleared(ctx, s.view.scanOf(old, s.view.file), u)
	}
	if err == nil {
		err = s.replace(ctx, old, u, true)
	}
	if err == nil {
		e.result.Rows += rows
	}
	return err
}

// addCleared uploads the rows that only lose copied values, and commits the keys of those that are erased. It
// returns the number of these.
func (e *erasure) addCleared(ctx context.Context, s *scan, u *upload) (int64, error) {
	plan, err := e.copied.Plan(ctx, s.Rewriter, s.keyed, e.find)
	if err == nil {
		err = u.addPlanned(ctx, plan)
	}
	if err != nil {
		return 0, err
	}
	return int64(len(plan.Deleted)), s.view.addDeletedKeys(ctx, plan.Deleted)
}

// Sweep implements sinks.Sweeper. It searches the current version and all other Parquet files in the table's folder.
// If an erasure has changed anything, it deletes the earlier log entries, whose statistics have values of rows.
func (s *Sink) Sweep(ctx context.Context, q sinks.SweepQuery) (sinks.EraseResult, error) {
	result, sweeps := sinks.EraseResult{Keys: map[string]bool{}}, map[*table]*sweep{}
	for p, sought := range q.Rows {
		t := s.tableOf(p.Topic)
		if sweeps[t] == nil {
			sweeps[t] = &sweep{erasure{table: t, result: &result}, tablesink.Sweeper{Query: q, Rows: map[record.Partition]sinks.Sought{}, Twins: map[record.Partition]bool{}, Table: t.name, Result: &result}}
		}
		sweeps[t].Rows[p] = sought
	}
	for t, one := range sweeps {
		if err := one.search(ctx); err != nil {
			return result, lakehouse.Failure(t, "search the files of", err)
		}
		if dir, local := s.bucket.Local(); local && q.Erase {
			removeEmptyPartitions(filepath.Join(dir, t.store.Root))
		}
	}
	return result, nil
}

// removeEmptyPartitions removes the folders such as name=Ann that other engines' files have left.
func removeEmptyPartitions(dir string) {
	entries, _ := os.ReadDir(dir) // the sweep has just listed it
	for _, e := range entries {
		if below := filepath.Join(dir, e.Name()); e.IsDir() && (strings.Contains(e.Name(), "=") || e.Name() == "_change_data") {
			removeEmptyPartitions(below)
			_ = os.Remove(below) // fails unless it is empty
		}
	}
}

// sweep is the part of a Sweep that concerns one table.
type sweep struct {
	erasure
	tablesink.Sweeper
}

func (s *sweep) report(location string, rows int64, why string) {
	s.Result.Others = append(s.Result.Others, sinks.OthersFile{Key: fmt.Sprintf("%s (%s)", location, why), Rows: rows})
}

func (s *sweep) search(ctx context.Context) error {
	v, err := s.snapshot(ctx)
	if err != nil || !v.exists() {
		return err
	}
	certain := maps.Clone(s.Rows)
	for p, sought := range s.Rows {
		if s.Twins[p], err = v.offsets.hasTwin(ctx, p, record.Span{To: sought.Below}); err != nil {
			return err
		}
		if s.Query.Partial { // the filter does not suffice for a match
			certain[p] = sinks.Sought{Offsets: sought.Offsets}
		}
	}
	s.copied = s.sink.copiedFrom(s.Query.Filter, certain)
	s.find = func(ctx context.Context, f tablesink.Finder, in tablesink.File, current bool) ([]int64, error) {
		found, _, err := s.Search(ctx, f, in, current)
		return found, err
	}
	if err := s.run(ctx, s.Query.Erase); err != nil {
		return err
	}
	searched := v.state.Version
	listed, err := s.store.List(ctx, "", "")
	if err != nil {
		return err
	}
	if v, err = s.snapshot(ctx); err != nil || !v.exists() { // after the listing, so that it has the files committed until then
		return err
	}
	doomed, err := s.searchHistory(ctx, v, listed)
	if err != nil || !s.Query.Erase {
		return err
	}
	present := v.liveFiles() // some were stored after the listing
	for _, f := range listed {
		present[s.name+"/"+f.Key] = true
	}
	gone := func(r *txlog.Remove) bool {
		return strings.HasPrefix(s.locate(r.Path), s.name+"/") && !present[s.locate(r.Path)]
	}
	due, err := v.hasErasedValues(ctx)
	erased := int64(math.MaxInt64)
	if err == nil && !due && len(doomed) == 0 {
		// A file that was vacuumed cannot be searched, and the log still has its statistics.
		erased, err = s.store.LastRemoval(ctx, searched, gone)
	}
	if err != nil || erased < 0 {
		return err
	}
	for _, key := range doomed {
		delete(present, s.name+"/"+key)
	}
	return s.purge(ctx, doomed, erased, gone)
}

// hasErasedValues reports whether the log still has entries from before an erasure.
func (v *view) hasErasedValues(ctx context.Context) (bool, error) {
	if v.state.Txns[erasedApp] == nil {
		return false, nil
	}
	return v.store.HasUpTo(ctx, v.state.Txn(erasedApp))
}

// liveFiles returns the locations of the version's data files.
func (v *view) liveFiles() map[string]bool {
	live := map[string]bool{}
	for _, a := range v.state.Files {
		live[v.locate(a.Path)] = true
	}
	return live
}

// searchHistory returns the keys of the files outside a version that have selected rows and may be deleted. It reports the others.
func (s *sweep) searchHistory(ctx context.Context, v *view, listed []objstore.Entry) (doomed []string, _ error) {
	live, removed, finder := v.liveFiles(), map[string]bool{}, v.scan().Finder
	for _, r := range v.state.Tombstones {
		removed[v.locate(r.Path)] = true
	}
	for _, f := range dataFiles(listed) {
		location := s.name + "/" + f.Key
		if live[location] {
			continue
		}
		if !strings.HasSuffix(f.Key, ".parquet") { // Trino gives its files no extension
			if magic, err := s.store.ReadRange(ctx, f.Key, 0, 4); err == nil && string(magic) != "PAR1" {
				continue
			}
		}
		file := tablesink.File{Location: location, Size: f.Size, Most: math.MaxInt64, Shared: sharedInPath(f.Key)}
		found, doubtful, err := s.Search(ctx, finder, file, false)
		if err == nil && len(found) == 0 && s.copied != nil {
			found, err = s.copied.Select(ctx, finder, file)
		}
		own := strings.HasPrefix(f.Key, ownPrefix(v.Definition))
		switch {
		case errors.Is(err, objstore.ErrNotFound):
		case parquetfile.Unreadable(err) || errors.Is(err, objstore.ErrPermission):
			s.report(location, -1, "it is not in the current version of "+s.name+", and cannot be read")
		case err != nil:
			return nil, err
		case len(found) > 0 && (own || removed[location]):
			doomed = append(doomed, f.Key)
		case len(found) > 0:
			s.report(location, int64(len(found)), "change data, or a file that another writer has not committed to "+s.name+"; VACUUM deletes it")
		case doubtful:
			s.report(location, -1, "it is not in the current version of "+s.name+", and has rows that are older than raw and cannot be searched")
		}
	}
	return doomed, nil
}

// dataFiles returns the files of a listing that may have rows, and belong neither to the log nor to a table in a subfolder.
func dataFiles(listed []objstore.Entry) []objstore.Entry {
	others := []string{txlog.Dir, deletedFolder}
	for _, f := range listed {
		if folder, _, nested := strings.Cut(f.Key, "/"+txlog.Dir); nested && !slices.Contains(others, folder+"/") {
			others = append(others, folder+"/")
		}
	}
	return slices.DeleteFunc(slices.Clone(listed), func(f objstore.Entry) bool {
		return slices.Contains([]string{".bin", ".crc"}, path.Ext(f.Key)) || f.Size == 0 && path.Ext(f.Key) != ".parquet" ||
			slices.ContainsFunc(others, func(folder string) bool { return strings.HasPrefix(f.Key, folder) })
	})
}

// sharedInPath returns the origin in the folder names of another engine's file. Tombstones need not have partition values.
func sharedInPath(key string) (s datafile.Shared) {
	for folder := range strings.SplitSeq(path.Dir(key), "/") {
		name, value, _ := strings.Cut(folder, "=")
		s.Set(name, txlog.Unescape(value))
	}
	return s
}

// purge deletes files and the versions up to erased, and drops the tombstones of the files that are gone, because a
// path can have partition values. Until it has finished, erasedApp tells the next sweep to repeat it.
func (s *sweep) purge(ctx context.Context, keys []string, erased int64, gone func(*txlog.Remove) bool) error {
	v, err := s.fence(ctx, keys, erased)
	if err != nil {
		return err
	}
	refused := map[string]bool{}
	for _, key := range keys {
		if err := s.store.Delete(ctx, key); errors.Is(err, objstore.ErrPermission) {
			s.report(s.name+"/"+key, -1, "it is not in the current version of "+s.name+"; the store refuses to delete it")
			refused[s.name+"/"+key] = true
		} else if err != nil {
			return err
		}
		if _, local := s.store.Local(); local { // Spark's checksum of the file would keep its folder
			_ = s.store.Delete(ctx, path.Join(path.Dir(key), "."+path.Base(key)+".crc"))
		}
	}
	first := v.state // the earliest version that stays
	if next := v.state.Txn(erasedApp) + 1; next < first.Version {
		if first, err = s.log.StateAt(ctx, next); errors.Is(err, txlog.ErrNoHistory) {
			first = v.state
		} else if err != nil {
			return err
		}
	}
	expired := func(r *txlog.Remove) bool { return gone(r) && !refused[s.locate(r.Path)] }
	first.Expire(expired)
	if err := s.read(ctx, func(now *view) error { now.state.Expire(expired); return nil }); err != nil {
		return err
	}
	if _, err := s.store.AddCheckpoint(ctx, first); err != nil && !errors.Is(err, txlog.ErrUnsure) { // a later purge was faster
		return err
	}
	sidecars, err := s.store.Clean(ctx, time.Now().AddDate(100, 0, 0), first.Version)
	if err != nil && !errors.Is(err, objstore.ErrPermission) {
		return err
	}
	left, err := v.hasErasedValues(ctx)
	if left {
		s.report(s.name+"/"+txlog.Dir, -1, "the statistics in earlier log entries can have erased values, and the entries could not be deleted")
	}
	for _, key := range sidecars {
		s.report(s.name+"/"+key, -1, "its statistics can have erased values, and it may belong to a checkpoint that another writer has not finished")
	}
	return err
}
