package forget

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// findForeignRows reports the tables with rows of other programs, which no search finds because they name no record.
// A table that cannot be examined is reported too, and does not hold up the request.
func (w *Worker) findForeignRows(ctx context.Context, s *Selection, rows map[record.Partition]sinks.Sought, t *Totals) error {
	if s.File != "" || len(s.Records) > 0 { // these select the stream's own records
		return nil
	}
	partitions := slices.SortedFunc(maps.Keys(rows), record.Partition.Compare)
	partitions = slices.DeleteFunc(partitions, func(p record.Partition) bool { return !s.Includes(p) })
	for _, sink := range w.opt.Sinks {
		if sink.Examine == nil {
			continue
		}
		found, err := sink.Examine(ctx, partitions)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case found.ForeignRows > 0:
			t.Foreign = append(t.Foreign, sink.Name)
		case found.Uncounted || err != nil:
			t.ForeignUnchecked = append(t.ForeignUnchecked, sink.Name)
		}
	}
	return nil
}

// foreignMatches has, by sink, what tells whether a matching row is that of the record whose offset it names. Another
// program may have given its row any offset, and erasing that offset would remove someone else's rows from all sinks.
type foreignMatches map[string]*identifiedRows

// identifiedRows has the offsets of a sink's rows, by their ids and verdicts.
type identifiedRows struct {
	madeUp    spanList // matching rows with an id that no record can have
	anonymous spanList // matching rows without an id
	differing spanList // rows that do not match, with the id of a record
	hasIDs    bool     // some row has the id of a record
}

func (all foreignMatches) note(sink string, offset int64, id record.ID, v verdict) {
	rows := all[sink]
	if rows == nil {
		rows = new(identifiedRows)
		all[sink] = rows
	}
	switch {
	case record.IsForeignID(id):
		if v == equals {
			rows.madeUp.add(offset)
		}
	case id == record.ID{}:
		if v == equals {
			rows.anonymous.add(offset)
		}
	default:
		rows.hasIDs = true
		if v == differs {
			rows.differing.add(offset)
		}
	}
}

// setAsideForeign reports the matching rows of other programs, and keeps their offsets out of the matches. In a sink
// that stores ids, a row without one is such a row if the record's own rows do not match.
func (o *olderRows) setAsideForeign(p record.Partition, t *Totals) {
	var differing record.SpanSet
	for _, rows := range o.foreign {
		differing.Union(rows.differing.set())
	}
	for _, sink := range slices.Sorted(maps.Keys(o.foreign)) {
		rows := o.foreign[sink]
		left := rows.madeUp
		for _, span := range rows.anonymous.set().Intersection(differing).Spans() {
			for offset := span.From; offset < span.To; offset++ {
				if rows.hasIDs && o.matches[offset] == (record.ID{}) {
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
