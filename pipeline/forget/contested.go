package forget

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Another program may have given its row any offset, and erasing that offset would remove someone else's rows from all
// sinks. This file decides whether a row may stand in for the expired record whose offset it names.

// isUnproved reports whether a row has no id, and is in a table or file that other programs may have written.
func isUnproved(row sinks.StoredRow) bool {
	return (row.Layout.UserDefined || row.Layout.Foreign) && ability.IDOf(row) == record.ID{}
}

// rowPlaces has the offsets of rows by their index among the unnested rows of a record. A record has at most one row in
// each place.
type rowPlaces map[string]spanList

func (all rowPlaces) add(row sinks.StoredRow) {
	index := "0"
	value, _ := cell(row, column.RowIndex)
	if value.Kind != sinks.ValueNull {
		index = value.Plain()
	}
	all[index] = record.AppendOffset(all[index], row.Offset)
}

func (all rowPlaces) offsets() record.SpanSet {
	return slices.Concat(slices.Collect(maps.Values(all))...).set()
}

// repeated returns the offsets at which several rows have the same place.
func (all rowPlaces) repeated() record.SpanSet {
	var overlaps spanList
	for _, spans := range all {
		slices.SortFunc(spans, func(a, b record.Span) int { return cmp.Compare(a.From, b.From) })
		var end int64
		for _, span := range spans {
			if span.From < end {
				overlaps = append(overlaps, record.Span{From: span.From, To: min(span.To, end)})
			}
			end = max(end, span.To)
		}
	}
	return overlaps.set()
}

// foreignMatches has the rows of a search, by sink.
type foreignMatches map[string]*identifiedRows

// identifiedRows has the offsets of a sink's rows, by their origins and verdicts.
type identifiedRows struct {
	madeUp              spanList // matching rows with an id that no record can have
	matching, differing judgedRows
	hasIDs              bool // some row has the id of a record
	typed, replica      bool
}

// judgedRows has the offsets of the rows with one verdict. See isUnproved.
type judgedRows struct{ proved, unproved spanList }

func (r *judgedRows) add(row sinks.StoredRow) {
	if isUnproved(row) {
		r.unproved.add(row.Offset)
	} else {
		r.proved.add(row.Offset)
	}
}

func (r *judgedRows) all() record.SpanSet { return slices.Concat(r.proved, r.unproved).set() }

func (all foreignMatches) note(sink Sink, row sinks.StoredRow, id record.ID, v verdict) {
	rows := all[sink.Name]
	if rows == nil {
		rows = &identifiedRows{typed: row.Layout.Typed, replica: sink.Rows.Replica}
		all[sink.Name] = rows
	}
	if record.IsForeignID(id) {
		if v == equals {
			rows.madeUp.add(row.Offset)
		}
		return
	}
	rows.hasIDs = rows.hasIDs || id != record.ID{}
	switch v {
	case equals:
		rows.matching.add(row)
	case differs:
		rows.differing.add(row)
	}
}

// mustAgree reports whether a record whose row matches in one sink cannot have a differing row in another. That can
// happen if the sinks show different parts of it: a wildcard finds more fields in one, typed rows omit the old values
// of a change, and a replica combines several records.
func mustAgree(matching, other *identifiedRows, wildcard bool) bool {
	return matching == other || !wildcard && !matching.replica && !other.replica && (matching.typed || !other.typed)
}

// contested returns the offsets at which other rows contradict an unproved row of a sink. If that row matches, an erasure
// would remove another person's record. If it differs, a sink without ids would lose it together with the record.
func (all foreignMatches) contested(sink string, wildcard bool) record.SpanSet {
	rows := all[sink]
	var denied, matched, proved record.SpanSet
	for _, other := range all {
		proved.Union(other.matching.proved.set())
		if rows.hasIDs || mustAgree(rows, other, wildcard) {
			denied.Union(other.differing.all())
		}
		if !rows.hasIDs && mustAgree(other, rows, wildcard) {
			matched.Union(other.matching.all())
		}
	}
	contested := rows.matching.unproved.set().Intersection(denied).Difference(proved)
	contested.Union(rows.differing.unproved.set().Intersection(matched))
	// If an added row was copied with its id, only a contradiction within the sink reveals it.
	contested.Union(rows.matching.proved.set().Intersection(rows.differing.proved.set()))
	return contested
}

// setAsideForeign reports the offsets that other programs have used too, and keeps them out of the matches.
func (o *olderRows) setAsideForeign(p record.Partition, m *matcher, t *Totals) {
	wildcard := slices.ContainsFunc(m.conditions, func(c Condition) bool { return strings.Contains(c.Field, "*") })
	for _, sink := range slices.Sorted(maps.Keys(o.foreign)) {
		left := o.foreign.contested(sink, wildcard)
		maps.DeleteFunc(o.matches, func(offset int64, _ record.ID) bool { return left.Overlaps(only(offset)) })
		left.Union(o.foreign[sink].madeUp.set())
		left = left.Within(o.span)
		if left.Len() > 0 {
			t.skip(Unsearched{Sink: sink, Partition: p.String(), Offsets: hull(left), Cause: ForeignRows, Count: left.Len()})
		}
	}
}
