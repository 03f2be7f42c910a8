package raw_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// The beginning of a chain is deleted by whole segments and files, and never the newest one. What is left
// is a whole chain for this process, the next one and whoever only reads.
func TestDropDeletesTheBeginning_Slow(t *testing.T) {
	bothLayouts(t, func(t *testing.T, url string) {
		now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
		options := raw.Options{Bucket: openBucket(t, url), Roll: 2000, Shared: isShared(url), Fold: time.Hour, Now: func() time.Time { return now }}
		s := openStore(t, options)
		s.begin(0)
		var begins []int64 // a commit an hour
		for o := int64(0); o < 200; o += 20 {
			s.put(o, o+20)
			now = now.Add(time.Hour)
		}
		if err := s.Fold(t.Context()); err != nil {
			t.Fatal(err)
		}
		segments, err := s.Segments(t.Context(), orders)
		if err != nil || len(segments) < 4 {
			t.Fatalf("%v, %v", segments, err)
		}
		for _, g := range segments {
			begins = append(begins, g.First)
		}
		second, last := begins[1], begins[len(begins)-1]
		for offset, want := range map[int64]int64{0: 0, second - 1: 0, second: second, second + 1: second, 1000: last} {
			if got, err := s.Boundary(t.Context(), orders, offset); err != nil || got != want {
				t.Errorf("for %d the chain can begin at %d, %v, want %d", offset, got, err, want)
			}
		}
		for _, first := range []int64{second, second, last} {
			if ours, err := s.Drop(t.Context(), orders, first); err != nil || !ours {
				t.Fatalf("%v, %v", ours, err)
			}
			s.holds(first, 200)
			readOnly(t, url).holds(first, 200)
		}
		if left, err := s.Segments(t.Context(), orders); err != nil || len(left) != 1 || left[0].First != last {
			t.Errorf("what is left: %v, %v", left, err)
		}
		if ours, err := readOnly(t, url).Drop(t.Context(), orders, last); ours || err != nil {
			t.Errorf("who only reads deletes: %v, %v", ours, err)
		}
		s.put(200, 220)
		s.Close()
		next := open(t, url)
		if head := next.begin(220); head.Genesis != last {
			t.Errorf("the next process begins at %d, want %d", head.Genesis, last)
		}
		next.put(220, 240)
		next.holds(last, 240)
	})
}

// Who reads a chain while its beginning is deleted is told so, and gets all that is left the next time.
func TestDropWhileReading_Slow(t *testing.T) {
	bothLayouts(t, func(t *testing.T, url string) {
		now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
		s := openStore(t, raw.Options{Bucket: openBucket(t, url), Roll: 2000, Shared: isShared(url), Fold: time.Hour, Now: func() time.Time { return now }})
		s.begin(0)
		for o := int64(0); o < 200; o += 20 {
			s.put(o, o+20)
			now = now.Add(time.Hour)
		}
		if err := s.Fold(t.Context()); err != nil {
			t.Fatal(err)
		}
		last, err := s.Boundary(t.Context(), orders, 1000)
		if err != nil || last == 0 {
			t.Fatalf("the last file begins at %d, %v", last, err)
		}
		err = s.Read(t.Context(), orders, record.Span{To: 200}, func(b *record.Batch) error {
			_, err := s.Drop(t.Context(), orders, last)
			return err
		})
		if err == nil || !strings.Contains(err.Error(), "retention deleted offset") {
			t.Errorf("it is read with %v", err)
		}
		s.holds(last, 200)
	})
}

// A process ends after it has noted the new beginning and before all in front of it is deleted, or
// another one brings a segment back.
func TestDropGoesOn_Slow(t *testing.T) {
	bothLayouts(t, func(t *testing.T, url string) {
		now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
		b := openBucket(t, url)
		s := openStore(t, raw.Options{Bucket: b, Roll: 1000, Shared: isShared(url), Fold: time.Hour, Now: func() time.Time { return now }})
		s.begin(0)
		for o := int64(0); o < 100; o += 20 {
			s.put(o, o+20)
			now = now.Add(time.Hour)
		}
		if err := s.Fold(t.Context()); err != nil {
			t.Fatal(err)
		}
		segments, err := s.Segments(t.Context(), orders)
		if err != nil {
			t.Fatal(err)
		}
		body, err := b.Read(t.Context(), segments[0].Key)
		if err != nil {
			t.Fatal(err)
		}
		first := segments[2].First
		drop := func() {
			t.Helper()
			if ours, err := s.Drop(t.Context(), orders, first); err != nil || !ours {
				t.Fatalf("%v, %v", ours, err)
			}
		}
		drop()
		if err := b.Create(t.Context(), segments[0].Key, body); err != nil {
			t.Fatal(err)
		}
		if got, err := s.read(0, 1000); err != nil || len(got) != len(offsets(first, 100)) {
			t.Errorf("%v, %v", got, err)
		}
		drop()
		if _, err := b.Read(t.Context(), segments[0].Key); !errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("a segment that came back stays: %v", err)
		}
		s.holds(first, 100)
	})
}

func isShared(url string) bool { return strings.HasSuffix(url, sharedMark) }

// A segment that was written again without erased records goes with all its versions.
func TestDropDeletesEveryVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := storetest.NewFaultBucket()
		b := openStore(t, raw.Options{Bucket: bucket, Codec: "null"})
		b.begin(0)
		for _, first := range []int64{0, 10} {
			b.put(first, first+10)
			o := offsets(first, first+10)[0]
			b.erase(1, record.NewSpanSet(record.Span{From: o, To: o + 1}))
		}
		if ours, err := b.Drop(t.Context(), orders, 10); !ours || err != nil {
			t.Fatal(ours, err)
		}
		if left := keysWith(bucket, "/segments/9223372036854775807-0-"); len(left) > 0 {
			t.Errorf("%q are left", left)
		}
	})
}

func TestAFailedDropLeavesNoSegmentThatLooksCorrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := storetest.NewFaultBucket()
		b := openStore(t, raw.Options{Bucket: bucket, Codec: "null"})
		b.begin(0)
		for _, first := range []int64{0, 10} {
			b.put(first, first+10)
			o := offsets(first, first+10)[0]
			b.erase(1, record.NewSpanSet(record.Span{From: o, To: o + 1}))
		}
		emptied := keysWith(bucket, "/segments/9223372036854775807-0-")[0]
		bucket.Fault(func(c storetest.Call) storetest.Fault {
			if c.Op == "delete" && c.Key == emptied {
				return storetest.Refuse
			}
			return storetest.None
		})
		if _, err := b.Drop(t.Context(), orders, 10); err == nil {
			t.Fatal("the drop has succeeded")
		}
		bucket.Fault(nil)
		o := offsets(0, 10)[1]
		b.erase(1, record.NewSpanSet(record.Span{From: o, To: o + 1}))
	})
}

func TestSinceIgnoresAnEmptiedSegmentThatADropHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := storetest.NewFaultBucket()
		b := openStore(t, raw.Options{Bucket: bucket, Codec: "null"})
		b.begin(0)
		began := time.Now()
		for _, first := range []int64{0, 10} {
			b.put(first, first+10)
			o := offsets(first, first+10)[0]
			b.erase(1, record.NewSpanSet(record.Span{From: o, To: o + 1}))
			time.Sleep(time.Hour)
		}
		keys := keysWith(bucket, "/segments/9223372036854775807-0-")
		emptied := bucket.Get(keys[0])
		if ours, err := b.Drop(t.Context(), orders, 10); !ours || err != nil {
			t.Fatal(ours, err)
		}
		bucket.Put(keys[0], emptied) // as if its deletion had failed
		if got, err := b.Since(t.Context(), orders, began.Add(time.Minute)); err != nil || got != 10 {
			t.Errorf("%d, %v, want 10", got, err)
		}
	})
}

// The name of a segment has its time in whole seconds. Since is exact all the same.
func TestSinceInTheFirstSecondOfASegment(t *testing.T) {
	bothLayouts(t, func(t *testing.T, url string) {
		now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
		s := openStore(t, raw.Options{Bucket: openBucket(t, url), Shared: isShared(url), Fold: time.Hour, Now: func() time.Time { return now }})
		s.begin(0)
		asked := now.Add(time.Hour + 900*time.Millisecond)
		for o := int64(0); o < 80; o += 20 {
			s.put(o, o+20)
			now = now.Add(time.Hour)
		}
		if err := s.Fold(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := s.Since(t.Context(), orders, asked); err != nil || got != 40 {
			t.Errorf("%d, %v, want 40", got, err)
		}
	})
}

// interrupted runs a function once, before the next listing or look at the clock.
type interrupted struct {
	objstore.Bucket
	now  time.Time
	next func()
}

func (b *interrupted) Now() time.Time {
	if f := b.next; f != nil {
		b.next = nil
		f()
	}
	return b.now
}

func (b *interrupted) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Entry, error) {
	b.Now()
	return b.Bucket.List(ctx, prefix, after, limit)
}

// A search by time and a verification begin again if retention deletes what they are reading.
func TestDropWhileSearchingOrVerifying(t *testing.T) {
	began := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	f := func(url string, check func(*bench)) {
		synctest.Test(t, func(t *testing.T) {
			b := &interrupted{Bucket: openBucket(t, url), now: began}
			s := openStore(t, raw.Options{Bucket: b, Codec: "null", Roll: 1, Fold: time.Hour, Now: b.Now})
			s.begin(0)
			for o := int64(0); o < 200; o += 20 {
				s.put(o, o+20)
				b.now = b.now.Add(time.Hour)
			}
			if err := s.Fold(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.next = func() {
				if _, err := s.Drop(t.Context(), orders, 140); err != nil {
					t.Error(err)
				}
			}
			check(s)
		})
	}
	f(memURL(), (*bench).clean)
	f("file://"+t.TempDir(), func(s *bench) {
		if got, err := s.Since(s.Context(), orders, began.Add(9*time.Hour)); got != 180 || err != nil {
			s.Errorf("the last hour begins at %d, %v; want 180", got, err)
		}
	})
}
