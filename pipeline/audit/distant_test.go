package audit

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// auditDistant audits partitions of ten offsets in a distant bucket, with a sink that lacks the last five of each.
func auditDistant(t *testing.T, partitions int32, change func(*Options)) (r Report, took time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		w, stored := &world{T: t}, storetest.NewFaultBucket()
		store, err := raw.Open(t.Context(), raw.Options{Bucket: stored, Stream: "orders", Codec: "null", Fold: time.Minute})
		w.check(err)
		ranges := map[record.Partition]record.Span{}
		for p := part; p.Number < partitions; p.Number++ {
			_, err = store.Begin(t.Context(), p, func(context.Context) (int64, error) { return 0, nil })
			w.check(err)
			_, err = store.Append(t.Context(), p, []*record.Batch{{Partition: p, Next: 10, Records: []record.Record{{Offset: 2}, {Offset: 7}}}})
			w.check(err)
			ranges[p] = record.Span{To: 10}
		}
		time.Sleep(time.Hour)
		w.check(store.Fold(t.Context()))
		w.check(store.Close())

		w.bucket = &storetest.Distant{Bucket: stored, Latency: 40 * time.Millisecond}
		look, began := w.look(), time.Now()
		defer look.Close()
		sink := &scripted{coverage: set(0, 5), rows: func(record.Span) int64 { return 1 }}
		o := Options{Stream: "orders", Raw: look, Bucket: w.bucket, Broker: broker{ranges}, Sinks: []Sink{{Name: "lake", Deadline: time.Minute, Sink: sink}}}
		change(&o)
		r, err = Run(t.Context(), o)
		w.check(err)
		took = time.Since(began)
	})
	return r, took
}

func TestAuditOfADistantBucketWaitsForItsPartitionsTogether(t *testing.T) {
	for name, change := range map[string]func(*Options){"plain": func(*Options) {}, "rows": rows} {
		one, alone := auditDistant(t, 1, change)
		many, together := auditDistant(t, 30, change)
		if together > alone*3/2 {
			t.Errorf("%s: 30 partitions take %v, and one %v", name, together, alone)
		}
		if len(one.Findings) != 1 || len(many.Findings) != 30 || len(many.Partitions) != 30 {
			t.Fatalf("%s: %d findings for one partition, %d for %d", name, len(one.Findings), len(many.Findings), len(many.Partitions))
		}
		want, _ := json.Marshal(one.Partitions[0])
		for n, p := range many.Partitions {
			number := p.Partition
			p.Partition = 0
			if got, _ := json.Marshal(p); int(number) != n || string(got) != string(want) {
				t.Errorf("%s: partition %d at index %d has %s, want %s", name, number, n, got, want)
			}
		}
	}
}
