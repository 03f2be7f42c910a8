package delta

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/sinks"
)

// distantTables makes l a sink with a table per topic in a bucket with latency.
func distantTables(l *lake, queue int64) *storetest.Distant {
	bucket := &storetest.Distant{Bucket: l.bucket, Latency: 30 * time.Millisecond}
	l.bucket, l.config.To, l.deps.Queue = bucket, "mem://lake/{topic}", queue
	return bucket
}

// ofTopics returns a batch with one change for each of n topics.
func ofTopics(n int, offset int64) (batches []*sinks.Batch) {
	for i := range n {
		b := changes(offset, event{"u", 1, "a"})
		b.Partition.Topic = fmt.Sprintf("t%02d", i)
		batches = append(batches, b)
	}
	return batches
}

func TestOneWriterTakesSeveralTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newReplica(t)
		distantTables(l, 64<<20)
		s := l.sink()
		l.write(s, ofTopics(16, 0)...)
		receipt := must(l.begin(s, ofTopics(16, 1)...).Commit(t.Context(), noRejects))
		for _, b := range ofTopics(16, 1) {
			if got := receipt.Holds[b.Partition]; got.String() != sinks.Prefix(2).String() {
				t.Errorf("the receipt has %v of %v", got, b.Partition)
			}
		}
	})
}

func TestARetryOfSeveralTablesWritesEachOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := typedLake(t)
		distantTables(l, 64<<20)
		s, batches := l.sink(), ofTopics(8, 0)
		l.faults.Fault(func(c storetest.Call) storetest.Fault {
			if strings.HasPrefix(c.Key, "t03/") || strings.HasPrefix(c.Key, "t05/") {
				return storetest.Deny
			}
			return storetest.None
		})
		w := l.begin(s, batches...)
		_, err := w.Commit(t.Context(), noRejects)
		if e, ok := errors.AsType[*sinks.TopicError](err); !ok || e.Partition.Topic != "t03" {
			t.Fatalf("got %v, want the error of the first table that fails", err)
		}
		l.faults.Fault(nil)
		for i, b := range batches {
			if got, failed := len(l.cells(b.Partition)), i >= 3; (got == 0) != failed {
				t.Errorf("%v has %d rows after the failure", b.Partition, got)
			}
		}
		must(w.Commit(t.Context(), noRejects))
		for _, b := range batches {
			if got := len(l.cells(b.Partition)); got != 1 {
				t.Errorf("%v has %d rows after the retry", b.Partition, got)
			}
		}
	})
}
