package forget

import (
	"cmp"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Another program may have given its row any offset, and erasing that offset would remove someone else's rows from all
// sinks. This file decides whether a row may stand in for the expired record whose offset it names.

// isUnproved reports whether a row has no id, and is in a table or file that other programs may have written.
func isUnproved(row sinks.StoredRow) bool {
	return row.Layout.UserDefined && ability.IDOf(row) == record.ID{}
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

// identifiedRows has the offsets of a sink's rows, by their ids and verdicts.
type identifiedRows struct {
	madeUp    spanList  // matching rows with an id that no record can have
	anonymous rowPlaces // matching rows without an id
	proved    spanList  // matching rows that twgd has written
	differing spanList  // rows that do not match, with the id of a record
	rivals    rowPlaces // rows that do not match, without an id
	denying   spanList  // rows that do not match, and stand for a whole record since they are not unnested
	hasIDs    bool      // some row has the id of a record
}

func (all foreignMatches) note(sink string, row sinks.StoredRow, id record.ID, v verdict) {
	rows := all[sink]
	if rows == nil {
		rows = &identifiedRows{anonymous: rowPlaces{}, rivals: rowPlaces{}}
		all[sink] = rows
	}
	if record.IsForeignID(id) {
		if v == equals {
			rows.madeUp.add(row.Offset)
		}
		return
	}
	hasID := id != record.ID{}
	rows.hasIDs = rows.hasIDs || hasID
	switch v {
	case equals:
		if !hasID {
			rows.anonymous.add(row)
		}
		if !isUnproved(row) {
			rows.proved.add(row.Offset)
		}
	case differs:
		if hasID {
			rows.differing.add(row.Offset)
		} else {
			rows.rivals.add(row)
		}
		_, unnested := cell(row, column.RowIndex)
		if !unnested {
			rows.denying.add(row.Offset)
		}
	}
}

// contested returns the offsets of a sink's matching rows without an id that count as another program's, because:
//   - the sink has a differing row in the same place,
//   - the sink stores ids, and the record's own rows do not match, or
//   - some sink's row of the whole record does not match, and no matching row is known to be twgd's.
func (all foreignMatches) contested(sink string) record.SpanSet {
	rows := all[sink]
	var contested, denied, proved record.SpanSet
	for index, matching := range rows.anonymous {
		contested.Union(matching.set().Intersection(rows.rivals[index].set()))
	}
	for _, other := range all {
		denied.Union(other.denying.set())
		proved.Union(other.proved.set())
		if rows.hasIDs {
			contested.Union(other.differing.set())
		}
	}
	contested.Union(denied.Difference(proved))
	return rows.anonymous.offsets().Intersection(contested)
}

// setAsideForeign reports the matching rows of other programs, and keeps their offsets out of the matches.
func (o *olderRows) setAsideForeign(p record.Partition, t *Totals) {
	for _, sink := range slices.Sorted(maps.Keys(o.foreign)) {
		left := o.foreign[sink].madeUp
		for _, span := range o.foreign.contested(sink).Spans() {
			for offset := span.From; offset < span.To; offset++ {
				if o.matches[offset] == (record.ID{}) {
					delete(o.matches, offset)
					left.add(offset)
				}
			}
		}
		offsets := left.set().Within(o.span)
		if offsets.Len() > 0 {
			t.skip(Unsearched{Sink: sink, Partition: p.String(), Offsets: hull(offsets), Cause: ForeignRows, Count: offsets.Len()})
		}
	}
}
