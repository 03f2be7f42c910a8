package iceberg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

var _ sinks.Sweeper = (*Sink)(nil)

// Versioned reports whether the bucket of a table that the sink has seen keeps deleted files.
func (s *Sink) Versioned(ctx context.Context) bool {
	return slices.ContainsFunc(s.seenTables(), func(t *table) bool {
		v := t.known()
		return v != nil && t.files.Versioned(ctx, v.meta.DataPath())
	})
}

// Sweep implements sinks.Sweeper. It searches the current snapshot, to which a rollback can return erased rows,
// the other snapshots, and the files that no snapshot references.
func (s *Sink) Sweep(ctx context.Context, q sinks.SweepQuery) (sinks.EraseResult, error) {
	result, sweeps := sinks.EraseResult{Keys: map[string]bool{}}, map[*table]*sweeper{}
	for p, sought := range q.Rows {
		t := s.tableOf(p.Topic)
		if sweeps[t] == nil {
			sweeps[t] = &sweeper{erasure: erasure{table: t, result: &result}, query: q, rows: map[record.Partition]sinks.Sought{}, doubtful: map[string]bool{}}
		}
		sweeps[t].rows[p] = sought
	}
	for t, one := range sweeps {
		if err := one.run(ctx); err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return result, t.failure("search the files of", err)
		}
	}
	return result, nil
}

// sweeper is an erasure of the rows that a request selects in all source partitions of one table.
type sweeper struct {
	erasure
	query sinks.SweepQuery
	rows  map[record.Partition]sinks.Sought

	twins    map[record.Partition]bool // those whose rows only their ids tell from another partition's
	doubtful map[string]bool           // files with rows that are older than raw and cannot be searched
}

func (s *sweeper) run(ctx context.Context) error {
	v, err := s.table.load(ctx)
	if err != nil {
		return err
	}
	s.twins = map[record.Partition]bool{}
	for p, sought := range s.rows {
		if s.twins[p], err = v.hasTwin(ctx, p, record.Span{To: sought.Below}); err != nil {
			return err
		}
	}
	s.find = func(ctx context.Context, v *view, in snapshots.Entry, current bool) ([]int64, error) {
		found, doubtful, err := s.search(ctx, v, in, current)
		if doubtful && !current { // Search reports the current ones
			s.doubtful[in.Location] = true
		}
		return found, err
	}
	if s.query.Erase {
		err = s.erasure.run(ctx)
	} else {
		err = s.predict(ctx, v)
	}
	if err == nil {
		err = s.sweepOrphans(ctx)
	}
	if err == nil && s.table.deletionRefused.recent() {
		for _, list := range s.table.known().purgeLists() {
			s.report(list, -1, "it lists files of expired snapshots, including manifests that can have erased values; the store refuses to delete them")
		}
	}
	if err == nil && len(s.doubtful) > 0 {
		s.report(v.meta.DataPath(), -1, fmt.Sprintf("%s outside the current snapshot, such as %s, with rows that are older than raw and cannot be searched",
			plural.Count(len(s.doubtful), "file"), slices.Min(slices.Collect(maps.Keys(s.doubtful)))))
	}
	return err
}

// predict counts the current rows that only a sweep finds, and reports the files of the table's snapshots
// that an erasure would have to leave.
func (s *sweeper) predict(ctx context.Context, v *view) error {
	if err := s.count(ctx); err != nil {
		return err
	}
	pinned := snapshots.Pinned(v.meta)
	expirable, _ := v.superseded()
	staying, err := v.entriesOf(ctx, func(id int64) bool {
		return !v.mayExpire() || !v.purges() || pinned[id] || id != v.meta.CurrentSnapshotID && !slices.Contains(expirable, id)
	})
	if err != nil {
		return err
	}
	left, err := s.matchesIn(ctx, v, staying)
	if err != nil {
		return err
	}
	current, err := v.tree.Data(ctx, v.meta.Current())
	inUse := newFileSet(current)
	for _, m := range left {
		why := v.whyInHistory()
		if v.mayExpire() && !v.purges() {
			why = v.whyUndeleted()
		}
		if inUse.has(m.Location) {
			why = "do not delete it yet: the table uses it now, and the erasure would leave it " + why
		}
		s.report(m.Location, int64(len(m.drop)), why)
	}
	return err
}

// candidates are the rows of a file that a query concerns, named after the fields of sinks.Sought.
type candidates struct{ all, known, below, older []datafile.Run }

func (s *sweeper) candidates(ctx context.Context, v *view, in snapshots.Entry, current, reported bool) (c candidates, err error) {
	for p, sought := range s.rows {
		if current && (s.twins[p] || s.query.Partial && !reported) {
			continue
		}
		below, older := record.NewSpanSet(record.Span{To: sought.Below}), record.NewSpanSet(record.Span{To: sought.Older})
		if current && !s.query.Erase { // the caller has counted the others
			below = below.Difference(older).Difference(sought.Offsets)
		}
		wanted := below.Clone()
		if wanted.Union(sought.Offsets); reported {
			wanted.Add(allOffsets)
		}
		runs, err := v.runs(ctx, in, datafile.OriginOf(p), wanted)
		if err != nil {
			return c, err
		}
		c.all, c.known = append(c.all, runs...), append(c.known, datafile.Within(runs, sought.Offsets)...)
		c.below, c.older = append(c.below, datafile.Within(runs, below)...), append(c.older, datafile.Within(runs, older)...)
	}
	return c, nil
}

// search returns the positions of the selected rows in a file. doubtful means that it has rows that are
// older than raw and may be selected too.
//
// The rows of a current file are about to be erased, so only an exact match counts there. In other files a
// false match costs at most history.
func (s *sweeper) search(ctx context.Context, v *view, in snapshots.Entry, current bool) (found []int64, doubtful bool, err error) {
	reported := s.reported(in.Location)
	c, err := s.candidates(ctx, v, in, current, reported)
	if len(c.all) == 0 || err != nil {
		return nil, false, err
	}
	// This opens the file even without such rows, and so notices if only its cached index is left.
	found, blind, err := s.applyFilter(ctx, v, in, c.below)
	if err != nil {
		return nil, false, err
	}
	if doubtful = blind && len(c.older) > 0; s.query.Partial {
		doubtful, found = doubtful || len(found) > 0, nil
	}
	suspect := reported && (blind || s.query.Partial)
	switch {
	case current && suspect:
		s.report(in.Location, -1, "an earlier request has left it, and it is in the current snapshot of "+v.name.String()+" again")
	case suspect:
		found = datafile.Positions(c.all)
	case !current:
		found = slices.Compact(slices.Sorted(slices.Values(append(found, datafile.Positions(c.known)...))))
	}
	return found, doubtful, nil
}

// applyFilter returns the positions of the rows in runs that pass the filter. blind means that the file lacks
// a column of the filter.
func (s *sweeper) applyFilter(ctx context.Context, v *view, in snapshots.Entry, runs []datafile.Run) (passed []int64, blind bool, err error) {
	keys := s.result.Keys
	if s.query.Partial {
		keys = map[string]bool{}
	}
	passed, err = v.filter(ctx, in, runs, passes(s.query.Filter, keys, func(parquetfile.RowAt) { blind = true }))
	return passed, blind, err
}

// reported reports whether an earlier request has left a file.
func (s *sweeper) reported(location string) bool {
	i, _ := slices.BinarySearch(s.query.Reported, location+" (")
	return i < len(s.query.Reported) && strings.HasPrefix(s.query.Reported[i], location+" (")
}

// unsearchable reports whether an error concerns one file, and trying again would not help.
func unsearchable(err error) bool {
	return parquetfile.Unreadable(err) || errors.Is(err, objstore.ErrPermission) || errors.Is(err, objstore.ErrArchived)
}
