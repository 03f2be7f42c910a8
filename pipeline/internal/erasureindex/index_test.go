package erasureindex

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

// addition includes one request, which has one object in the partition t/0.
func addition(id string) Addition {
	return Addition{Requests: map[string]json.RawMessage{id: []byte("{}")}, Packs: map[string]Pack{"t/0": {id: []byte("1")}}}
}

func TestWriterOfAnOldGenerationDoesNotHarmTheIndex(t *testing.T) {
	ctx := t.Context()
	bucket := storetest.NewFaultBucket()
	must := func(x *Index, err error) *Index {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	empty := must(Load(ctx, bucket, "s"))
	latest := must(empty.Extend(ctx, addition("a")))
	if _, err := empty.Extend(ctx, addition("x")); !errors.Is(err, ErrOvertaken) {
		t.Errorf("the second writer of a generation got %v, want %v", err, ErrOvertaken)
	}
	for _, id := range []string{"b", "c"} {
		latest = must(latest.Extend(ctx, addition(id)))
	}
	must(empty.Extend(ctx, addition("y"))) // the first manifest has been deleted, so this writer creates it again

	loaded := must(Load(ctx, bucket, "s"))
	pack, _ := loaded.Pack(ctx, "t/0")
	want := []string{"a", "b", "c"}
	if requests, copies := slices.Sorted(maps.Keys(loaded.Requests)), slices.Sorted(maps.Keys(pack)); !slices.Equal(requests, want) || !slices.Equal(copies, want) {
		t.Errorf("the index has the requests %q and the copies %q, want %q", requests, copies, want)
	}
	must(loaded.Extend(ctx, addition("d")))
	if keys := bucket.Keys(); len(keys) != 4 {
		t.Errorf("the bucket has %q, want the manifests and packs of two generations", keys)
	}
}
