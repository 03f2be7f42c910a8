package sinktest

import (
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// others returns records that differ from those of plains.
func others(from, to int64) []record.Record {
	records := plains(from, to)
	for i := range records {
		records[i].Key = []byte("another key")
	}
	return records
}

// testRestoredRaw does what twgd does after raw has gone back to offset 3: it gives new records the offsets after
// the sink's tail. A sink that understates its tail drops them.
func testRestoredRaw(t *testing.T, s *suite) {
	p := s.partition(0)
	s.commit(t, s.load(t, s.sink, batch(p, 0, 3, plains(0, 3)...)))
	s.commit(t, s.load(t, s.sink, batch(p, 3, 8, plains(3, 8)...)))
	end := func(sink sinks.Sink, p record.Partition, from int64) int64 {
		t.Helper()
		tail, err := ability.Tail(t.Context(), sink, p, from)
		for deadline := time.Now().Add(time.Minute); err != nil; tail, err = ability.Tail(t.Context(), sink, p, from) {
			if sinks.KindOf(err) != sinks.Retry || time.Now().After(deadline) {
				t.Fatalf("tail of %v: %v", p, err)
			}
			time.Sleep(100 * time.Millisecond) // the destination may admit one writer at a time
		}
		for _, span := range tail {
			from = max(from, span.To)
		}
		return from
	}
	restarted := s.another(t)
	if past, unused := end(restarted, p, 8), end(restarted, s.partition(1), 0); past != 8 || unused != 0 {
		t.Fatalf("the tails end at %d and %d, after offsets that were never written", past, unused)
	}
	next := end(restarted, p, 3)
	s.deliver(t, restarted, batch(p, next, next+4, others(next, next+4)...))
	s.holds(t, p, slices.Concat(plains(0, 8), others(next, next+4))...)
}

// testRewriteKeepsOtherRows rebuilds a table from a raw store that has other records at the offsets of some rows.
func testRewriteKeepsOtherRows(t *testing.T, s *suite) {
	p := s.partition(0)
	s.commit(t, s.load(t, s.sink, batch(p, 0, 5, plains(0, 5)...)))
	if table, ok := s.sink.(sinks.TableRewriter); ok {
		w, err := table.Rewrite()
		if err != nil {
			t.Fatalf("rewrite: %v", err)
		}
		defer w.Discard()
		if err := w.Add(batch(p, 0, 5, slices.Concat(plains(0, 3), others(3, 5))...)); err != nil {
			t.Fatalf("add: %v", err)
		}
		s.commit(t, w)
	}
	rows := map[record.ID]int{}
	for _, row := range s.Read(t, p) {
		rows[row.ID]++
	}
	for offset, id := range record.NewHasher(p).IDs(nil, plains(0, 5)) {
		if rows[id] != 1 {
			t.Errorf("the row that had offset %d is there %d times", offset, rows[id])
		}
	}
}
