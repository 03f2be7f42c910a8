// Package sinktest is the suite that every sink passes. It tests what the lane relies on.
package sinktest

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Fixture is one destination and the means to inspect it from outside. Each test gets its own
// fixture. Fixtures may share a destination if their topics differ.
type Fixture struct {
	// Topic is a name that no other fixture of this destination has.
	Topic string

	// Sink returns a new sink for the destination, as another process or a restarted one would
	// have. The fixture closes it.
	Sink func(t *testing.T) sinks.Sink

	// Read returns the stored rows of p, ordered by offset and including duplicates, without using
	// the sink. Transactional is not compared. If the sink cannot read its rows, the order is that
	// of arrival.
	Read func(t *testing.T, p record.Partition) []Row

	// Break makes every Commit fail with an error of kind Retry until mend is called.
	Break func(t *testing.T) (mend func())

	// Spoil changes a record into one that this sink rejects. The reject's detail must show no byte
	// of key or value. It is nil if the sink takes every record.
	Spoil func(r *record.Record)

	// Withhold makes the destination receive rows without acknowledging them until restore is called.
	// received is closed once rows have arrived. It is required for a write-only sink.
	Withhold func(t *testing.T) (received <-chan struct{}, restore func())

	// Mask, if not nil, clears the fields that an unreadable destination assigns itself, such as a
	// broker's offset. It is applied to copies of both the expected and the stored record.
	Mask func(r *record.Record)
}

// Row is one stored row.
type Row struct {
	ID     record.ID
	Record record.Record
}

// Run runs the suite. It calls open for each subtest.
func Run(t *testing.T, open func(t *testing.T) Fixture) {
	for _, c := range []struct {
		name string
		test func(t *testing.T, s *suite)
	}{
		{"Fidelity", testFidelity},
		{"CoverageFollowsCommit", testCoverage},
		{"EmptySpan", testEmptySpan},
		{"RetryKeepsOneCopy", testRetry},
		{"CancelledCommit", testCancel},
		{"CommitTwice", testCommitTwice},
		{"TwoWritersOfOneSpan", testTwoWriters},
		{"RejectsBeforeCoverage", testRejects},
		{"RejectedWhole", testRejectedWhole},
		{"DiscardLeavesNothing", testDiscard},
		{"Count", testCount},
		{"SizeAndSpans", testSize},
		{"BatchIsNotKept", testNotKept},
		{"ManyPartitions", testManyPartitions},
		{"Erase", testErase},
		{"EraseRetry", testEraseRetry},
		{"Search", testSearch},
		{"CommitNeedsAcknowledgement", testAcknowledgement},
		{"Overlap", testOverlap},
		{"RefusesHoles", testHoles},
		{"DisplacedWriter", testDisplaced},
		{"CoverageDoesNotFence", testCoverageDoesNotFence},
		{"RestoredRaw", testRestoredRaw},
		{"RewriteKeepsOtherRows", testRewriteKeepsOtherRows},
		{"FastPaths", testFastPaths},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := open(t)
			s := &suite{Fixture: f, sink: f.Sink(t)}
			if err := s.sink.Open(t.Context()); err != nil {
				t.Fatalf("open: %v", err)
			}
			c.test(t, s)
		})
	}
}

// suite is a fixture with one sink, which is open.
type suite struct {
	Fixture
	sink sinks.Sink
	// resent is set once a test has given a write-only sink a reason to deliver rows again.
	resent bool
}

func (s *suite) partition(number int32) record.Partition {
	return record.Partition{Cluster: "sinktest", Topic: s.Topic, TopicID: [16]byte{0xc0, 0xff, 0xee, 1}, Number: number}
}

// batch returns a batch of p that covers [from, to).
func batch(p record.Partition, from, to int64, records ...record.Record) *sinks.Batch {
	b := &sinks.Batch{Partition: p, Span: record.Span{From: from, To: to}, Records: records}
	for i := range records {
		b.Bytes += records[i].Size()
	}
	b.IDs = record.NewHasher(p).IDs(nil, records)
	return b
}

// plain returns an ordinary record with key and value.
func plain(offset int64) record.Record {
	return record.Record{Key: []byte("key"), Value: []byte("value"), Offset: offset, Timestamp: 1_700_000_000_000 + offset,
		ProducerID: -1, LeaderEpoch: 3, ProducerEpoch: -1}
}

func plains(from, to int64) (out []record.Record) {
	for o := from; o < to; o++ {
		out = append(out, plain(o))
	}
	return out
}

// load returns a Writer that holds the batches. It is discarded when the test ends.
func (s *suite) load(t *testing.T, sink sinks.Sink, batches ...*sinks.Batch) sinks.Writer {
	t.Helper()
	l, err := sink.Begin()
	if err != nil {
		t.Fatalf("begin: %v", err)
	}
	t.Cleanup(l.Discard)
	for _, b := range batches {
		if err := l.Add(b); err != nil {
			t.Fatalf("add %v: %v", b.Span, err)
		}
	}
	return l
}

// commit commits l and expects no rejects.
func (s *suite) commit(t *testing.T, l sinks.Writer) sinks.Receipt {
	t.Helper()
	r, err := l.Commit(t.Context(), noRejects(t))
	if err != nil {
		t.Fatalf("commit: %v", err)
	}
	return r
}

func noRejects(t *testing.T) sinks.Report {
	return func(_ context.Context, rejects []sinks.Reject) error {
		for _, r := range rejects {
			t.Errorf("rejected %v offset %d: %s %s", r.Partition, r.Offset, r.Reason, r.Detail)
		}
		return nil
	}
}

// covered expects the coverage of p to be exactly these spans, both in this sink and in a newly
// opened one.
func (s *suite) covered(t *testing.T, p record.Partition, want ...record.Span) {
	t.Helper()
	if s.sink.Traits().WriteOnly {
		s.unreadable(t, p)
		return
	}
	other := s.Sink(t)
	if err := other.Open(t.Context()); err != nil {
		t.Fatalf("open another sink: %v", err)
	}
	for _, sink := range []sinks.Sink{s.sink, other} {
		got, err := sink.Coverage(t.Context(), p)
		if err != nil {
			t.Fatalf("coverage of %v: %v", p, err)
		}
		if w := record.NewSpanSet(want...); got.String() != w.String() {
			t.Errorf("coverage of %v is %v, want %v", p, got, w)
		}
		s.spots(t, sink, p, want)
	}
}

// spots checks sinks.Spot, if the sink implements it: exactly these files exist.
func (s *suite) spots(t *testing.T, sink sinks.Sink, p record.Partition, files []record.Span) {
	t.Helper()
	spot, ok := sink.(sinks.Spot)
	if !ok {
		return
	}
	f := func(span record.Span, want bool) {
		t.Helper()
		if got, err := spot.Holds(t.Context(), p, span); err != nil || got != want {
			t.Errorf("%v of %v is held: %v, %v", span, p, got, err)
		}
	}
	for _, file := range files {
		f(file, true)
		f(record.Span{From: file.From, To: file.To + 1}, false)
		f(record.Span{From: file.To, To: file.To + 7}, slices.ContainsFunc(files, func(o record.Span) bool { return o.From == file.To && o.To == file.To+7 }))
	}
}

// holds expects the destination to hold exactly these records of p, once each and with the right
// ids.
func (s *suite) holds(t *testing.T, p record.Partition, want ...record.Record) {
	t.Helper()
	got := s.Read(t, p)
	if !s.sink.Traits().Readable() {
		s.resent = s.resent && !s.sink.Traits().Ordered
		if d := s.misdelivered(got, p, want); d != "" {
			t.Fatalf("%v: %s", p, d)
		}
		return
	}
	if len(got) != len(want) {
		t.Fatalf("%v has %d rows, want %d", p, len(got), len(want))
	}
	h := record.NewHasher(p)
	for i := range want {
		if id := h.ID(&want[i]); got[i].ID != id {
			t.Errorf("row %d of %v has id %v, want %v", i, p, got[i].ID, id)
		}
		if d := Difference(&got[i].Record, &want[i]); d != "" {
			t.Errorf("row %d of %v: %s", i, p, d)
		}
	}
}

// kind expects err to be an *Error of that kind.
func kind(t *testing.T, err error, want sinks.Kind) {
	t.Helper()
	var e *sinks.Error
	if !errors.As(err, &e) {
		t.Fatalf("the error %v is %T and not a *sinks.Error", err, err)
	}
	if e.Kind != want || e.Reason == "" {
		t.Errorf("the error %v is of kind %v with the reason %q, want %v", err, e.Kind, e.Reason, want)
	}
}
