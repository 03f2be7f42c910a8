package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/parquet/file"
	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

var _ sinks.Eraser = (*Sink)(nil)

// erasure removes or counts the rows of one source partition that pass a test.
type erasure struct {
	table   *table
	origin  datafile.Origin
	offsets record.SpanSet
	test    func(*view) rowTest
	result  sinks.EraseResult
}

// Erase implements sinks.Eraser. It rewrites the files that have the rows. If older snapshots still reference
// such files, it expires them, or reports the files if it may not.
func (s *Sink) Erase(ctx context.Context, p record.Partition, records []sinks.Erased) (sinks.EraseResult, error) {
	e, ids := erasure{table: s.tableOf(p.Topic), origin: datafile.OriginOf(p)}, map[record.ID]bool{}
	for _, r := range records {
		ids[r.ID] = true
		e.offsets.Add(record.Span{From: r.Offset, To: r.Offset + 1})
	}
	e.test = func(v *view) rowTest { return v.hasID(ids) }
	err := e.run(ctx)
	return e.result, e.table.failure("erase rows from", err)
}

// Search implements sinks.Eraser.
func (s *Sink) Search(ctx context.Context, p record.Partition, q sinks.Query) (sinks.EraseResult, error) {
	e := erasure{table: s.tableOf(p.Topic), origin: datafile.OriginOf(p), offsets: record.NewSpanSet(record.Span{To: q.Below})}
	e.result.Keys = map[string]bool{}
	e.test = func(*view) rowTest {
		return func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) { return e.search(g, q.Filter) }
	}
	var err error
	if q.Erase {
		err = e.run(ctx)
	} else {
		err = e.count(ctx)
	}
	return e.result, e.table.failure("search", err)
}

func (e *erasure) search(g *file.RowGroupReader, f sinks.Filter) (func(parquetfile.RowAt) bool, error) {
	keys := map[int][]byte{}
	matches, err := parquetfile.MatchRows(g, f, time.Microsecond, func(row int, key []byte) { keys[row] = key })
	if errors.Is(err, parquetfile.ErrNoColumn) {
		return func(row parquetfile.RowAt) bool {
			e.result.Unsearched = e.result.Unsearched.Hull(record.Span{From: row.Offset, To: row.Offset + 1})
			return false
		}, nil
	}
	return func(row parquetfile.RowAt) bool {
		if key := keys[row.Index]; key != nil {
			e.result.Keys[string(key)] = true
		}
		return matches[row.Index]
	}, err
}

// find returns the positions of the matching rows in a file, whether delete files hide them or not.
func (e *erasure) find(ctx context.Context, v *view, in snapshots.Entry) ([]int64, error) {
	runs, err := v.runs(ctx, in, e.origin, e.offsets)
	if len(runs) == 0 {
		return nil, err
	}
	return v.filter(ctx, in, runs, e.test(v))
}

// match is a data file with matching rows.
type match struct {
	snapshots.Entry
	drop    []int64 // the matching rows, and those that were deleted before
	visible int64   // matching rows that readers see
}

func (e *erasure) matches(ctx context.Context, s *scan) (out []match, err error) {
	for _, entry := range s.data {
		found, err := e.find(ctx, s.view, entry)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			continue
		}
		deleted, err := s.deletedIn(ctx, entry)
		if err != nil {
			return nil, err
		}
		m := match{Entry: entry, drop: slices.Concat(found, deleted)}
		for _, position := range found {
			if _, hidden := slices.BinarySearch(deleted, position); !hidden {
				m.visible++
			}
		}
		out = append(out, m)
	}
	return out, nil
}

func (e *erasure) count(ctx context.Context) error {
	s, err := e.table.current(ctx)
	if s == nil || err != nil {
		return err
	}
	matches, err := e.matches(ctx, s)
	for _, m := range matches {
		e.result.Rows += m.visible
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
		matches, err := e.matches(ctx, s)
		if len(matches) == 0 && err == nil {
			return e.eraseHistory(ctx, s.view)
		}
		for some := range slices.Chunk(matches, erasedAtOnce) {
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

// rewrite replaces files by copies without the matching rows.
func (e *erasure) rewrite(ctx context.Context, s *scan, matches []match) error {
	u := &upload{view: s.view}
	defer u.abandon(ctx)
	var replaced []snapshots.Entry
	var rows int64
	for _, m := range matches {
		if err := u.addCopy(ctx, m.Entry, m.drop); err != nil {
			return err
		}
		replaced, rows = append(replaced, m.Entry), rows+m.visible
	}
	if err := s.replace(ctx, "overwrite", replaced, u); err != nil {
		return err
	}
	e.result.Rows += rows
	return nil
}

func (e *erasure) report(in snapshots.Entry, rows int64, why string) {
	e.result.Others = append(e.result.Others, sinks.OthersFile{Key: fmt.Sprintf("%s (%s)", in.Location, why), Rows: rows})
}

// eraseHistory deals with the matching rows in files that only other snapshots than the current one
// reference. It does not depend on this call having rewritten anything, so it completes an interrupted one.
func (e *erasure) eraseHistory(ctx context.Context, v *view) error {
	left, err := e.inHistory(ctx, v)
	if err != nil {
		return err
	}
	if len(left) > 0 && v.mayExpire() {
		if err := v.expire(ctx, (*view).superseded); err != nil {
			return err
		}
		if v, err = v.load(ctx); err != nil {
			return err
		}
		expired := left
		if left, err = e.inHistory(ctx, v); err != nil {
			return err
		}
		for _, m := range expired {
			if !v.meta.Owns(m.Location) {
				e.report(m.Entry, int64(len(m.drop)), "outside the table's location")
			}
		}
	}
	for _, m := range left {
		e.report(m.Entry, int64(len(m.drop)), "in older snapshots, tags or branches of "+v.name.String()+", which must be expired")
	}
	if err := v.purge(ctx); err != nil {
		return err
	}
	return e.reportOrphans(ctx, v)
}

func (e *erasure) inHistory(ctx context.Context, v *view) (out []match, err error) {
	old, err := v.tree.OnlyIn(ctx, v.meta, v.snapshotsExcept(v.meta.CurrentSnapshotID))
	for _, entry := range old.Files {
		if entry.Content != ice.EntryContentData {
			continue
		}
		found, err := e.find(ctx, v, entry)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return nil, err
		}
		if len(found) > 0 {
			out = append(out, match{Entry: entry, drop: found})
		}
	}
	return out, err
}
