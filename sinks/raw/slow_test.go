package raw

import (
	"context"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
)

// A partition with little traffic makes many small commits. The next process opens its chain with
// few reads, however many commits there are, and goes on in the same file until that has enough.
func TestChainOfManySmallCommitsOpensWithFewReads(t *testing.T) {
	d, p, reads := storetest.NewDisk(1), record.Partition{Topic: "t"}, 0
	d.Fault(func(op storetest.Op) error {
		if op.Name == "read" {
			reads++
		}
		return nil
	})
	next := int64(0)
	f := func(most int, commits int64, want ...int64) {
		t.Helper()
		b, err := objstore.Open(t.Context(), "file:///raw", objstore.Options{FS: d})
		if err != nil {
			t.Fatal(err)
		}
		s, err := Open(t.Context(), Options{Bucket: b, FS: d, Stream: "s", Codec: "null"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		reads = 0
		head, err := s.Begin(t.Context(), p, func(context.Context) (int64, error) { return 0, nil })
		if err != nil || head.Next != next || reads > most {
			t.Fatalf("the chain goes on at %d, %v, after %d reads; want %d after %d at most", head.Next, err, reads, next, most)
		}
		for range commits {
			if _, err := s.Append(t.Context(), p, oneRecord(p, next)); err != nil {
				t.Fatal(err)
			}
			next++
		}
		if names, err := s.medium.(*files).names(t.Context(), s.id(p)); err != nil || !slices.Equal(names, want) {
			t.Errorf("the files begin at %v, %v, want %v", names, err, want)
		}
	}
	f(10, maxBlocks-1, 0)
	f(100, 2, 0, maxBlocks) // the most that there is to read
	f(10, 0, 0, maxBlocks)
}
