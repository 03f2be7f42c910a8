package apply

import (
	"reflect"
	"testing"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
)

func TestFilesThatExpireDuringEachLookAreNoDamage(t *testing.T) {
	lost := func(partition int32, from, to int64) change.Finding {
		return change.Finding{Kind: change.Lost, Topic: "t", Partition: &partition, Span: &record.Span{From: from, To: to}}
	}
	unsound := change.Finding{Kind: change.Unsound, Topic: "t"}
	type list = []change.Finding
	for name, c := range map[string]struct{ first, second, want list }{
		"the next file expires":         {list{lost(0, 0, 10)}, list{lost(0, 10, 20)}, nil},
		"another partition's expires":   {list{lost(0, 0, 10)}, list{lost(1, 0, 10)}, nil},
		"a file is lost":                {list{lost(0, 30, 40)}, list{lost(0, 30, 40)}, list{lost(0, 30, 40)}},
		"one expires before a lost one": {list{lost(0, 0, 10), lost(0, 20, 30)}, list{lost(0, 10, 30)}, list{lost(0, 20, 30)}},
		"a table stays unsound":         {list{unsound}, list{unsound}, list{unsound}},
	} {
		if got := missingInBoth(c.first, c.second); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
