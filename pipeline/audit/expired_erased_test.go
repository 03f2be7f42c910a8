package audit

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
)

func TestErasureExcusesOnlyRowsThatWereCounted(t *testing.T) {
	ended := time.Unix(1000, 0)
	for _, c := range []struct {
		name           string
		countedAfter   time.Duration
		older, excused int64
	}{
		{"expired just after the request", time.Second, 0, 0},
		{"expired during the request", -time.Second, 0, 1},
		{"expired before, and counted by a node whose clock is ahead", time.Hour, 10, 1},
	} {
		all := []shortfall{{Count: proof.Count{Span: record.Span{To: 10}, Counted: ended.Add(c.countedAfter)}, missing: 1}}
		removed := forget.Removal{Offsets: record.NewSpanSet(record.Span{To: 2}), Rows: 2, Older: c.older}
		attribute(all, []removal{{Removal: removed, ended: ended}}, false)
		if all[0].erased != c.excused {
			t.Errorf("%s: %d rows are excused, want %d", c.name, all[0].erased, c.excused)
		}
	}
}

func TestARowThatWasErasedTwiceExcusesOnlyItself(t *testing.T) {
	for _, derived := range []bool{false, true} {
		all := []shortfall{{Count: proof.Count{Span: record.Span{To: 10}}, missing: 2}}
		removed := removal{Removal: forget.Removal{Offsets: record.NewSpanSet(record.Span{To: 1}), Rows: 1, Older: 10}, exact: true}
		attribute(all, []removal{removed, removed}, derived)
		if all[0].erased != 1 {
			t.Errorf("derived %v: %d rows are excused", derived, all[0].erased)
		}
	}
}
