package tablesink

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Selector returns the positions of the rows to erase in a file, whether readers see them or not. current says
// whether the file is in the table's current version.
type Selector func(ctx context.Context, v Finder, in File, current bool) ([]int64, error)

// selectRows selects the rows of p that have one of the offsets and pass a test.
func selectRows(p record.Partition, offsets record.SpanSet, test func(Finder) RowTest) Selector {
	return func(ctx context.Context, v Finder, in File, _ bool) ([]int64, error) {
		runs, err := v.Runs(ctx, in, datafile.OriginOf(p), offsets)
		if len(runs) == 0 {
			return nil, err
		}
		return v.Filter(ctx, in, runs, test(v))
	}
}

// SelectRecords returns the Selector for Erase of sinks.Eraser.
func SelectRecords(p record.Partition, records []sinks.Erased) Selector {
	offsets, ids := Identify(records)
	return selectRows(p, offsets, func(v Finder) RowTest { return v.HasID(ids) })
}

// SelectQuery returns the Selector for Search of sinks.Eraser, which fills Keys and Unsearched of result.
func SelectQuery(p record.Partition, q sinks.Query, result *sinks.EraseResult) Selector {
	result.Keys = map[string]bool{}
	test := Passes(q.Filter, result.Keys, func(row parquetfile.RowAt) {
		result.Unsearched = result.Unsearched.Hull(record.Span{From: row.Offset, To: row.Offset + 1})
	})
	return selectRows(p, record.NewSpanSet(record.Span{To: q.Below}), func(Finder) RowTest { return test })
}

// Match is a data file with matching rows.
type Match struct {
	File    int     // index in Scan.Files
	Drop    []int64 // the matching rows, and those that were deleted before; they ascend without repeats
	Visible int64   // matching rows that readers see
}

// Select returns the files in which a Selector finds rows.
func (s *Scan) Select(ctx context.Context, find Selector) ([]Match, error) {
	return s.Matches(ctx, func(e File) ([]int64, error) { return find(ctx, s.Finder, e, true) })
}

// Matches returns the files for which find returns positions.
func (s *Scan) Matches(ctx context.Context, find func(File) ([]int64, error)) (out []Match, err error) {
	for i, e := range s.Files {
		found, err := find(e)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			continue
		}
		deleted, err := e.deleted(ctx)
		if err != nil {
			return nil, err
		}
		m := Match{File: i, Drop: slices.Compact(slices.Sorted(slices.Values(slices.Concat(found, deleted))))}
		for _, position := range found {
			if _, hidden := slices.BinarySearch(deleted, position); !hidden {
				m.Visible++
			}
		}
		out = append(out, m)
	}
	return out, nil
}
