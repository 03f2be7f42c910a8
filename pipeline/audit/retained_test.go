package audit

import (
	"context"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
)

// retaining is a table that has the rows from an offset on.
type retaining struct {
	*scripted
	first int64
}

func (s *retaining) ExpireRows(_ context.Context, floors map[record.Partition]int64, _ bool) (ability.Expired, error) {
	return ability.Expired{Rows: rowsIn(s.first, floors[part])}, nil
}

func TestRowsBelowTheFloorAreNotMissedButCanBeOverdue(t *testing.T) {
	const retain = 90 * 24 * time.Hour
	w := newWorld(t, "file://"+t.TempDir())
	table := &retaining{scripted: w.sink, first: 40}
	table.rows = func(s record.Span) int64 { return rowsIn(max(s.From, table.first), s.To) }
	w.opt.Sinks[0].Sink = table
	w.opt.Sinks[0].Retain = retain
	w.wants("without a floor", rows, "unaccounted; rows_missing [0, 20); rows_missing [20, 40)")

	w.check(change.Store{Bucket: w.bucket, Stream: "orders"}.AcceptRetention(t.Context(), "lake", retain))
	floors := expiry.Store{Bucket: w.bucket, Stream: "orders", Sink: "lake"}
	w.check(floors.Add(t.Context(), part, expiry.Floor{Offset: 20, Cutoff: time.Now().Add(-retain - 3*time.Hour)}, nil))
	w.check(floors.Add(t.Context(), part, expiry.Floor{Offset: 40, Cutoff: time.Now().Add(-retain)}, nil))
	w.wants("all expired rows are deleted", rows, "accounted")
	table.first = 41
	w.wants("a later row is missing", rows, "unaccounted; rows_missing [40, 60)")
	table.first = 20
	w.wants("the last floor is recent", rows, "accounted")
	table.first = 19
	w.wants("offset 19 has no record", rows, "accounted")
	table.first = 18
	w.wants("an old row is left", rows, "unaccounted; overdue")
	w.opt.Sinks[0].Retain = 0
	w.wants("the option was removed", rows, "accounted")
}
