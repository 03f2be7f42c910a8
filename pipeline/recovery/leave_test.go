package recovery_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// standing is the tail of the id of the original of all duplicates in these tests.
var standing = record.ID{15: 77}

// note logs the records of raw for which twin returns true as duplicates, like a process that
// crashes before it offers them.
func (s *site) note(p *process, twin func(offset int64) bool) (dropped []int64) {
	s.Helper()
	ids := record.NewHasher(orders)
	var list []raw.Duplicate
	err := p.raw.Read(s.Context(), orders, sp(0, 1<<40), func(b *record.Batch) error {
		for i := range b.Records {
			if r := &b.Records[i]; twin(r.Offset) {
				list = append(list, raw.Duplicate{Offset: r.Offset, ID: ids.ID(r), Original: standing.Tail()})
				dropped = append(dropped, r.Offset)
			}
		}
		return nil
	})
	if err == nil {
		err = p.store.Duplicates().Append(s.Context(), raw.Duplicates{orders: list})
	}
	if err != nil {
		s.Fatal(err)
	}
	return dropped
}

// leaving configures a process whose recovery leaves out logged duplicates.
func (s *site) leaving() options {
	rows := s.table.Count
	if s.table.Files {
		rows = nil
	}
	store, err := raw.Open(s.Context(), raw.Options{Bucket: s.bucket, Stream: "s", Codec: "null", ReadOnly: true})
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { store.Close() })
	return options{lane: lane.Options{Duplicates: recovery.LeaveOut(store.Duplicates(), rejects.NewIndex(s.bucket, "s"), "t", rows, nil)}}
}

// completeBut checks that the sink has every record of [0, next) except those.
func (s *site) completeBut(next int64, dropped []int64) {
	s.Helper()
	have := s.table.Rows(orders)
	for o := int64(0); o < next; o++ {
		if want := map[bool]int{true: 1}[pipetest.Present(o) && !slices.Contains(dropped, o)]; have[o] != want {
			s.Fatalf("offset %d is there %d times, want %d", o, have[o], want)
		}
	}
}

// A process crashes after it has logged duplicates and before the lanes get the batch, with one
// span dropped completely. Recovery leaves out the duplicates and covers the span. It fills a sink
// that is added later in the same way, and does not return to the span in either.
func TestSpanOfOnlyDuplicatesIsCovered(t *testing.T) {
	for _, files := range []bool{false, true} {
		t.Run(fmt.Sprintf("files %v", files), func(t *testing.T) {
			onSite(t, files, func(s *site) {
				twin := func(o int64) bool { return o >= 40 && o < 120 || o == 3 || o == 199 }
				p := s.start(s.leaving())
				e := s.assign(orders)
				s.table.Fault(closed)
				s.src.Poll(orders, e, 0, 200)
				time.Sleep(time.Second)
				dropped := s.note(p, twin)
				time.Sleep(30 * time.Second) // the lane's deadline has passed
				s.table.Fault(nil)
				time.Sleep(time.Minute)
				s.completeBut(200, dropped)
				if b := p.agent.Backlog(); b != (recovery.Backlog{}) {
					t.Errorf("backlog %+v", b)
				}
				begun := s.table.Calls("begin")
				time.Sleep(time.Minute)
				if n := s.table.Calls("begin") - begun; n > 0 {
					t.Errorf("recovery came back %d times", n)
				}
				s.end(p)

				s.table, s.sink = pipetest.NewTable(files), "later" // a sink that is added later
				p = s.start(s.leaving())
				s.assign(orders)
				time.Sleep(time.Minute)
				s.completeBut(200, dropped)
				s.end(p)
			})
		})
	}
}

// If this sink has rejected the original, the duplicates are written. A rejection by another sink
// has no effect here.
func TestTwinsOfARejectedRecordAreWritten(t *testing.T) {
	f := func(sink string, written bool) {
		t.Helper()
		onSite(t, false, func(s *site) {
			w := rejects.NewWriter(rejects.Options{Bucket: s.bucket, Stream: "s", Node: "n", Instance: "i"})
			err := w.Append(s.Context(), []rejects.Entry{{Partition: bills, Span: sp(5, 6), Sink: sink, Reason: "sink", ID: standing, At: time.Now()}})
			if err != nil {
				t.Fatal(err)
			}
			p := s.start(s.leaving())
			e := s.assign(orders)
			s.table.Fault(closed)
			s.src.Poll(orders, e, 0, 100)
			time.Sleep(time.Second)
			dropped := s.note(p, func(o int64) bool { return o%5 == 0 })
			time.Sleep(30 * time.Second)
			s.table.Fault(nil)
			time.Sleep(time.Minute)
			if written {
				dropped = nil
			}
			s.completeBut(100, dropped)
			s.end(p)
		})
	}
	f("t", true)
	f("", true)
	f("another", false)
}

// If the sink has accepted a rejected original at a later attempt, its duplicates are left out
// again. If the sink does not answer, they are written.
func TestTwinsOfARecordThatWasTakenLaterAreLeftOut(t *testing.T) {
	f := func(offset int64, ids []record.ID, count error, written bool) {
		t.Helper()
		onSite(t, false, func(s *site) {
			w := rejects.NewWriter(rejects.Options{Bucket: s.bucket, Stream: "s", Node: "n", Instance: "i"})
			for i, id := range ids {
				at := sp(offset+int64(i), offset+int64(i)+1)
				if err := w.Append(s.Context(), []rejects.Entry{{Partition: bills, Span: at, Sink: "t", Reason: "sink", ID: id, At: time.Now()}}); err != nil {
					t.Fatal(err)
				}
			}
			p := s.start(s.leaving())
			s.src.Poll(bills, s.assign(bills), 0, 20)
			e := s.assign(orders)
			time.Sleep(time.Minute)
			s.rows(bills, len(present(20)))
			s.table.Fault(closed)
			s.src.Poll(orders, e, 0, 100)
			time.Sleep(time.Second)
			dropped := s.note(p, func(o int64) bool { return o%5 == 0 })
			time.Sleep(30 * time.Second)
			s.table.Fault(on("count", count))
			time.Sleep(time.Minute)
			if written {
				dropped = nil
			}
			s.completeBut(100, dropped)
			s.end(p)
		})
	}
	one := []record.ID{standing}
	f(5, one, nil, false)
	f(3, one, nil, true) // the sink has its neighbours
	f(5, one, away, true)
	f(5, []record.ID{standing, {0: 1, 15: 77}}, nil, true) // the partition of this original is unknown
}

// If the original is rejected after its duplicates were left out, a forced recovery writes them.
func TestForceWritesTwinsOfARejectedRecord(t *testing.T) {
	onSite(t, false, func(s *site) {
		p := s.start(s.leaving())
		e := s.assign(orders)
		s.table.Fault(closed)
		s.src.Poll(orders, e, 0, 100)
		time.Sleep(time.Second)
		dropped := s.note(p, func(o int64) bool { return o%5 == 0 })
		time.Sleep(30 * time.Second)
		s.table.Fault(nil)
		time.Sleep(time.Minute)
		s.completeBut(100, dropped)
		if err := p.agent.Force(s.Context(), orders, sp(0, 100), func(int, int) {}); err != nil {
			t.Fatal(err)
		}
		s.completeBut(100, dropped)
		w := rejects.NewWriter(rejects.Options{Bucket: s.bucket, Stream: "s", Node: "n", Instance: "i"})
		if err := w.Append(s.Context(), []rejects.Entry{{Partition: bills, Span: sp(5, 6), Sink: "t", Reason: "sink", ID: standing, At: time.Now()}}); err != nil {
			t.Fatal(err)
		}
		if err := p.agent.Force(s.Context(), orders, sp(0, 100), func(int, int) {}); err != nil {
			t.Fatal(err)
		}
		s.completeBut(100, nil)
		s.end(p)
	})
}

// A process crashes after its claims and before it has logged duplicates. The log is empty, so
// everything is written. The same happens if the log is damaged, or has entries of other records at
// those offsets.
func TestWhatIsNotNamedIsWritten(t *testing.T) {
	f := func(spoil func(s *site, p *process)) {
		t.Helper()
		onSite(t, false, func(s *site) {
			p := s.start(s.leaving())
			e := s.assign(orders)
			s.table.Fault(closed)
			s.src.Poll(orders, e, 0, 100)
			time.Sleep(time.Second)
			spoil(s, p)
			time.Sleep(30 * time.Second)
			s.table.Fault(nil)
			time.Sleep(time.Minute)
			s.completeBut(100, nil)
			s.end(p)
		})
	}
	f(func(*site, *process) {})
	f(func(s *site, p *process) {
		s.note(p, func(o int64) bool { return o%2 == 0 })
		s.spoil("s/_duplicates")
	})
	f(func(s *site, p *process) {
		other := raw.Duplicates{orders: {{Offset: 5, ID: record.ID{1}, Original: standing.Tail()}}}
		if err := p.store.Duplicates().Append(s.Context(), other); err != nil {
			s.Fatal(err)
		}
	})
	f(func(s *site, p *process) { // the reject log is damaged, so the rejected originals are unknown
		s.note(p, func(o int64) bool { return o%2 == 0 })
		w := rejects.NewWriter(rejects.Options{Bucket: s.bucket, Stream: "s", Node: "n", Instance: "i"})
		if err := w.Append(s.Context(), []rejects.Entry{{Partition: bills, Span: sp(5, 6), Sink: "t", Reason: "sink", At: time.Now()}}); err != nil {
			s.Fatal(err)
		}
		s.spoil("s/_trail")
	})
}

// spoil flips a bit near the end of every object with a prefix.
func (s *site) spoil(prefix string) {
	s.Helper()
	n := 0
	for _, k := range s.bucket.Keys() {
		if len(k) > len(prefix) && k[:len(prefix)] == prefix {
			b := slices.Clone(s.bucket.Get(k))
			b[len(b)-40] ^= 1
			s.bucket.Put(k, b)
			n++
		}
	}
	if n == 0 {
		s.Fatalf("nothing lies below %s", prefix)
	}
}
