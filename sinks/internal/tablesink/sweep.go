package tablesink

import (
	"context"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Sweeper selects the rows of a sinks.SweepQuery in all source partitions of one table.
type Sweeper struct {
	Query  sinks.SweepQuery
	Rows   map[record.Partition]sinks.Sought // those of the query that belong to the table
	Twins  map[record.Partition]bool         // the partitions whose rows only their ids tell from another's
	Table  string                            // its name
	Result *sinks.EraseResult
}

// candidates are the rows of a file that a query concerns, named after the fields of sinks.Sought.
type candidates struct{ all, known, below, older []datafile.Run }

func (s *Sweeper) candidates(ctx context.Context, v Finder, in File, current, reported bool) (c candidates, err error) {
	for p, sought := range s.Rows {
		if current && (s.Twins[p] || s.Query.Partial && !reported) {
			continue
		}
		below, older := record.NewSpanSet(record.Span{To: sought.Below}), record.NewSpanSet(record.Span{To: sought.Older})
		if current && !s.Query.Erase { // the caller has counted the others
			below = below.Difference(older).Difference(sought.Offsets)
		}
		wanted := below.Clone()
		if wanted.Union(sought.Offsets); reported {
			wanted.Add(AllOffsets)
		}
		runs, err := v.Runs(ctx, in, datafile.OriginOf(p), wanted)
		if err != nil {
			return c, err
		}
		c.all, c.known = append(c.all, runs...), append(c.known, datafile.Within(runs, sought.Offsets)...)
		c.below, c.older = append(c.below, datafile.Within(runs, below)...), append(c.older, datafile.Within(runs, older)...)
	}
	return c, nil
}

// Search returns the positions of the selected rows in a file. doubtful means that it has rows that are
// older than raw and may be selected too.
//
// The rows of a current file are about to be erased, so only an exact match counts there. In other files a
// false match costs at most history.
func (s *Sweeper) Search(ctx context.Context, v Finder, in File, current bool) (found []int64, doubtful bool, err error) {
	reported := s.Reported(in.Location)
	c, err := s.candidates(ctx, v, in, current, reported)
	if len(c.all) == 0 || err != nil {
		return nil, false, err
	}
	// This opens the file even without such rows, and so notices if only its cached index is left.
	found, blind, err := s.applyFilter(ctx, v, in, c.below)
	if err != nil {
		return nil, false, err
	}
	if doubtful = blind && len(c.older) > 0; s.Query.Partial {
		doubtful, found = doubtful || len(found) > 0, nil
	}
	suspect := reported && (blind || s.Query.Partial)
	switch {
	case current && suspect:
		s.Result.Others = append(s.Result.Others, sinks.OthersFile{Rows: -1,
			Key: in.Location + " (an earlier request has left it, and it is in the current snapshot of " + s.Table + " again)"})
	case suspect:
		found = datafile.Positions(c.all)
	case !current:
		found = slices.Compact(slices.Sorted(slices.Values(append(found, datafile.Positions(c.known)...))))
	}
	return found, doubtful, nil
}

// applyFilter returns the positions of the rows in runs that pass the filter. blind means that the file lacks
// a column of the filter.
func (s *Sweeper) applyFilter(ctx context.Context, v Finder, in File, runs []datafile.Run) (passed []int64, blind bool, err error) {
	keys := s.Result.Keys
	if s.Query.Partial {
		keys = map[string]bool{}
	}
	passed, err = v.Filter(ctx, in, runs, Passes(s.Query.Filter, keys, func(parquetfile.RowAt) { blind = true }))
	return passed, blind, err
}

// Reported reports whether an earlier request has left a file.
func (s *Sweeper) Reported(location string) bool {
	i, _ := slices.BinarySearch(s.Query.Reported, location+" (")
	return i < len(s.Query.Reported) && strings.HasPrefix(s.Query.Reported[i], location+" (")
}
