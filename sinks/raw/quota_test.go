package raw_test

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Two processes share a quota, and agree on what goes before and after one has deleted its part.
func TestQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := storetest.NewFaultBucket()
		options := raw.Options{Bucket: bucket, Codec: "null", Fold: time.Hour}
		a, b := openStore(t, options), openStore(t, options)
		b.p.Number++
		a.begin(0)
		b.begin(0)
		grow := func(s *bench, from int64) {
			s.put(from, from+100)
			time.Sleep(2 * time.Hour)
			if err := s.Fold(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		for from := int64(0); from < 300; from += 100 {
			grow(b, from)
			grow(a, from)
		}
		f := func(q *raw.Quota, ofA, ofB int64) {
			t.Helper()
			got, err := q.Surplus(t.Context())
			if want := (map[record.Partition]int64{a.p: ofA, b.p: ofB}); err != nil || !maps.Equal(got, want) {
				t.Errorf("%v, %v, want %v", got, err, want)
			}
		}
		segments, err := a.Segments(t.Context(), a.p)
		if err != nil {
			t.Fatal(err)
		}
		three := segments[0].Size * 7 / 2
		f(a.Quota(1), 200, 200)
		f(b.Quota(three), 100, 200)

		last := record.Span{From: 200, To: 300}
		weight, _ := b.Weigh(t.Context(), b.p, last)
		if _, err := b.Drop(t.Context(), b.p, last.From); err != nil {
			t.Fatal(err)
		}
		if got, err := b.Weigh(t.Context(), b.p, last); err != nil || got != weight {
			t.Errorf("what is left weighs %d, %v, and was %d", got, err, weight)
		}
		q := a.Quota(three)
		if got, err := q.Surplus(t.Context()); err != nil || len(got) != 1 || got[a.p] != 100 {
			t.Errorf("after the other one has deleted its part: %v, %v", got, err)
		}
		grow(b, 300)
		grow(b, 400)
		f(q, 200, 300)
		before := bucket.Calls("list")
		f(q, 200, 300)
		if n := bucket.Calls("list") - before; n > 2 {
			t.Errorf("%d listings although nothing was folded", n)
		}
	})
}
