package rebuild

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

func TestSmallBatchesShareALookupOfTheirDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		const batches, duplicate = 100, 70
		ctx, bucket, p := t.Context(), storetest.NewFaultBucket(), record.Partition{Cluster: "c", Topic: "orders"}
		options := raw.Options{Bucket: bucket, Stream: "s", Codec: "null"}
		store, err := raw.Open(ctx, options)
		check(err)
		_, err = store.Begin(ctx, p, func(context.Context) (int64, error) { return 0, nil })
		check(err)
		for offset := range int64(batches) {
			b := &record.Batch{Partition: p, First: offset, Next: offset + 1, Records: []record.Record{{Offset: offset}}}
			_, err = store.Append(ctx, p, []*record.Batch{b.Weigh(nil)})
			check(err)
		}
		check(store.Duplicates().Append(ctx, raw.Duplicates{p: {{Offset: duplicate}}}))
		check(store.Close())

		reader, err := raw.Open(ctx, options)
		check(err)
		defer reader.Close()
		before := bucket.Calls("list")
		var found record.SpanSet
		check((&Job{Raw: reader}).readWithDuplicates(ctx, p, record.Span{To: batches}, func(b *record.Batch, duplicates record.SpanSet) error {
			found.Union(duplicates.Within(b.Span()))
			return nil
		}))
		if lists := bucket.Calls("list") - before; lists == 0 || lists > batches/5 || found.Len() != 1 || !found.Covers(only(duplicate)) {
			t.Errorf("%d listings have found the duplicates %v", lists, found)
		}
	})
}
