package keyed

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestASnapshotIsCompleteOnceBothBoundsAreKnownInAnyOrder(t *testing.T) {
	const topic = "orders"
	partition := VersionOf(record.Partition{Topic: topic})
	begin := func(offset int64) Bound { return Bound{topic, BeginsOf(topic), partition.At(offset)} }
	end := func(offset int64) Bound { return Bound{topic, EndsOf(topic), partition.At(offset)} }
	for name, c := range map[string]struct {
		stored, loaded []Bound
		removesBefore  int64
	}{
		"only the first record":         {loaded: []Bound{begin(5)}},
		"both in one load":              {loaded: []Bound{begin(5), end(9)}, removesBefore: 5},
		"the last record arrives":       {stored: []Bound{begin(5)}, loaded: []Bound{end(9)}, removesBefore: 5},
		"the first record arrives":      {stored: []Bound{end(9)}, loaded: []Bound{begin(5)}, removesBefore: 5},
		"the end of an earlier one":     {stored: []Bound{end(3)}, loaded: []Bound{begin(5)}},
		"the next one has begun":        {stored: []Bound{begin(5)}, loaded: []Bound{end(9), begin(12)}, removesBefore: 5},
		"an aborted one precedes it":    {loaded: []Bound{begin(2), begin(5), end(9)}, removesBefore: 5},
		"the end belongs to some other": {loaded: []Bound{begin(5), {"items", EndsOf("items"), partition.At(9)}}},
	} {
		known := Truncates{}
		for _, b := range c.stored {
			known.Add(b.Name, b.Version)
		}
		completed := known.Completed(topic, c.loaded)
		for offset := range int64(15) {
			if got := completed.Removes(new(partition.At(offset))); got != (offset < c.removesBefore) {
				t.Errorf("%s: the row of offset %d is removed: %v", name, offset, got)
			}
		}
	}
}
