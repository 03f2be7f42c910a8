package delta

import (
	"maps"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
)

// Each erasure affects one of two files, which lack the partition column.
func TestClearedRowsKeepTheirOwnPartition(t *testing.T) {
	for offset, left := range [][]string{{"1 ", "2 b"}, {"1 a", "2 "}} {
		l := newReplica(t)
		l.config.PartitionBy = []string{"region"}
		s, first := l.sink(), changes(0, event{"u", 1, "a"}, event{"u", 2, "b"})
		l.write(s, first)
		l.write(s, changes(2, event{"u", 1, "="}, event{"u", 2, "="}))
		l.optimize("region", "region")
		must(s.Erase(t.Context(), p0, []sinks.Erased{{Offset: int64(offset), ID: first.IDs[offset]}}))
		l.shows(left...)
		got := map[string]string{}
		for _, row := range l.cells(p0) {
			got[row.Member("id").Text] = row.Member("region").Text
		}
		if want := map[string]string{"1": "east", "2": "west"}; !maps.Equal(got, want) {
			t.Errorf("after erasing offset %d, the regions are %v, want %v", offset, got, want)
		}
	}
}
