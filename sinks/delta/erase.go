package delta

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

var (
	_ sinks.Eraser  = (*Sink)(nil)
	_ sinks.Sweeper = (*Sink)(nil)
)

// Erase implements sinks.Eraser. It replaces the files that have the rows. Sweep deletes them and the table's history.
func (s *Sink) Erase(ctx context.Context, p record.Partition, records []sinks.Erased) (result sinks.EraseResult, _ error) {
	t := s.tableOf(p.Topic)
	err := t.erase(ctx, tablesink.SelectRecords(p, records), true, &result)
	return result, t.failure("erase rows from", err)
}

// Search implements sinks.Eraser.
func (s *Sink) Search(ctx context.Context, p record.Partition, q sinks.Query) (result sinks.EraseResult, _ error) {
	t := s.tableOf(p.Topic)
	err := t.erase(ctx, tablesink.SelectQuery(p, q, &result), q.Erase, &result)
	return result, t.failure("search", err)
}

// erasedAtOnce bounds the files of one commit, and so the work that a conflict wastes.
const erasedAtOnce = 32

// erase counts the selected rows of the current version, and removes them if remove is set.
func (t *table) erase(ctx context.Context, find tablesink.Selector, remove bool, result *sinks.EraseResult) error {
	for range maxSteps {
		s, err := t.scanNow(ctx)
		if err != nil {
			return err
		}
		matches, err := s.Select(ctx, find)
		if len(matches) == 0 || err != nil {
			return err
		}
		if err := s.view.checkDelete(); err != nil {
			return err
		}
		for some := range slices.Chunk(matches, erasedAtOnce) {
			if remove {
				err = s.remove(ctx, some)
			}
			if err != nil {
				break
			}
			for _, m := range some {
				result.Rows += m.Visible
			}
		}
		if !remove || err != nil && !errors.Is(err, errReplaced) {
			return err
		}
	}
	return errReplaced
}

// remove replaces files by copies without the matching rows.
func (s *scan) remove(ctx context.Context, matches []tablesink.Match) error {
	c := &change{operation: "DELETE", upload: s.view.newUpload()}
	defer c.upload.abandon()
	for _, m := range matches {
		c.remove = append(c.remove, s.adds[m.File])
	}
	if err := s.addRemainders(ctx, c.upload, matches); err != nil {
		return err
	}
	return s.view.replace(ctx, c)
}

// Sweep implements sinks.Sweeper. It searches the current version and all other Parquet files in the table's folder.
// If an erasure has changed anything, it deletes the earlier log entries, whose statistics have values of rows.
func (s *Sink) Sweep(ctx context.Context, q sinks.SweepQuery) (sinks.EraseResult, error) {
	result, sweeps := sinks.EraseResult{Keys: map[string]bool{}}, map[*table]*sweep{}
	for p, sought := range q.Rows {
		t := s.tableOf(p.Topic)
		if sweeps[t] == nil {
			sweeps[t] = &sweep{t, tablesink.Sweeper{Query: q, Rows: map[record.Partition]sinks.Sought{}, Twins: map[record.Partition]bool{}, Table: t.name, Result: &result}}
		}
		sweeps[t].Rows[p] = sought
	}
	for t, one := range sweeps {
		if err := one.run(ctx); err != nil {
			return result, t.failure("search the files of", err)
		}
	}
	return result, nil
}

// sweep is the part of a Sweep that concerns one table.
type sweep struct {
	*table
	tablesink.Sweeper
}

func (s *sweep) report(location string, rows int64, why string) {
	s.Result.Others = append(s.Result.Others, sinks.OthersFile{Key: fmt.Sprintf("%s (%s)", location, why), Rows: rows})
}

func (s *sweep) run(ctx context.Context) error {
	v, err := s.snapshot(ctx)
	if err != nil || !v.exists() {
		return err
	}
	for p, sought := range s.Rows {
		if s.Twins[p], err = v.offsets.hasTwin(ctx, p, record.Span{To: sought.Below}); err != nil {
			return err
		}
	}
	err = s.erase(ctx, func(ctx context.Context, f tablesink.Finder, in tablesink.File, current bool) ([]int64, error) {
		found, _, err := s.Search(ctx, f, in, current)
		return found, err
	}, s.Query.Erase, s.Result)
	if err != nil {
		return err
	}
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
	if erased := v.state.Txn(erasedApp); len(doomed) == 0 && (erased == 0 || !slices.ContainsFunc(listed, func(f objstore.Entry) bool { return txlog.IsUpTo(f.Key, erased) })) {
		return nil
	}
	return s.purge(ctx, doomed)
}

// searchHistory returns the keys of the files outside a version that have selected rows and may be deleted. It reports the others.
func (s *sweep) searchHistory(ctx context.Context, v *view, listed []objstore.Entry) (doomed []string, _ error) {
	live, removed, finder := map[string]bool{}, map[string]bool{}, v.scan().Finder
	for _, a := range v.state.Files {
		live[v.locate(a.Path)] = true
	}
	for _, r := range v.state.Tombstones {
		removed[v.locate(r.Path)] = true
	}
	for _, f := range dataFiles(listed) {
		location := s.name + "/" + f.Key
		if live[location] {
			continue
		}
		found, doubtful, err := s.Search(ctx, finder, tablesink.File{Location: location, Size: f.Size, Most: math.MaxInt64, Shared: sharedInPath(f.Key)}, false)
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

// dataFiles returns the Parquet files of a listing that belong neither to the log nor to a table in a subfolder.
func dataFiles(listed []objstore.Entry) []objstore.Entry {
	others := []string{txlog.Dir}
	for _, f := range listed {
		if folder, _, nested := strings.Cut(f.Key, "/"+txlog.Dir); nested && !slices.Contains(others, folder+"/") {
			others = append(others, folder+"/")
		}
	}
	return slices.DeleteFunc(slices.Clone(listed), func(f objstore.Entry) bool {
		return !strings.HasSuffix(f.Key, ".parquet") || slices.ContainsFunc(others, func(folder string) bool { return strings.HasPrefix(f.Key, folder) })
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

// purge deletes files and all earlier versions. Until it has finished, erasedApp tells the next sweep to repeat it.
func (s *sweep) purge(ctx context.Context, keys []string) error {
	v, err := s.fence(ctx, keys, true)
	if err != nil {
		return err
	}
	deleted := map[string]bool{}
	for _, key := range keys {
		if err := s.store.Delete(ctx, key); errors.Is(err, objstore.ErrPermission) {
			s.report(s.name+"/"+key, -1, "it is not in the current version of "+s.name+"; the store refuses to delete it")
		} else if deleted[s.name+"/"+key] = true; err != nil {
			return err
		}
	}
	err = s.read(ctx, func(now *view) error { // a path can have partition values
		now.state.Expire(func(r *txlog.Remove) bool { return deleted[s.locate(r.Path)] })
		return nil
	})
	v.state.Expire(func(r *txlog.Remove) bool { return deleted[s.locate(r.Path)] })
	if err != nil {
		return err
	}
	last, err := s.store.WriteCheckpoint(ctx, v.state, v.state.Version)
	if err != nil {
		return err
	}
	sidecars, err := s.store.Clean(ctx, time.Now().AddDate(100, 0, 0), last)
	if errors.Is(err, objstore.ErrPermission) {
		s.report(s.name+"/"+txlog.Dir, -1, "the statistics in earlier log entries can have erased values; the store refuses to delete them")
		return nil
	}
	for _, key := range sidecars {
		s.report(s.name+"/"+key, -1, "its statistics can have erased values, and it may belong to a checkpoint that another writer has not finished")
	}
	return err
}
