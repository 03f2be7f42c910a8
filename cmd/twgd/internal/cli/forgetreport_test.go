package cli

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

func TestRowsWithoutTheFieldAreReportedOnce(t *testing.T) {
	without := func(sink, partition string, rows int64) forget.Unsearched {
		return forget.Unsearched{Sink: sink, Partition: partition, Offsets: record.Span{To: rows}, Cause: forget.NoValues, Count: rows}
	}
	var out strings.Builder
	writeRemaining(&out, "", forget.Totals{Unsearched: []forget.Unsearched{without("lake", "orders/0", 3), without("db", "orders/0", 2), without("lake", "orders/1", 4)}}, false)
	const want = "sink db has 2 rows older than raw in orders/0 at offsets [0, 2), and sink lake has 7 rows older than raw in 2 partitions, which --where"
	if got := out.String(); !strings.HasPrefix(got, want) || strings.Count(got, "\n") != 1 {
		t.Errorf("got %q, want one line that begins with %q", got, want)
	}
}
