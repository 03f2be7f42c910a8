package proof

import (
	"fmt"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

var orders = record.Partition{Topic: "orders"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStore(t *testing.T) Store {
	bucket, err := objstore.Open(t.Context(), fmt.Sprintf("mem://%x", objstore.NewNonce()), objstore.Options{})
	must(t, err)
	t.Cleanup(func() { bucket.Close() })
	return Store{bucket, "s"}
}

func TestAuditDoesNotUndoTheInvalidationByARebuild(t *testing.T) {
	s, c := newStore(t), Checkpoint{Partitions: map[string]Progress{orders.Path(): {Verified: []record.Span{{To: 10}}}}}
	must(t, s.Save(t.Context(), "db", c))
	must(t, s.NoteRewrite(t.Context(), "db", Rewrite{Offsets: map[record.Partition]record.SpanSet{orders: record.NewSpanSet(record.Span{To: 4})}}))
	must(t, s.Save(t.Context(), "db", c))
	c, err := s.Load(t.Context(), "db")
	if got := fmt.Sprint(c.Partitions[orders.Path()].Verified); err != nil || got != "[[4, 10)]" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestCorruptCheckpointIsReplacedAndANewerOneIsNot(t *testing.T) {
	for body, replaced := range map[string]bool{`{"version":1,"content":[`: true, `{"version":2,"content":[]}`: false} {
		s := newStore(t)
		must(t, s.Bucket.Replace(t.Context(), s.checkpointKey("db"), []byte(body)))
		if err := s.Save(t.Context(), "db", Checkpoint{}); (err == nil) != replaced {
			t.Errorf("%s: %v", body, err)
		}
	}
}

func TestSmallCountsOfADayAreMerged(t *testing.T) {
	s := newStore(t)
	var all []Count
	var err error
	for hour := range int64(separateCounts + 24) {
		must(t, s.AddCount(t.Context(), orders, all, Count{Span: record.Span{From: hour, To: hour + 1}, Stored: time.Unix(hour*3600, 0), Rows: map[string]int64{"db": 2}}))
		all, err = s.Counts(t.Context(), orders)
		must(t, err)
	}
	if day := all[separateCounts-1]; len(all) != separateCounts+1 || day.Len() != 24 || day.Rows["db"] != 48 {
		t.Errorf("%d counts, with %+v", len(all), day)
	}
}
