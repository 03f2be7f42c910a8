package forget

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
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

// vacated returns those offsets of erased rows at which the sink has no row left. If one is left, the erased row was
// that of another program, and the record at its offset must not count as erased. After an error it returns none, so
// that only the number of the rows is stored.
func (s Sink) vacated(ctx context.Context, p record.Partition, erased spanList) []record.Span {
	offsets := erased.set()
	if s.Rows == nil || len(offsets.Spans()) > mostSearchedSpans {
		return erased
	}
	left, err := s.recordsAt(ctx, p, offsets, nil)
	if err != nil {
		return nil
	}
	for _, row := range left {
		offsets.Remove(only(row.Offset))
	}
	return offsets.Spans()
}

// foreignMatches has, by sink, what tells whether a matching row is that of the record whose offset it names. Another
// program may have given its row any offset, and erasing that offset would remove someone else's rows from all sinks.
type foreignMatches map[string]*identifiedRows

// identifiedRows has the offsets of a sink's rows, by their ids and verdicts.
type identifiedRows struct {
	madeUp    spanList // matching rows with an id that no record can have
	anonymous spanList // matching rows without an id
	differing spanList // rows that do not match, with the id of a record
	rivals    spanList // rows that do not match, without an id, in a sink that has one row for each record
	hasIDs    bool     // some row has the id of a record
}

func (all foreignMatches) note(sink string, row sinks.StoredRow, id record.ID, v verdict) {
	rows, offset := all[sink], row.Offset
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
		_, unnested := cell(row, column.RowIndex)
		if v == equals {
			rows.anonymous.add(offset)
		} else if v == differs && !unnested {
			rows.rivals.add(offset)
		}
	default:
		rows.hasIDs = true
		if v == differs {
			rows.differing.add(offset)
		}
	}
}

// setAsideForeign reports the matching rows of other programs, and keeps their offsets out of the matches. A row
// without an id counts as such if its sink has a differing row at the same offset, or if its sink stores ids and the
// record's own rows do not match.
func (o *olderRows) setAsideForeign(p record.Partition, t *Totals) {
	var differing record.SpanSet
	for _, rows := range o.foreign {
		differing.Union(rows.differing.set())
	}
	for _, sink := range slices.Sorted(maps.Keys(o.foreign)) {
		rows := o.foreign[sink]
		left := rows.madeUp
		contested := rows.rivals.set()
		if rows.hasIDs {
			contested.Union(differing)
		}
		for _, span := range rows.anonymous.set().Intersection(contested).Spans() {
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
