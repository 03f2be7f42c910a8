package pipeline_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

func TestRejectsAreReportedBeforeCoverage(t *testing.T) {
	for _, files := range []bool{false, true} {
		withLane(t, files, lane.Options{}, pipeline.IntakeOptions{}, func(h *fixture) {
			h.table.Reject = func(r *record.Record) bool { return r.Offset == 1 }
			h.trail.set(pipetest.ErrDown)
			e := h.assign(orders)
			h.src.Poll(orders, e, 0, 3)
			time.Sleep(20 * time.Second)
			h.gaps(orders, 3, "[]") // still in the lane
			if have, _ := h.lane.Coverage(orders); have.Len() != 0 {
				t.Errorf("coverage %v though the trail is down", have)
			}
			h.trail.set(nil)
			time.Sleep(20 * time.Second)
			have := h.table.Rows(orders)
			if got := h.trail.at(); !slices.Equal(got, []int64{1}) || len(have) != 2 || have[0] != 1 || have[2] != 1 {
				t.Errorf("rejected %v, rows %v", got, have)
			}
			if have, _ := h.lane.Coverage(orders); !have.Covers(sp(0, 3)) {
				t.Errorf("coverage %v", have)
			}
		})
	}
}

func TestOversizeRecordIsRejectedBeforeCoverage(t *testing.T) {
	for _, files := range []bool{false, true} {
		withLane(t, files, lane.Options{MaxRecord: 10_000}, pipeline.IntakeOptions{Budget: 10 << 20}, func(h *fixture) {
			e := h.assign(orders)
			h.src.Send(sources.Polled{Batches: []*record.Batch{h.src.Heap.Batch(orders, e, 0, 1, 12_000), h.src.Heap.Batch(orders, e, 1, 2, 10)}})
			time.Sleep(time.Second)
			h.stored(orders, 2)
			rejected := h.trail.of(0)
			if rejected.Reason != sinks.ReasonOversize || len(rejected.Record.Value) != 4<<10 || len(h.table.Rows(orders)) != 1 {
				t.Errorf("%+v, rows %v", rejected, h.table.Rows(orders))
			}
			h.gaps(orders, 2, "[]")
			h.trail.set(pipetest.ErrDown)
			h.src.Send(sources.Polled{Batches: []*record.Batch{h.src.Heap.Batch(orders, e, 2, 3, 12_000)}})
			time.Sleep(10 * time.Second)
			if have, _ := h.lane.Coverage(orders); have.Covers(sp(2, 3)) {
				t.Error("coverage passes a reject that the trail has not got")
			}
		})
	}
}

func TestSpanThatTheSinkRejectsIsCovered(t *testing.T) {
	for _, files := range []bool{false, true} {
		withLane(t, files, lane.Options{}, pipeline.IntakeOptions{}, func(h *fixture) {
			h.table.Reject = func(*record.Record) bool { return true }
			e := h.assign(orders)
			h.src.Poll(orders, e, 0, 4)
			time.Sleep(5 * time.Second)
			h.gaps(orders, 4, "[]")
			have, _ := h.lane.Coverage(orders)
			if got := h.trail.at(); !slices.Equal(got, []int64{0, 1, 2}) || !have.Covers(sp(0, 4)) || len(h.table.Names(orders)) != 0 {
				t.Errorf("rejected %v, covered %v, files %v", got, have, h.table.Names(orders))
			}
		})
	}
}

func TestSpanOfOversizeRecordsIsCovered(t *testing.T) {
	for _, files := range []bool{false, true} {
		withLane(t, files, lane.Options{MaxRecord: 10}, pipeline.IntakeOptions{}, func(h *fixture) {
			e := h.assign(orders)
			h.src.Poll(orders, e, 0, 10) // all are too large
			h.src.Poll(orders, e, 10, 11)
			time.Sleep(5 * time.Second)
			h.gaps(orders, 11, "[]")
			if have, ok := h.lane.Coverage(orders); !ok || !have.Covers(sp(0, 11)) || len(h.trail.at()) != 9 {
				t.Errorf("covered %v, reported %v", have, h.trail.at())
			}
			if files { // there is no file to wait for
				if state, err := h.ranges().State(h.Context(), orders); err != nil || !state.Reserved.Empty() && state.Reserved.To != 11 || len(h.table.Names(orders)) != 0 {
					t.Errorf("%+v, %v, files %v", state, err, h.table.Names(orders))
				}
			}
		})
	}
}

// TestEntirelyRejectedTopicWaitsInRaw: if a sink refuses every row of a topic, the topic waits in raw
// instead of the quarantine, and the others go on. It is written once the sink takes it, or rejected
// if an operator says so.
func TestEntirelyRejectedTopicWaitsInRaw(t *testing.T) {
	f := func(files, known, accept bool) {
		var accepted, healed atomic.Bool
		lo := lane.Options{Accepts: func(_ context.Context, topic string) (bool, error) { return topic == "bills" && accepted.Load(), nil }}
		withLane(t, files, lo, pipeline.IntakeOptions{}, func(h *fixture) {
			h.table.Reject = func(r *record.Record) bool { return r.Offset >= 5000 && !healed.Load() }
			begin := int64(5000)
			if known {
				begin = 0
			}
			e, f := h.assign(orders), h.assignAt(bills, begin)
			if known {
				h.src.Poll(bills, f, 0, 5000)
				time.Sleep(5 * time.Second)
			}
			for at := int64(5000); at < 8000; at += 1000 {
				h.src.Poll(bills, f, at, at+1000)
				h.src.Poll(orders, e, at-5000, at-4000)
				time.Sleep(5 * time.Second)
			}
			h.state("blocked")
			rows(t, h.table, orders, 0, 3000)
			before, want := len(h.trail.at()), "it rejects every record of topic bills (sink); the records stay in raw, and other topics continue"
			if st := h.lane.Status(); !strings.HasPrefix(st.Reason, want) || known != (before > 0) || before >= 1000 {
				t.Errorf("%+v, %d rejected", st, before)
			}
			accepted.Store(accept)
			healed.Store(!accept)
			time.Sleep(3 * time.Minute)
			h.state("live")
			if have, _ := h.lane.Coverage(bills); !have.Covers(sp(begin, 8000)) {
				t.Errorf("coverage %v", have)
			}
			if n := len(h.trail.at()); accept != (n > 2000) || !accept && n != before {
				t.Errorf("accepted %v: %d rejected, %d before", accept, n, before)
			}
		})
	}
	for _, accept := range []bool{false, true} {
		f(false, false, accept)
		f(false, true, accept)
		f(true, true, accept)
	}
}

// Fewer refused rows are rejected as before.
func TestFewRefusedRowsBlockNothing(t *testing.T) {
	withLane(t, false, lane.Options{}, pipeline.IntakeOptions{}, func(h *fixture) {
		h.table.Reject = func(r *record.Record) bool { return r.Offset < 99 }
		h.src.Poll(orders, h.assign(orders), 0, 99)
		time.Sleep(5 * time.Second)
		h.state("live")
		if n := len(h.trail.at()); n < 80 {
			t.Errorf("%d rejected", n)
		}
	})
}
