package sinks

import (
	"context"
	"math"
)

// Eraser is implemented by sinks that can remove single records.
type Eraser interface {
	// Erase removes the rows of these records of p. It must not change the coverage, or the records would be
	// written again. A record without a row is not an error.
	//
	// The caller guarantees that the records are gone from raw and from all Writers, and that calls for one
	// partition do not overlap. Errors are of type *Error, and the call may be repeated after any of them. The
	// result then describes the work done so far.
	Erase(ctx context.Context, p Partition, records []Erased) (EraseResult, error)

	// Search counts or removes rows of p by their own columns, for records that raw no longer has.
	// If it removes them, the rules of Erase apply.
	Search(ctx context.Context, p Partition, q Query) (EraseResult, error)
}

// Query selects the rows of a Search.
type Query struct {
	Filter
	Below int64 // only rows with a smaller offset
	Erase bool  // remove the rows; otherwise they are only counted
}

// Filter matches records by key and timestamp.
type Filter struct {
	Keys        map[string]bool // empty matches all records, also those without a key
	First, Last int64           // timestamps, inclusive; a record without one has -1

	// Framed has keys that match after a schema registry header with any schema id. Use AddFramed.
	Framed map[string]bool
}

// frameSize is the size of a schema registry header: a zero byte and a schema id.
const frameSize = 5

// Unframe returns a key without its schema registry header, or false if it cannot have one.
func Unframe(key []byte) (payload []byte, ok bool) {
	if len(key) <= frameSize || key[0] != 0 {
		return nil, false
	}
	return key[frameSize:], true
}

// AddFramed adds a payload to a filter from NewFilter. It also adds one framed form to Keys, so
// that an Eraser that ignores Framed never takes the filter for one that matches all keys.
func (f *Filter) AddFramed(payload []byte) {
	if f.Framed == nil {
		f.Framed = map[string]bool{}
	}
	f.Framed[string(payload)] = true
	f.Keys["\x00\x00\x00\x00\x01"+string(payload)] = true
}

func (f Filter) hasKey(key []byte) bool {
	payload, framed := Unframe(key)
	return f.Keys[string(key)] || framed && f.Framed[string(payload)]
}

// NewFilter returns a filter for these keys and all timestamps.
func NewFilter(keys ...[]byte) Filter {
	f := Filter{Keys: make(map[string]bool, len(keys)), First: math.MinInt64, Last: math.MaxInt64}
	for _, k := range keys {
		f.Keys[string(k)] = true
	}
	return f
}

// Timed reports whether the filter needs the timestamp.
func (f Filter) Timed() bool { return f.First > math.MinInt64 || f.Last < math.MaxInt64 }

// Matches reports whether the record passes the filter.
func (f Filter) Matches(r *Record) bool {
	return f.First <= r.Timestamp && r.Timestamp <= f.Last &&
		(len(f.Keys) == 0 || r.Key != nil && f.hasKey(r.Key))
}

// Erased identifies a record to remove. Tables usually find it by id, and files by offset.
type Erased struct {
	Offset int64
	ID     RecordID
}

// EraseResult describes the outcome of an Erase or a Search, including what needs manual action.
type EraseResult struct {
	Rows   int64        // that were removed, or counted
	Others []OthersFile // that have such rows, or may have them

	// Unsearched bounds the offsets of rows that a Search has left, because their columns do not
	// show whether they match.
	Unsearched Span

	// Keys has the distinct keys of the rows that a Search by key has found.
	Keys map[string]bool

	// Offsets has the offsets of all rows that a Search has removed, in any order. If a sink leaves it
	// empty, audits know only the number of those rows.
	Offsets []Span

	// Left has an offset for each selected row in Others, in any order. Audits expect that users remove all rows at
	// those offsets.
	Left []Span

	// ForeignHistory is set by a Sweep if files still store rows of other programs that readers of the current version
	// may not see. Such rows name no record, so they were not searched.
	ForeignHistory bool
}

// CopyFinder is implemented by file sinks, whose rows other programs may copy into files of their own.
type CopyFinder interface {
	// Copies lists the files of other programs, anywhere in the sink's location, that have or may
	// have selected rows. rows has an entry for every partition of the stream.
	Copies(ctx context.Context, f Filter, rows map[Partition]Sought) ([]OthersFile, error)
}

// Sought selects rows of one partition. The zero value selects none.
type Sought struct {
	Offsets SpanSet // rows that are known to match
	Below   int64   // rows below this offset match if they pass the filter
	Older   int64   // rows below this offset may match if they lack a column of the filter
}

// OthersFile is a file that another program has written in the sink's location. The sink does not change
// it.
type OthersFile struct {
	Key  string
	Rows int64 // of erased records; -1 if the file cannot be read or lacks a column
}
