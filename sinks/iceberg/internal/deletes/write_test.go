package deletes

import (
	"io"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

func TestVectorsAreStoredFromSmallestToLargest(t *testing.T) {
	run := roaring.New()
	run.AddRange(0, 1000) // many positions in a few bytes
	blobs, err := writePuffin(io.Discard, upsert.Positions{"a": roaring.BitmapOf(1, 3, 5, 7, 9, 11, 13, 15), "b": run, "c": roaring.BitmapOf(2, 4, 6, 8, 10)})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, blob := range blobs {
		got = append(got, blob.Properties[referencedFile])
	}
	if want := []string{"b", "c", "a"}; !slices.Equal(got, want) {
		t.Errorf("the vectors are in the order %q, want %q", got, want)
	}
}

func TestNewPositionsTakeOverSmallFiles(t *testing.T) {
	rows := []int64{1_000_000, 10_000, 50}
	for own, want := range map[int64][]int{10: {2, 1}, 1_000_000: {2, 1, 0}} {
		if got := mergeable([]int{0, 1, 2}, func(i int) int64 { return rows[i] }, own); !slices.Equal(got, want) {
			t.Errorf("%d new positions take over the files %v, want %v", own, got, want)
		}
	}
}
