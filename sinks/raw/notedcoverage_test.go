package raw_test

import (
	"context"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

func TestCoverageOfANewLocalChainIsNoted(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	p := record.Partition{Cluster: "c", Topic: "orders"}
	bucket, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	check(err)
	defer bucket.Close()
	store, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: "s", Codec: "null"})
	check(err)
	defer store.Close()
	_, err = store.Begin(t.Context(), p, func(context.Context) (int64, error) { return 0, nil })
	check(err)
	store.NoteCoverage(p, "db", record.NewSpanSet(record.Span{To: 3}))
	got, err := store.NotedCoverage(t.Context(), p, "db")
	if err != nil || got.Len() != 3 {
		t.Errorf("the noted coverage is %v; %v", got, err)
	}
}
