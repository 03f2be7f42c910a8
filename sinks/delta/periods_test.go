package delta

import (
	"bytes"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

func TestOnlyRowsInTheirOwnPartitionHaveDigests(t *testing.T) {
	l := newLake(t)
	l.config.PartitionBy = []string{"day"}
	l.write(l.sink(), rows(p0, 0, 5)) // two on 2023-11-14, and three on the next day
	digested := func() (n int) {
		for _, part := range must(l.unopened().DigestRows(t.Context(), tablesink.Spans{p0: record.NewSpanSet(record.Span{To: 5})}, 100)) {
			for group, err := range part.Groups {
				for _, rows := range must(must(group, err)()) {
					if rows.Layout != nil {
						n += len(rows.Digests)
					}
				}
			}
		}
		return n
	}
	if got := digested(); got != 5 {
		t.Errorf("%d rows have digests, want 5", got)
	}
	for _, key := range l.stored(".json") {
		l.faults.Put(key, bytes.ReplaceAll(l.faults.Get(key), []byte(`"_twg_day":"2023-11-14"`), []byte(`"_twg_day":"2023-11-15"`)))
	}
	if got := digested(); got != 3 {
		t.Errorf("with two rows in the wrong partition, %d have digests, want 3", got)
	}
}
