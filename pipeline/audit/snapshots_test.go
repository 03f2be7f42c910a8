package audit

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/fold"
)

func TestASnapshotIsIncompleteWhileAPartitionAwaitsEarlierRecords(t *testing.T) {
	own, other := record.Partition{Topic: "orders"}, record.Partition{Topic: "orders", Number: 1}
	for name, c := range map[string]struct {
		covered []record.Span
		of      *record.Partition // the snapshot's last record, which has the offset 7 and the timestamp 100
		latest  int64             // the timestamp of the last covered record
		awaits  bool
	}{
		"all of raw is covered":          {[]record.Span{{To: 10}}, &other, 50, false},
		"only later records are pending": {[]record.Span{{To: 8}}, &own, 100, false},
		"a hole precedes the end":        {[]record.Span{{To: 2}, {From: 5, To: 10}}, &own, 200, true},
		"another partition lags":         {[]record.Span{{To: 8}}, &other, 50, true},
		"another partition has passed":   {[]record.Span{{To: 8}}, &other, 200, false},
		"another partition has a hole":   {[]record.Span{{To: 2}, {From: 5, To: 10}}, &other, 200, true},
	} {
		p := &latestPartition{PartitionFacts: &PartitionFacts{Partition: own, Chain: &Chain{Next: 10}}, covered: record.NewSpanSet(c.covered...)}
		p.previous = fold.Position{Partition: &own, Offset: hull(p.covered).To - 1, Timestamp: c.latest}
		if got := p.awaits(fold.Position{Partition: c.of, Offset: 7, Timestamp: 100}); got != c.awaits {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
