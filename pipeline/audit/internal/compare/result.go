package compare

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Outcome is what a comparison found, other than a value in its column.
type Outcome uint8

const (
	Differs     Outcome = iota + 1 // a column has another value than the record
	Lost                           // a field is in no column, although the sink should store every field
	NoRow                          // a record has no row
	NoRecord                       // a row has no record, or repeats another row
	Undecodable                    // a record that cannot be decoded has a row
	Skipped                        // a record could not be compared
	Unexplained                    // a user-defined column has a value and no default, and the record has no such field
	Misfit                         // a field is only in _extra, although it has a column
	Extra                          // a field has no column and is in _extra
	Dropped                        // a user-defined table has no column for a field, and no _extra
	Ignored                        // a field is not stored because of others: ignore
	Defaulted                      // a column with a default has a value, and the record has none
	NoMetadata                     // the optional metadata columns are all null
	Superseded                     // a table with one row per key has the row of a record that is not its key's latest
	Unavailable                    // a record leaves a field unchanged, and no earlier record of its key has the value
	NotDerived                     // a record has a row that its plan does not yield
	Unlogged                       // a plan rejects a record that is not in the reject log
	Stale                          // a table with one row per key has rejected the latest record of a key
	Unsupplied                     // a record leaves a field unchanged, and neither raw nor the row has the value
	ReadAsNull                     // a query has read a field as null, because its value does not fit its column
	Untruncated                    // a table with one row per key has rows that a truncate event should have removed
)

// Limits of a Result. Producers choose field names, so their number and length are unbounded.
const (
	maxNames   = 100 // per outcome
	maxOffsets = 5
	maxShown   = 120 // bytes of a name or value
)

// OtherNames stands for all names beyond the limit.
const OtherNames = "(other)"

// Key identifies a Tally.
type Key struct {
	Outcome Outcome
	Name    string // of the column or field; empty for whole rows
}

// Tally counts one outcome.
type Tally struct {
	Key
	Count   int64
	Offsets []int64 // the first few
	Detail  string  // about the first one
}

// Result summarizes comparisons in bounded memory. The zero value is empty.
type Result struct {
	Rows    int64 // that were compared with a record
	tallies map[Key]*Tally
	names   map[Outcome]int
}

// Add counts an outcome at an offset, and returns its tally.
func (r *Result) Add(o Outcome, name string, offset int64) *Tally {
	if r.tallies == nil {
		r.tallies, r.names = map[Key]*Tally{}, map[Outcome]int{}
	}
	key := Key{o, shorten(name)}
	if r.tallies[key] == nil && r.names[o] >= maxNames {
		key.Name = OtherNames
	}
	t := r.tallies[key]
	if t == nil {
		t = &Tally{Key: Key{o, strings.Clone(key.Name)}} // the name may be a slice of a large value
		r.tallies[t.Key] = t
		r.names[o]++
	}
	if t.Count++; len(t.Offsets) < maxOffsets {
		t.Offsets = append(t.Offsets, offset)
	}
	return t
}

// Tallies returns the counts, ordered by outcome and name.
func (r *Result) Tallies() []*Tally {
	return slices.SortedFunc(maps.Values(r.tallies), func(a, b *Tally) int {
		return cmp.Or(cmp.Compare(a.Outcome, b.Outcome), cmp.Compare(a.Name, b.Name))
	})
}

func shorten(s string) string {
	if len(s) <= maxShown {
		return s
	}
	return strings.ToValidUTF8(s[:maxShown], "") + "…"
}
