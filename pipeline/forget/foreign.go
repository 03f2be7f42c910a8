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
