package raw_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// logShape describes a log in which each commit has one record of every active partition.
type logShape struct {
	partitions, active int
	commits            int64
	valueSize          int
}

func (s logShape) value(n int, offset int64) []byte {
	return fmt.Appendf(nil, "%*s", s.valueSize, fmt.Sprint(n, "/", offset))
}

// eachActive calls f with the numbers of the active partitions, which are spread over all partitions.
func (s logShape) eachActive(f func(n int)) {
	for i := range s.active {
		f(i * s.partitions / s.active)
	}
}

func (s logShape) write(t testing.TB) *storetest.FaultBucket {
	bucket := storetest.NewFaultBucket()
	store := openStore(t, raw.Options{Bucket: bucket, Codec: "null", Gather: 2 * time.Millisecond})
	defer store.Close()
	var writers sync.WaitGroup
	for n := range s.partitions {
		writers.Go(func() {
			if _, err := store.Begin(t.Context(), widePartition(n), from(0)); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	for offset := range s.commits {
		s.eachActive(func(n int) {
			writers.Go(func() {
				b := &record.Batch{Partition: widePartition(n), First: offset, Next: offset + 1, Records: []record.Record{{Offset: offset, Value: s.value(n, offset)}}}
				if _, err := store.Append(t.Context(), b.Partition, []*record.Batch{b.Weigh(nil)}); err != nil {
					t.Error(err)
				}
			})
		})
		writers.Wait()
	}
	return bucket
}

// readsPerObject reads the active partitions one after the other, and compares their records.
func (s logShape) readsPerObject(t testing.TB, bucket *storetest.FaultBucket, store *bench) float64 {
	reads := wideLog{store, bucket}.countLogReads()
	s.eachActive(func(n int) {
		var next int64
		err := store.Read(t.Context(), widePartition(n), record.Span{To: s.commits}, func(b *record.Batch) error {
			for _, r := range b.Records {
				if r.Offset != next || !bytes.Equal(r.Value, s.value(n, next)) {
					return fmt.Errorf("got offset %d with value %q, want offset %d", r.Offset, bytes.TrimSpace(r.Value), next)
				}
				next++
			}
			return nil
		})
		if err != nil || next != s.commits {
			t.Fatalf("partition %d was read up to offset %d: %v", n, next, err)
		}
	})
	objects := 0
	for _, key := range bucket.Keys() {
		if strings.Contains(key, "/logs/") {
			objects++
		}
	}
	return float64(*reads) / float64(objects)
}

func TestLogIsReadOnceWhateverTheNumberOfPartitions(t *testing.T) {
	for name, shape := range map[string]logShape{
		"most partitions are idle":                  {partitions: 240, active: 12, commits: 100},
		"all partitions are active":                 {partitions: 60, active: 60, commits: 60},
		"objects are larger than the first request": {partitions: 240, active: 4, commits: 60, valueSize: 70_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bucket := shape.write(t)
				store := openStore(t, raw.Options{Bucket: bucket, ReadOnly: true})
				store.LimitCacheMemory(64 << 10) // the headers of about 15 objects
				if got := shape.readsPerObject(t, bucket, store); got > 1.2 {
					t.Errorf("%.2f reads per log object", got)
				}
			})
		})
	}
}

// BenchmarkReadLog reads all active partitions of a log with an empty cache.
func BenchmarkReadLog(b *testing.B) {
	for _, shape := range []logShape{
		{partitions: 12, active: 12, commits: 2000, valueSize: 200},
		{partitions: 2400, active: 12, commits: 1000, valueSize: 200},
		{partitions: 2400, active: 12, commits: 5000, valueSize: 200},
	} {
		b.Run(fmt.Sprintf("partitions=%d/commits=%d", shape.partitions, shape.commits), func(b *testing.B) {
			bucket := shape.write(b)
			for b.Loop() {
				store := openStore(b, raw.Options{Bucket: bucket, ReadOnly: true})
				b.ReportMetric(shape.readsPerObject(b, bucket, store), "reads/object")
				store.Close()
			}
		})
	}
}

func TestIndexesCountTowardsAnEarlyFold(t *testing.T) {
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	bucket := storetest.NewFaultBucket()
	s := openStore(t, raw.Options{Bucket: bucket, Now: func() time.Time { return now }})
	s.begin(0)
	segmentsAfterFold := func() int {
		t.Helper()
		now = now.Add(2 * time.Hour) // more than the delay of this node's folds
		if err := s.Fold(t.Context()); err != nil {
			t.Fatal(err)
		}
		segments, err := s.Segments(t.Context(), orders)
		if err != nil {
			t.Fatal(err)
		}
		return len(segments)
	}
	s.put(0, 10)
	s.CountIndexBytes(1<<30 - 2000)
	if n := segmentsAfterFold(); n != 0 {
		t.Fatalf("%d segments below the limit", n)
	}
	for i := range 125 { // objects without commits, whose indexes have 16 bytes each
		edit := func(string) (string, bool) { return fmt.Sprint(i), true }
		if _, err := s.SetSinkState(t.Context(), orders, "sink", 0, edit); err != nil {
			t.Fatal(err)
		}
	}
	if n := segmentsAfterFold(); n != 1 {
		t.Fatalf("%d segments at the limit, want 1", n)
	}
	s.put(10, 20)
	if n := segmentsAfterFold(); n != 1 {
		t.Errorf("%d segments after the next commit, want 1", n)
	}
	s.holds(0, 20)
}
