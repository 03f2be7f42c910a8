package change

import (
	"maps"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestEditOfOverridesSelectsAndRekeysOnlyTheChangedTopics(t *testing.T) {
	const before = `[{"match":"a","key":["sku"]},{"match":"b","partition_by":["day"]}]`
	for name, c := range map[string]struct {
		edit            Settings
		begun           *Edit
		topics, rekeyed []string
		rekeys, narrow  bool
	}{
		"a partitioning":        {edit: Settings{"overrides": `[{"match":"a","key":["sku"]},{"match":"b","partition_by":[]}]`}, topics: []string{"b"}, narrow: true},
		"an emptied key":        {edit: Settings{"overrides": `[{"match":"a","key":[]},{"match":"b","partition_by":[]}]`}, topics: []string{"a", "b"}, rekeyed: []string{"a"}, rekeys: true, narrow: true},
		"a table's key_from":    {edit: Settings{"overrides": `[{"match":"a","key":["sku"],"key_from":"value"},{"match":"b","partition_by":["day"]}]`}, topics: []string{"a"}, rekeyed: []string{"a"}, rekeys: true, narrow: true},
		"another order":         {edit: Settings{"overrides": `[{"match":"b","partition_by":["day"]},{"match":"a","key":["sku"]}]`}, narrow: true},
		"the key of the sink":   {edit: Settings{"key": "[email]"}, topics: []string{"b", "c"}, rekeyed: []string{"b", "c"}, rekeys: true, narrow: true},
		"also key_from":         {edit: Settings{"key": "[email]", "key_from": "value"}, topics: []string{"b", "c"}, rekeys: true},
		"also another option":   {edit: Settings{"key": "[email]", "deletes": "ignore"}, topics: []string{"b", "c"}, rekeyed: []string{"b", "c"}, rekeys: true},
		"after one of a table":  {edit: Settings{"partition_by": "[day]"}, begun: &Edit{Narrow: true, Rekeyed: true, Topics: []string{"b"}, RekeyedTopics: []string{"b"}}, topics: []string{"a", "b", "c"}, rekeyed: []string{"b"}, rekeys: true, narrow: true},
		"after one of all keys": {edit: Settings{"key": "[email]"}, begun: &Edit{Rekeyed: true}, topics: []string{"b", "c"}, rekeys: true},
	} {
		written := Settings{"keep": "latest", "key": "[id]", "overrides": before}
		k := &Sink{Settings: maps.Clone(written), State: State{Written: []Settings{written}, Begun: c.begun}}
		maps.Copy(k.Settings, c.edit)
		f := &Facts{Raw: map[record.Partition]record.Span{{Topic: "a"}: {}, {Topic: "b"}: {}, {Topic: "c"}: {}}}
		e := f.EditOf(k)
		if !e.Pending() || !slices.Equal(e.Topics, c.topics) || !slices.Equal(e.RekeyedTopics, c.rekeyed) || e.Rekeyed != c.rekeys || e.Narrow != c.narrow || e.Converts == c.rekeys {
			t.Errorf("%s: got %+v", name, e)
		}
	}
}
