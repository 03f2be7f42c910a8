package kafka

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sourceWith returns a source that has fetched some chunks, and may read so many bytes ahead.
func sourceWith(readAhead int64, chunks ...*chunk) *Source {
	s := &Source{changed: make(chan struct{}), pending: slices.Clone(chunks)}
	s.o.Ahead = func() int64 { return readAhead }
	return s
}

func chunkWith(offset int64, valueSize int) *chunk {
	return chunkOf(offset, shape{first: offset, records: []kmsg.Record{one(0, strings.Repeat("x", valueSize))}})
}

func (s *Source) decodePiece(c *chunk) {
	b, err := new(decoder).next(c)
	s.deliver(c, b, err)
}

func TestPartitionHasOneDecoderAtATime(t *testing.T) {
	first, second, other := chunkWith(0, 10), chunkWith(1, 10), chunkWith(0, 10)
	second.part = first.part
	s := sourceWith(16<<20, first, second, other)
	if a, b, c := s.claim(new(decoder)), s.claim(new(decoder)), s.claim(new(decoder)); a != first || b != other || c != nil {
		t.Fatal("three decoders did not get the first chunk of each partition, and then none")
	}
	s.decodePiece(other)
	if s.claim(new(decoder)) != nil || !slices.Equal(s.pending, []*chunk{first, second}) {
		t.Fatal("the end of another partition's chunk has changed those of the busy one")
	}
	s.decodePiece(first)
	if s.claim(new(decoder)) != second {
		t.Error("the partition's next chunk is not free after the first")
	}
}

func TestDecodersShareOneLimit(t *testing.T) {
	const readAhead, piece = 1 << 20, 100 << 10 // two pieces fit
	s := sourceWith(readAhead, chunkWith(0, piece), chunkWith(0, piece), chunkWith(0, piece), chunkWith(0, 10))
	s.receiving = true
	claimed := []*chunk{s.claim(new(decoder)), s.claim(new(decoder))}
	if slices.Contains(claimed, nil) || s.claim(new(decoder)) != nil {
		t.Fatalf("%d bytes are reserved, want two pieces", s.reserved)
	}
	s.discard(claimed[0].part)
	s.decodePiece(claimed[0])
	s.decodePiece(claimed[1])
	if s.reserved != 0 || len(s.ready) != 1 || s.claim(new(decoder)) == nil {
		t.Errorf("after one piece was dropped and one delivered, %d bytes are reserved and %d batches are ready", s.reserved, len(s.ready))
	}
}

func TestSeveralDecodersKeepTheOrderOfEachPartition(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4 * coresPerDecoder))
	const partitions, records = 6, 40
	bubble(t, func(w *world) {
		for p := range int32(partitions) {
			w.produce("orders", p, 0, records)
		}
		r := w.open(func(o *Options) { o.Fetch.MaxBytes = 1 << 10 })
		r.Until("all records", func() bool { return r.Total() == partitions*records })
		for p, values := range r.Values {
			if !slices.Equal(values, numbers(0, records)) {
				t.Errorf("%s has %v", p, values)
			}
		}
	}, kfake.SeedTopics(partitions, "orders"))
}
