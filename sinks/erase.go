package sinks

import (
	"context"
	"math"

	"github.com/stream-arrow/twgd/internal/record"
)

// Eraser is implemented by sinks that can remove single records.
type Eraser interface {
	// Erase removes the rows of these records of p. What the sink covers stays as it is, so that
	// nothing is written again. A record without a row is no error.
	//
	// The caller makes sure that raw has none of the records any more, that no Writer holds one, and
	// that one Erase of p runs at a time. Erase may be called again after any error, which is an
	// *Error. The result then has what was done before.
	Erase(ctx context.Context, p record.Partition, records []Erased) (EraseResult, error)

	// Search counts or removes rows of p by their own columns, for records that raw no longer has.
	// If it removes them, the rules of Erase apply.
	Search(ctx context.Context, p record.Partition, q Query) (EraseResult, error)
}

// Query says which rows a Search finds.
type Query struct {
	Filter
	Below int64 // only rows with a smaller offset
	Erase bool  // remove the rows; otherwise they are only counted
}

// Filter matches records by key and timestamp.
type Filter struct {
	Keys        map[string]bool // empty matches all records, also those without a key
	First, Last int64           // timestamps, inclusive; a record without one has -1
}

// NewFilter returns a filter for these keys and all timestamps.
func NewFilter(keys ...[]byte) Filter {
	f := Filter{make(map[string]bool, len(keys)), math.MinInt64, math.MaxInt64}
	for _, k := range keys {
		f.Keys[string(k)] = true
	}
	return f
}

// Timed reports whether the filter needs the timestamp.
func (f Filter) Timed() bool { return f.First > math.MinInt64 || f.Last < math.MaxInt64 }

// Matches reports whether the record passes the filter.
func (f Filter) Matches(r *record.Record) bool {
	return f.First <= r.Timestamp && r.Timestamp <= f.Last &&
		(len(f.Keys) == 0 || r.Key != nil && f.Keys[string(r.Key)])
}

// Erased is a record that is to be removed. Tables know it by its id, files by its offset.
type Erased struct {
	Offset int64
	ID     record.ID
}

// EraseResult says what an Erase or a Search has done, and what is left to people.
type EraseResult struct {
	Rows   int64        // that were removed, or counted
	Others []OthersFile // that have such rows, or may have them

	// Unsearched bounds the offsets of rows that a Search has left, because their columns do not
	// show whether they match.
	Unsearched record.Span
}

// OthersFile is a file in a folder of the sink that other programs have written. A sink does not
// change it.
type OthersFile struct {
	Key  string
	Rows int64 // of erased records; -1 if the file cannot be read or lacks a column
}
