package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sinks"
)

// journal is an ordered sink for the partition orders.
type journal struct {
	*pipetest.Table // for Open, Count and Close

	// fault, if not nil, is called before and after each commit takes effect.
	fault func(landed bool) error

	mu      sync.Mutex
	next    int64
	offsets []int64
}

func (j *journal) Traits() sinks.Traits {
	return sinks.Traits{Kind: "journal", Ordered: true}
}

func (j *journal) Coverage(context.Context, record.Partition) (record.SpanSet, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return sinks.Prefix(j.next), nil
}

func (j *journal) Begin() (sinks.Writer, error) { return sinks.NewBufferedWriter(j.commit), nil }

func (j *journal) commit(_ context.Context, batches []*sinks.Batch) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var spans record.SpanSet
	for _, b := range batches {
		spans.Add(b.Span)
	}
	if err := errors.Join(sinks.Continues(orders, spans, j.next), j.fail(false)); err != nil {
		return err
	}
	from := j.next
	for _, b := range batches {
		for _, r := range b.Records {
			if r.Offset >= from {
				j.offsets = append(j.offsets, r.Offset)
			}
		}
		j.next = max(j.next, b.Span.To)
	}
	return j.fail(true)
}

func (j *journal) fail(landed bool) error {
	if j.fault == nil {
		return nil
	}
	return j.fault(landed)
}

// rollBack removes the last offsets with their coverage.
func (j *journal) rollBack(offsets int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.next = max(0, j.next-offsets)
	j.offsets = slices.DeleteFunc(j.offsets, func(o int64) bool { return o >= j.next })
}

// has checks that the sink has exactly the records of a span, in order, and covers all offsets before them.
func (j *journal) has(t *testing.T, s record.Span) {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	var want []int64
	for o := s.From; o < s.To; o++ {
		if pipetest.Present(o) {
			want = append(want, o)
		}
	}
	if j.next != s.To || !slices.Equal(j.offsets, want) {
		t.Fatalf("the sink continues at %d and has %d rows, want %d and %d in order", j.next, len(j.offsets), s.To, len(want))
	}
}

func (h *fixture) beginOrdered(sink *journal, raw lane.Raw) {
	sink.Table = pipetest.NewTable(false)
	h.lane = lane.New(lane.Options{Stream: "s", Name: "t", Sink: sink, Raw: raw, Ordered: true, Report: h.trail.report,
		Roll: sinks.Roll{Rows: 20, Age: 500 * time.Millisecond}, Deadline: 5 * time.Second, Queue: 1 << 20})
	h.begin(pipeline.IntakeOptions{Lanes: []*lane.Lane{h.lane}})
}

func TestOrderedSinkGetsEachRowOnceDespiteFaults(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, dice, calm := newFixture(t), pipetest.NewDice(seed), time.Now().Add(20*time.Second)
				sink := &journal{fault: func(bool) error {
					if time.Now().Before(calm) && dice.Percent(25) {
						return &sinks.Error{Kind: sinks.Kind(1 + dice.N(3)), Reason: "refused"}
					}
					return nil
				}}
				h.beginOrdered(sink, h.raw)
				epoch := h.assign(orders)
				for first := int64(0); first < 1000; first += 10 {
					h.src.Poll(orders, epoch, first, first+10)
					if time.Sleep(dice.Between(0, 300*time.Millisecond)); dice.Percent(5) {
						sink.rollBack(35)
					}
				}
				time.Sleep(3 * time.Minute)
				h.stop()
				h.clean()
				sink.has(t, sp(0, 1000))
			})
		})
	}
}

func TestOrderedSinkCoversTheOffsetsBeforeRaw(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, sink := newFixture(t), &journal{}
		h.beginOrdered(sink, h.raw)
		h.src.Poll(orders, h.assignAt(orders, 500), 500, 600)
		time.Sleep(10 * time.Second)
		h.state("live")
		if err := h.lane.CheckReplay(); err == nil || !strings.Contains(err.Error(), "cannot recover") {
			t.Errorf("a replay is refused with %v", err)
		}
		h.stop()
		h.clean()
		sink.has(t, sp(500, 600))
	})
}

func TestCorruptRawBlocksAnOrderedSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, sink := newFixture(t), &journal{}
		h.beginOrdered(sink, holed{h.raw, sp(150, 170)})
		epoch := h.assign(orders)
		h.src.Poll(orders, epoch, 0, 400)
		time.Sleep(time.Minute)
		sink.rollBack(400) // whatever it has taken from memory
		time.Sleep(5 * time.Minute)
		h.src.Poll(orders, epoch, 400, 2000)
		time.Sleep(5 * time.Minute)
		if st := h.lane.Status(); st.State != "blocked" || !strings.Contains(st.Reason, "cannot skip") {
			t.Errorf("the status is %+v", st)
		}
		h.stop()
		h.clean()
		sink.has(t, sp(0, 150))
	})
}
