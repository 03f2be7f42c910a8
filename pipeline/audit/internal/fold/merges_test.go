package fold

import (
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestAKeyMayPassToAnotherRowAfterADelete(t *testing.T) {
	a, b := &record.Partition{Topic: "t"}, &record.Partition{Topic: "t", Number: 1}
	ks := New([]*record.Partition{a, b})
	defer ks.Close()
	ks.Trace("mail", Position{Partition: a, Offset: 0, Timestamp: 30}, Origin{Rest: "2"})
	ks.Trace("mail", Position{Partition: b, Offset: 10, Timestamp: 20}, Origin{Rest: "1"})
	ks.Trace("mail", Position{Partition: b, Offset: 11, Timestamp: 10, Deleted: true}, Origin{Rest: "1"})
	ks.Trace("mail", Position{Partition: b, Offset: 12, Timestamp: 40}, Origin{Rest: "3"})
	var got []int64
	if err := ks.Merges(t.Context(), func(at Position) { got = append(got, at.Offset) }); err != nil || !slices.Equal(got, []int64{12}) {
		t.Errorf("the merges are at %v (%v), want only 12", got, err)
	}
}
