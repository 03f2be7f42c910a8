package pipeline_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sources"
)

// TestPanicEndsTheStream: after a panic anywhere in its work, the stream reports the panic
// and ends within its grace period. It leaves the source, so that other members get its partitions,
// and no goroutine remains.
func TestPanicEndsTheStream(t *testing.T) {
	f := func(name string, spoil func(h *fixture, epoch uint64)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newFixture(t)
				h.furnish(false, lane.Options{})
				h.begin(pipeline.IntakeOptions{Lanes: []*lane.Lane{h.lane}})
				e := h.assign(orders)
				h.src.Poll(orders, e, 0, 10)
				time.Sleep(5 * time.Second)
				spoil(h, e)
				begin := time.Now()
				fault := <-h.faults
				<-h.ended
				if took := time.Since(begin); fault.Error() == "" || took > 30*time.Second {
					t.Errorf("%v; the stream ended after %v", fault, took)
				}
				if calls := h.src.Calls(); !slices.Contains(calls, "close") {
					t.Errorf("the source was told %q and never left", calls)
				}
				rows(t, h.table, orders, 0, 10)
			})
		})
	}
	during := func(op string) func(*fixture, uint64) {
		return func(h *fixture, e uint64) {
			h.table.Fault(func(_ context.Context, o string) error {
				if o == op {
					panic(op)
				}
				return nil
			})
			h.src.Poll(orders, e, 10, 20)
		}
	}
	f("storing", func(h *fixture, e uint64) {
		h.raw.Before(func(context.Context, []*record.Batch) error { panic("raw") })
		h.src.Poll(orders, e, 10, 20)
	})
	f("committing to a sink", during("commit"))
	f("gathering for a sink", during("add"))
	f("deciding", func(h *fixture, _ uint64) { h.src.Send(sources.Polled{Batches: []*record.Batch{nil}}) })
}
