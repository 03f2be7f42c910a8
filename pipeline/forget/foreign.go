package forget

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// namesRecords reports whether the selection can only concern the stream's own records.
func (s *Selection) namesRecords() bool { return s.File != "" || len(s.Records) > 0 }

// findForeignRows reports the tables with rows of other programs, which no search finds because they name no record.
// A table that cannot be examined is reported too, and does not hold up the request.
func (w *Worker) findForeignRows(ctx context.Context, s *Selection, rows map[record.Partition]sinks.Sought, t *Totals) error {
	partitions := slices.SortedFunc(maps.Keys(rows), record.Partition.Compare)
	partitions = slices.DeleteFunc(partitions, func(p record.Partition) bool { return !s.Includes(p) })
	for _, sink := range w.opt.Sinks {
		if sink.Examine == nil {
			continue
		}
		found, err := sink.Examine(ctx, partitions)
		if err != nil && ctx.Err() == nil {
			w.opt.Log.Warn("cannot look for rows of other programs", "sink", sink.Name, "error", err)
		}
		if found.LacksIDs {
			t.WithoutIDs = append(t.WithoutIDs, sink.Name)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case s.namesRecords(): // rows that name no record cannot match
		case found.ForeignRows > 0:
			t.Foreign = append(t.Foreign, sink.Name)
			t.ForeignHistory = slices.DeleteFunc(t.ForeignHistory, func(name string) bool { return name == sink.Name })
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
