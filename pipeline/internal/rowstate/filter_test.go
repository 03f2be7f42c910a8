package rowstate

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
)

func TestFilterLeavesOutExpiredAndReplacedRecords(t *testing.T) {
	const duplicate, earlier = 8, 6
	p := record.Partition{Cluster: "c", Topic: "orders"}
	lists := func(string) []string { return []string{"key()"} }
	duplicates := func(context.Context, record.Partition, record.Span) (func(int64, record.ID) bool, error) {
		return func(offset int64, _ record.ID) bool { return offset == duplicate }, nil
	}
	for name, test := range map[string]struct {
		opt           FilterOptions
		before, after []int64 // the floor rises from 2 to 3
	}{
		"plain sink":     {FilterOptions{}, []int64{duplicate}, []int64{duplicate}},
		"replica":        {FilterOptions{Replaced: lists}, []int64{earlier, duplicate}, []int64{earlier, duplicate}},
		"retain removed": {FilterOptions{HasFloors: true}, []int64{0, 1, duplicate}, []int64{0, 1, duplicate}},
		"replica with retain": {FilterOptions{Replaced: lists, HasFloors: true, Retains: true},
			[]int64{0, 1, earlier, duplicate}, []int64{0, 1, 2, earlier, duplicate}},
	} {
		t.Run(name, func(t *testing.T) {
			sink := Sink{Bucket: storetest.NewFaultBucket(), Stream: "s", Name: "db"}
			store := &replaced.Store{Bucket: sink.Bucket, Stream: sink.Stream}
			if err := store.Add(t.Context(), "r1", p, replaced.Lists{"key()": record.NewSpanSet(record.Span{From: earlier, To: earlier + 1})}); err != nil {
				t.Fatal(err)
			}
			leaveOut := sink.Filter(test.opt).LeaveOut(duplicates)
			check := func(floor int64, want []int64) {
				t.Helper()
				if err := sink.floors().Add(t.Context(), p, expiry.Floor{Offset: floor, Cutoff: time.UnixMilli(floor)}, nil); err != nil {
					t.Fatal(err)
				}
				leaves, err := leaveOut(t.Context(), p, record.Span{To: 10})
				if err != nil {
					t.Fatal(err)
				}
				var got []int64
				for offset := range int64(10) {
					if leaves(offset, record.ID{}) {
						got = append(got, offset)
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("with the floor at %d, %v are left out, want %v", floor, got, want)
				}
			}
			check(2, test.before)
			check(3, test.after)
		})
	}
}
