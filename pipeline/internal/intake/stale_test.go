package intake

import (
	"context"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// TestGateAsksRawAnew: a process is suspended while another takes over its partition and writes.
// The process gets the partition back before its ingest loop has seen the revocation, so the chain
// is still open.
func TestGateAsksRawAnew(t *testing.T) {
	p := record.Partition{Cluster: "c", Topic: "orders", TopicID: [16]byte{1}}
	zero := func(context.Context) (int64, error) { return 0, nil }
	b := storetest.NewFaultBucket()
	writer := func() *raw.Store {
		s, err := raw.Open(t.Context(), raw.Options{Bucket: b, Stream: "s", Codec: "null"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		return s
	}
	ours, others := writer(), writer()
	s := New(Options{Stream: "s", Raw: ours})
	if start, err := s.startOf(t.Context(), p, zero); err != nil || start.Next != 0 {
		t.Fatal(start, err)
	}
	if _, err := others.Begin(t.Context(), p, zero); err != nil {
		t.Fatal(err)
	}
	batch := (&record.Batch{Partition: p, First: 0, Next: 10, LeaderEpoch: -1}).Weigh(nil)
	if _, err := others.Append(t.Context(), p, []*record.Batch{batch}); err != nil {
		t.Fatal(err)
	}
	if start, err := s.startOf(t.Context(), p, zero); err != nil || start.Next != 10 || !start.Stored {
		t.Errorf("the gate lets reading begin at %d (%v), raw ends at 10", start.Next, err)
	}
}
