package audit

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/sinks/raw"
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

func TestAuditNamesTheRestOfACountThatHasPartlyExpired(t *testing.T) {
	const retain = 90 * 24 * time.Hour
	for floor, want := range map[int64]string{20: "", 30: "[30, 50) of " + part.String(), 50: ""} {
		w := newWorld(t, "file://"+t.TempDir())
		table := &retaining{scripted: w.sink, first: floor}
		table.rows = func(s record.Span) int64 { return rowsIn(max(s.From, floor), s.To) }
		w.opt.Sinks[0].Sink = table
		w.opt.Sinks[0].Retain = retain
		w.opt.Rules.Strict = true
		w.change(func(s *raw.Store) error { _, err := s.Drop(t.Context(), part, 50); return err })
		count := proof.Count{Span: record.Span{From: 20, To: 50}, Counted: w.wrote, Rows: map[string]int64{"lake": rowsIn(20, 50)}}
		w.check(proof.Store{Bucket: w.bucket, Stream: "orders"}.AddCount(t.Context(), part, nil, count))
		w.check(change.Store{Bucket: w.bucket, Stream: "orders"}.AcceptRetention(t.Context(), "lake", retain))
		floors := expiry.Store{Bucket: w.bucket, Stream: "orders", Sink: "lake"}
		w.check(floors.Add(t.Context(), part, expiry.Floor{Offset: floor, Cutoff: time.Now().Add(-retain)}, nil))

		report := w.run(rows)
		named := slices.ContainsFunc(report.Notes, func(note string) bool {
			return strings.HasPrefix(note, "not checked: whether sink lake has its rows at offsets "+want)
		})
		if named != (want != "") || report.Verdict != Accounted {
			t.Errorf("with the floor %d, the verdict is %v, the findings are %+v, and the notes are %q", floor, report.Verdict, report.Findings, report.Notes)
		}
	}
}
