package tablesink

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Selector returns the positions of the rows to erase in a file, whether readers see them or not. current says
// whether the file is in the table's current version.
type Selector func(ctx context.Context, v Finder, in File, current bool) ([]int64, error)

// Selection is the rows of one table that a call of sinks.BulkEraser concerns.
type Selection struct {
	Find    Selector
	Filter  sinks.Filter
	Rows    map[record.Partition]sinks.Sought
	Results map[record.Partition]*sinks.EraseResult
	Result  *sinks.EraseResult // that of the first partition

	offsets Spans // among which Find looks
}

func newSelection(f sinks.Filter, rows map[record.Partition]sinks.Sought) *Selection {
	e := &Selection{Filter: f, Rows: rows, offsets: Spans{}, Results: map[record.Partition]*sinks.EraseResult{}}
	for p, sought := range rows {
		set := sought.Offsets.Clone()
		set.Add(record.Span{To: sought.Below})
		e.offsets[p], e.Results[p] = set, &sinks.EraseResult{}
	}
	e.Result = e.Results[inOrder(rows)[0]]
	return e
}

// SelectRecords selects the rows of known records, in at least one partition.
func SelectRecords(records map[record.Partition][]sinks.Erased) *Selection {
	rows := map[record.Partition]sinks.Sought{}
	for p, of := range records {
		offsets, _ := Identify(of)
		rows[p] = sinks.Sought{Offsets: offsets}
	}
	e, erased := newSelection(sinks.Filter{}, rows), identitiesOf(records)
	e.Find = func(ctx context.Context, v Finder, in File, _ bool) ([]int64, error) {
		found, err := v.locate(ctx, in, e.offsets)
		if len(found) == 0 {
			return nil, err
		}
		return v.Filter(ctx, in, found.all(), v.isOf(erased))
	}
	return e
}

// SelectMatching selects the rows below an offset that pass a filter, in at least one partition.
func SelectMatching(f sinks.Filter, below map[record.Partition]int64) *Selection {
	rows := map[record.Partition]sinks.Sought{}
	for p, offset := range below {
		rows[p] = sinks.Sought{Below: offset}
	}
	e := newSelection(f, rows)
	e.Find, e.Result.Keys = e.search, map[string]bool{}
	return e
}

// search is the Selector of SelectMatching. It fills Keys and Unsearched of the results.
func (e *Selection) search(ctx context.Context, v Finder, in File, _ bool) ([]int64, error) {
	found, err := v.locate(ctx, in, e.offsets)
	if len(found) == 0 {
		return nil, err
	}
	blind := false
	positions, err := v.Filter(ctx, in, found.all(), Passes(e.Filter, e.Result.Keys, func(parquetfile.RowAt) { blind = true }))
	for p, runs := range found {
		if result := e.Results[p]; blind {
			result.Unsearched = result.Unsearched.Hull(hull(datafile.Spans(runs)))
		}
	}
	return positions, err
}

// Count returns the number and the offsets of the rows that readers see in the matches of Find, by partition.
func (e *Selection) Count(ctx context.Context, s *Scan, matches []Match) (map[record.Partition]sinks.EraseResult, error) {
	counts := map[record.Partition]sinks.EraseResult{}
	for _, m := range matches {
		found, err := s.locateVisible(ctx, s.Files[m.File], e.offsets)
		if err != nil {
			return nil, err
		}
		left := m.Visible // a recreated topic has the same origin as its predecessor
		for _, p := range inOrder(found) {
			matching := datafile.Only(found[p], m.Drop)
			n := min(left, countRows(matching))
			counts[p] = sinks.EraseResult{Rows: counts[p].Rows + n, Offsets: append(counts[p].Offsets, datafile.Spans(matching)...)}
			left -= n
		}
	}
	for p, count := range counts {
		ambiguous, err := s.HasTwin(ctx, p, hull(e.offsets[p].Spans()))
		if err != nil {
			return nil, err
		}
		if ambiguous { // the same offset of the other topic may be another person's record
			counts[p] = sinks.EraseResult{Rows: count.Rows}
		}
	}
	return counts, nil
}

// AddRows adds counts to the results of their partitions.
func (e *Selection) AddRows(counts map[record.Partition]sinks.EraseResult) {
	for p, count := range counts {
		result := e.Results[p]
		result.Rows += count.Rows
		result.Offsets = append(result.Offsets, count.Offsets...)
	}
}

func countRows(runs []datafile.Run) (n int64) {
	for _, r := range runs {
		n += r.Len()
	}
	return n
}

// Match is a data file with matching rows.
type Match struct {
	File    int     // index in Scan.Files
	Drop    []int64 // the matching rows, and those that were deleted before; they ascend without repeats
	Visible int64   // matching rows that readers see
}

// Digest identifies some positions.
func Digest(positions []int64) string {
	h, encoded := sha256.New(), []byte(nil)
	for some := range slices.Chunk(positions, 1024) {
		encoded, _ = binary.Append(encoded[:0], binary.LittleEndian, some) // fails only for other types
		h.Write(encoded)
	}
	return string(h.Sum(nil))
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
		m := Match{File: i, Drop: slices.Concat(found, deleted)}
		slices.Sort(m.Drop)
		m.Drop = slices.Compact(m.Drop)
		for _, position := range found {
			if _, hidden := slices.BinarySearch(deleted, position); !hidden {
				m.Visible++
			}
		}
		out = append(out, m)
	}
	return out, nil
}
