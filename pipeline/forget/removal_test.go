package forget

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

func TestRowsBeyondTheLimitOfSpansAreOnlyCounted(t *testing.T) {
	scattered := sinks.EraseResult{Rows: mostSearchedSpans}
	for i := range scattered.Rows {
		scattered.Offsets = append(scattered.Offsets, only(2*i))
	}
	var is Progress
	is.addSearched("db", record.Partition{}, scattered)
	is.addSearched("db", record.Partition{}, sinks.EraseResult{Rows: 1, Offsets: []record.Span{only(3 * mostSearchedSpans)}})
	if got := is.Searched["db"]; got.Rows != mostSearchedSpans || len(got.Offsets) != mostSearchedSpans || is.Rows["db"] != mostSearchedSpans+1 {
		t.Errorf("%d of %d rows are known, in %d spans", got.Rows, is.Rows["db"], len(got.Offsets))
	}
}
