package marks

import (
	"maps"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/sources/sourcetest"
)

func TestStoredFormat(t *testing.T) {
	const f Folder = "read/"
	store := new(sourcetest.Services).Deps().Store
	if err := store.Create(t.Context(), "read/other", []byte{1}); err != nil {
		t.Fatal(err)
	}
	for _, m := range [][2]int{{0, 10}, {12, 3}, {0, 9}, {0, 10}} {
		if err := f.Add(t.Context(), store, m[0], uint64(m[1])); err != nil {
			t.Fatal(err)
		}
	}
	highest, obsolete, err := f.List(t.Context(), store)
	if err != nil || !maps.Equal(highest, map[int]uint64{0: 10, 12: 3}) || !slices.Equal(obsolete, []string{"read/000-00000000000000000009"}) {
		t.Fatalf("got %v, %q, %v", highest, obsolete, err)
	}
	if body, err := store.Read(t.Context(), "read/012-00000000000000000003"); err != nil || string(body) != "\x01" {
		t.Errorf("a mark has %q, %v", body, err)
	}
}
