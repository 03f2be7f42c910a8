package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

var _ sinks.BulkEraser = (*Sink)(nil)

// erasure removes or counts the rows that find selects.
type erasure struct {
	table  *table
	find   tablesink.Selector
	result *sinks.EraseResult
	copied *upsert.Erasure // nil unless the table has one row per key
}

// copiedFrom returns erasure.copied for the records that pass a filter or are known to match.
func (s *Sink) copiedFrom(f sinks.Filter, rows map[record.Partition]sinks.Sought) *upsert.Erasure {
	if !s.KeepsLatest() {
		return nil
	}
	return upsert.NewErasure(f, rows)
}

// affected selects the rows that find does, and those with values that were copied from them.
func (e *erasure) affected() tablesink.Selector {
	if e.copied == nil {
		return e.find
	}
	return e.copied.Also(e.find)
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

// EraseAll implements sinks.BulkEraser. It rewrites the files that have the rows. If older snapshots still reference
// such files, it expires them, or reports the files if it may not. Sweep finds the files of no snapshot.
func (s *Sink) EraseAll(ctx context.Context, records map[record.Partition][]sinks.Erased) (map[record.Partition]sinks.EraseResult, error) {
	return tablesink.EraseAll(records, s.tableOf, func(t *table, e *tablesink.Erasure) error {
		return lakehouse.Failure(t, "erase rows from", t.erasure(e).run(ctx))
	})
}

// SearchAll implements sinks.BulkEraser.
func (s *Sink) SearchAll(ctx context.Context, f sinks.Filter, below map[record.Partition]int64, erase bool) (map[record.Partition]sinks.EraseResult, error) {
	return tablesink.SearchAll(f, below, s.tableOf, func(t *table, e *tablesink.Erasure) error {
		if erase {
			return lakehouse.Failure(t, "search", t.erasure(e).run(ctx))
		}
		return lakehouse.Failure(t, "search", t.count(ctx, e))
	})
}

func (t *table) erasure(e *tablesink.Erasure) *erasure {
	return &erasure{t, e.Find, e.Result, t.sink.copiedFrom(e.Filter, e.Rows)}
}

func (t *table) count(ctx context.Context, e *tablesink.Erasure) error {
	v, err := t.Current(ctx)
	if v == nil || err != nil {
		return err
	}
	s := v.Rows()
	matches, err := s.Select(ctx, e.Find)
	if err != nil {
		return err
	}
	return e.Count(ctx, s, matches)
}

// match is a data file with matching rows.
type match struct {
	snapshots.Entry
	drop    []int64 // the matching rows, and those that were deleted before
	visible int64   // matching rows that readers see
}

// withEntries adds the manifest entries to the matches of s.rows.
func (s *scan) withEntries(matches []tablesink.Match) (out []match) {
	for _, m := range matches {
		out = append(out, match{s.data[m.File], m.Drop, m.Visible})
	}
	return out
}

func (e *erasure) count(ctx context.Context) error {
	s, err := e.table.current(ctx)
	if s == nil || err != nil {
		return err
	}
	matches, err := s.rows.Select(ctx, e.find)
	for _, m := range matches {
		e.result.Rows += m.Visible
	}
	return err
}

// erasedAtOnce bounds the files of one commit, and so the work that a conflict wastes.
const erasedAtOnce = 32

func (e *erasure) run(ctx context.Context) error {
	for range maxSteps {
		s, err := e.table.current(ctx)
		if s == nil || err != nil {
			return err
		}
		matches, err := s.rows.Select(ctx, e.affected())
		if len(matches) == 0 && err == nil {
			return e.finish(ctx, s)
		}
		for some := range slices.Chunk(s.withEntries(matches), erasedAtOnce) {
			if err = e.rewrite(ctx, s, some); err != nil {
				break
			}
		}
		if err != nil && !errors.Is(err, snapshots.ErrNotLive) {
			return err
		}
	}
	return errors.New("other commits keep replacing the affected files")
}

// finish removes what is left of the rows once no data file of the scanned snapshot has them.
func (e *erasure) finish(ctx context.Context, s *scan) (err error) {
	v := s.view
	if len(s.deletes) > 0 {
		if v, err = v.dropDanglingDeletes(ctx); err != nil {
			return err
		}
	}
	return e.eraseHistory(ctx, v)
}

// rewrite replaces files by copies without the matching rows.
func (e *erasure) rewrite(ctx context.Context, s *scan, matches []match) error {
	if err := s.track(ctx, matches); err != nil {
		return err
	}
	u := &upload{view: s.view}
	defer u.abandon(ctx)
	var replaced []snapshots.Entry
	var rows int64
	gone := removal{}
	for _, m := range matches {
		index, err := s.rows.Index(ctx, fileOf(m.Entry), record.NewSpanSet(allOffsets))
		if err == nil {
			err = u.addCopy(ctx, m.Entry, m.drop)
		}
		if err != nil {
			return err
		}
		dropped := slices.Sorted(slices.Values(m.drop))
		for origin, runs := range index {
			gone.add(origin, datafile.Offsets(runs).Difference(datafile.Offsets(datafile.Without(runs, dropped))))
		}
		replaced, rows = append(replaced, m.Entry), rows+m.visible
	}
	if e.copied != nil {
		var err error
		if rows, err = e.addCleared(ctx, s, replaced, u); err != nil {
			return err
		}
	}
	if err := s.replace(ctx, "overwrite", replaced, u, gone); err != nil {
		return err
	}
	e.result.Rows += rows
	return nil
}

// addCleared uploads the rows of some files that only lose copied values, and commits the keys of those that are
// erased. It returns the number of these.
func (e *erasure) addCleared(ctx context.Context, s *scan, files []snapshots.Entry, u *upload) (int64, error) {
	plan, err := e.copied.Plan(ctx, s.sink.shared.Encoder.Rewriter, s.keyed(files), e.find)
	if err == nil {
		err = u.addPlanned(ctx, plan)
	}
	if err != nil {
		return 0, err
	}
	return int64(len(plan.Deleted)), s.addDeletedKeys(ctx, plan.Deleted)
}

func (e *erasure) report(location string, rows int64, why string) {
	e.result.Others = append(e.result.Others, sinks.OthersFile{Key: fmt.Sprintf("%s (%s)", location, why), Rows: rows})
}

func (v *view) whyInHistory() string {
	if v.meta.HiddenHistory {
		return v.whyUnreferenced()
	}
	if v.sink.catalog.Service().Expires || v.expiryRefused.recent() {
		return "in older snapshots of " + v.name.String() + ", until the catalog expires them"
	}
	return "in older snapshots, tags or branches of " + v.name.String() + ", which must be expired"
}

// eraseHistory deals with the matching rows in files that only other snapshots than the current one
// reference, and with their values in manifests. It does not depend on this call having rewritten anything, so it
// completes an interrupted one.
func (e *erasure) eraseHistory(ctx context.Context, v *view) error {
	v.expiryRefused.clear() // the request may be repeated because a permission was granted
	v.deletionRefused.clear()
	left, err := e.inHistory(ctx, v)
	found := left
	if err == nil {
		err = v.track(ctx, left)
	}
	if err != nil {
		return err
	}
	traces, err := v.traces(ctx)
	if err != nil {
		return err
	}
	affected := len(left)+len(traces) > 0
	if affected {
		if v, err = v.dropDeletedValues(ctx); err != nil {
			return err
		}
	}
	if affected && v.mayExpire() {
		if err := v.expire(ctx, (*view).superseded); err != nil {
			return err
		}
		if v, err = v.load(ctx); err != nil {
			return err
		}
		if left, err = e.inHistory(ctx, v); err != nil {
			return err
		}
		if traces, err = v.traces(ctx); err != nil {
			return err
		}
	}
	for _, manifest := range traces {
		e.report(manifest, -1, "a manifest with the partition values of erased rows, "+v.whyInHistory())
	}
	for _, m := range left {
		e.report(m.Location, int64(len(m.drop)), v.whyInHistory())
	}
	if err := v.purge(ctx); err != nil || v.purges() {
		return err
	}
	for _, m := range found {
		if !slices.ContainsFunc(left, func(l match) bool { return l.Location == m.Location }) {
			e.report(m.Location, int64(len(m.drop)), v.whyUndeleted())
		}
	}
	return nil
}

func (v *view) whyUndeleted() string {
	if service := v.sink.catalog.Service(); service.DeletesFiles {
		return v.whyUnreferenced() + ", until " + service.Title + " removes unreferenced files"
	}
	return v.whyUnreferenced() + "; the store refuses to delete it"
}

func (e *erasure) inHistory(ctx context.Context, v *view) ([]match, error) {
	var others []int64
	for _, s := range v.meta.Snapshots {
		if s.ID != v.meta.CurrentSnapshotID {
			others = append(others, s.ID)
		}
	}
	old, err := v.tree.OnlyIn(ctx, v.meta, others)
	if err != nil {
		return nil, err
	}
	return e.matchesIn(ctx, v, old.Files)
}

// matchesIn returns those of the files of old snapshots that exist and have matching rows.
func (e *erasure) matchesIn(ctx context.Context, v *view, files []snapshots.Entry) (out []match, err error) {
	for _, entry := range files {
		if entry.Content != ice.EntryContentData {
			continue
		}
		found, err := e.affected()(ctx, v.finder(), fileOf(entry), false)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return nil, err
		}
		if len(found) > 0 {
			out = append(out, match{Entry: entry, drop: found})
		}
	}
	return out, nil
}
