package iceberg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

var _ sinks.Sweeper = (*Sink)(nil)

// Versioned reports whether the bucket of a table that the sink has seen keeps deleted files.
func (s *Sink) Versioned(ctx context.Context) bool {
	return slices.ContainsFunc(s.shared.Seen(), func(t lakehouse.Table) bool {
		v := t.(*table).known()
		return v.files.Versioned(ctx, v.meta.DataPath())
	})
}

// Sweep implements sinks.Sweeper. It searches the current snapshot, to which a rollback can return erased rows,
// the other snapshots, and the files that no snapshot references.
func (s *Sink) Sweep(ctx context.Context, q sinks.SweepQuery) (sinks.EraseResult, error) {
	result, sweeps := sinks.EraseResult{Keys: map[string]bool{}}, map[*table]*sweeper{}
	for p, sought := range q.Rows {
		t := s.tableOf(p.Topic)
		if sweeps[t] == nil {
			sweeps[t] = &sweeper{erasure: erasure{table: t, result: &result}, doubtful: map[string]bool{},
				Sweeper: tablesink.Sweeper{Query: q, Rows: map[record.Partition]sinks.Sought{}, Table: t.name.String(), Result: &result}}
		}
		sweeps[t].Rows[p] = sought
	}
	for t, one := range sweeps {
		if err := one.run(ctx); err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return result, lakehouse.Failure(t, "search the files of", err)
		}
	}
	return result, nil
}

// sweeper is an erasure of the rows that a request selects in all source partitions of one table.
type sweeper struct {
	erasure
	tablesink.Sweeper
	doubtful map[string]bool // files with rows that are older than raw and cannot be searched
}

func (s *sweeper) run(ctx context.Context) error {
	v, err := s.table.load(ctx)
	if err != nil {
		return err
	}
	s.Twins = map[record.Partition]bool{}
	for p, sought := range s.Rows {
		if s.Twins[p], err = v.hasTwin(ctx, p, record.Span{To: sought.Below}); err != nil {
			return err
		}
	}
	rows := maps.Clone(s.Rows)
	for p, sought := range rows {
		if s.Query.Partial { // the filter does not suffice for a match
			rows[p] = sinks.Sought{Offsets: sought.Offsets}
		}
	}
	s.copied = s.table.sink.copiedFrom(s.Query.Filter, rows)
	s.find = func(ctx context.Context, v tablesink.Finder, in tablesink.File, current bool) ([]int64, error) {
		found, doubtful, err := s.Search(ctx, v, in, current)
		if doubtful && !current { // Search reports the current ones
			s.doubtful[in.Location] = true
		}
		return found, err
	}
	if s.Query.Erase {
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

// unsearchable reports whether an error concerns one file, and trying again would not help.
func unsearchable(err error) bool {
	return parquetfile.Unreadable(err) || errors.Is(err, objstore.ErrPermission) || errors.Is(err, objstore.ErrArchived)
}
