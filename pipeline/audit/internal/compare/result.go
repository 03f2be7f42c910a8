package compare

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change/recast"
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
	Ignored                        // a field is not stored because of others: ignore or columns: existing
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
	Merged                         // a record replaces or deletes the row of another source row
	NoTime                         // a column holds the period of another one, which is gone or has no date or time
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
	Offsets []int64 // the lowest few
	Detail  string  // about the first one

	Misfits recast.Misfits // for Misfit and ReadAsNull
}

// Result summarizes comparisons in bounded memory. The zero value is empty.
type Result struct {
	Rows int64 // that were compared with a record

	tallies map[Key]*Tally
	inOrder []*Tally // of their creation
	names   map[Outcome]int
	fed     map[string]bool // the columns that are named like a field of a compared record
	partial bool            // it is merged into another one, which limits the names
}

// Add counts an outcome at an offset, and returns its tally.
func (r *Result) Add(o Outcome, name string, offset int64) *Tally {
	t, _ := r.add(o, name, offset)
	return t
}

// addMisfit is Add for a value that its column does not hold.
func (r *Result) addMisfit(o Outcome, name string, offset int64, f *field) {
	t := r.Add(o, name, offset)
	t.Misfits = t.Misfits.With(recast.Misfits{Type: recast.TypeOf(f.Value), Schemaless: f.schemaless})
}

// add also reports whether the offset is the tally's lowest.
func (r *Result) add(o Outcome, name string, offset int64) (t *Tally, first bool) {
	t = r.tally(Key{o, shorten(name)})
	t.Count++
	return t, t.addOffset(offset)
}

func (t *Tally) addOffset(offset int64) (first bool) {
	at := len(t.Offsets)
	for at > 0 && t.Offsets[at-1] > offset {
		at--
	}
	if at < maxOffsets {
		t.Offsets = slices.Insert(t.Offsets[:min(len(t.Offsets), maxOffsets-1)], at, offset)
	}
	return at == 0
}

func (r *Result) tally(key Key) *Tally {
	if t := r.tallies[key]; t != nil {
		return t
	}
	if r.tallies == nil {
		r.tallies, r.names = map[Key]*Tally{}, map[Outcome]int{}
	}
	if r.names[key.Outcome] >= maxNames && key.Name != OtherNames && !r.partial {
		return r.tally(Key{key.Outcome, OtherNames})
	}
	t := &Tally{Key: Key{key.Outcome, strings.Clone(key.Name)}} // the name may be a slice of a large value
	r.tallies[t.Key], r.inOrder = t, append(r.inOrder, t)
	r.names[key.Outcome]++
	return t
}

// Fed reports whether a column receives values from records, as far as the compared ones show.
func (r *Result) Fed(column string) bool { return r.fed[column] }

func (r *Result) feed(column string) {
	if r.fed == nil {
		r.fed = map[string]bool{}
	}
	r.fed[column] = true
}

// merge adds the result of later comparisons, as if they had been made with r.
func (r *Result) merge(later *Result) {
	r.Rows += later.Rows
	for _, from := range later.inOrder {
		key := from.Key
		if key.Outcome == Unexplained && r.fed[key.Name] {
			key.Outcome = Differs
		}
		t := r.tally(key)
		t.Count += from.Count
		t.Misfits = t.Misfits.With(from.Misfits)
		for _, offset := range from.Offsets {
			if t.addOffset(offset) {
				t.Detail = from.Detail
			}
		}
	}
	for column := range later.fed {
		r.feed(column)
	}
}

// Join completes the results of a sink's partitions as if they had been compared in this order. A column that a
// record of one partition has fed explains no value in a later one. It returns Fed for all of them.
func Join(results []*Result) (fed func(column string) bool) {
	all := map[string]bool{}
	for _, r := range results {
		joined := Result{fed: all}
		joined.merge(r)
		*r = joined
	}
	return func(column string) bool { return all[column] || column == OtherNames }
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
