package pipeline_test

import (
	"context"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sources"
)

// regulated is a fixture under flow control, with constant memory use.
type regulated struct {
	*fixture
	owner  *pipeline.Stream
	flow   func() *pipeline.FlowStatus
	exited atomic.Bool
}

func withFlowControl(t *testing.T, memory float64, flushAge time.Duration, f func(*regulated)) {
	settings := flow.Settings{MemoryDegraded: 0.8, MemoryCritical: 0.9, BuffersEmpty: 0.001, BuffersDegraded: 0.7, BuffersCritical: 0.9, FailedWrites: 3,
		StallAfter: 10 * time.Second, ClearAfter: 30 * time.Second, RecoverFor: time.Minute, StuckAfter: time.Minute}
	withStream(t, pipeline.IntakeOptions{Budget: 1 << 20, Flush: pipeline.Flush{Bytes: 1 << 20, Records: 10_000, Age: flushAge}}, func(h *fixture) {
		r := &regulated{fixture: h}
		r.owner, r.flow = pipeline.Regulated(h.Context(), h.stream,
			&pipeline.FlowControl{Settings: settings, Memory: func() float64 { return memory }, Exit: func(error) { r.exited.Store(true) }})
		f(r)
	})
}

func (r *regulated) after(d time.Duration, state, bottleneck string, budgetKiB int64) {
	r.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got, budget := r.flow(), r.status().Budget>>10; got.State != state || got.Bottleneck != bottleneck || budget != budgetKiB {
		r.Errorf("%+v with %d KiB, want %s, %s, %d KiB", got, budget, state, bottleneck, budgetKiB)
	}
}

func TestCriticalMemoryPausesUntilBuffersDrain(t *testing.T) {
	withFlowControl(t, 0.95, time.Hour, func(r *regulated) {
		r.src.Poll(orders, r.assign(orders), 0, 100)
		r.after(600*time.Millisecond, "critical", "memory", 256)
		r.calls("pause")
		r.stored(orders, 100)
		r.after(time.Second, "critical", "memory", 256)
		r.calls("resume")
		r.after(30*time.Second, "recovery", "source", 768)
		r.after(time.Minute, "normal", "source", 1024)
	})
}

func TestFailingRawDegrades(t *testing.T) {
	withFlowControl(t, 0, time.Millisecond, func(r *regulated) {
		r.raw.Before(down)
		r.src.Poll(orders, r.assign(orders), 0, 100)
		r.after(2*time.Second, "degraded", "raw", 512)
		r.owner.SetShare(0.5)
		r.after(0, "degraded", "raw", 256)
		r.raw.Before(nil)
		r.after(2*time.Minute, "normal", "source", 512)
		r.stored(orders, 100)
	})
}

func TestStuckStreamEscalates(t *testing.T) {
	withFlowControl(t, 0.95, time.Millisecond, func(r *regulated) {
		after := func(d time.Duration, warned, failing, exited bool) {
			r.Helper()
			time.Sleep(d)
			if err := r.owner.Stuck(); r.flow().Stuck != warned || (err != nil) != failing || r.exited.Load() != exited {
				r.Errorf("%+v, liveness error %v, exited %v", r.flow(), err, r.exited.Load())
			}
		}
		r.assign(orders)
		after(5*time.Minute, false, false, false) // idle
		r.src.Send(sources.Ends{Ends: map[record.Partition]int64{orders: 100}})
		for _, held := range []record.Partition{{}, orders, {Cluster: orders.Cluster, Topic: orders.Topic, Number: -1}} {
			r.src.Send(sources.Held{Partition: held, Reason: "unreachable"})
			after(5*time.Minute, false, false, false)
			r.src.Send(sources.Held{Partition: held})
		}
		after(65*time.Second, true, false, false)
		after(time.Minute, true, true, false)
		after(time.Minute, true, true, true)
	})
}

func TestMergeShowsTheMostThrottledNode(t *testing.T) {
	throttled := &pipeline.FlowStatus{State: "degraded", Bottleneck: "memory"}
	var nodes []pipeline.NodeStatus
	for _, f := range []*pipeline.FlowStatus{nil, {State: "normal", Bottleneck: "raw", Pressure: 1}, throttled, {State: "recovery", Bottleneck: "sink"}} {
		nodes = append(nodes, pipeline.NodeStatus{Status: pipeline.Status{State: "running", Flow: f}})
	}
	got := new(pipeline.Merger).Merge(time.Now(), nodes, true)
	if got.Flow != throttled || got.Verdict.Text != "reading is throttled to stay within the memory limit" {
		t.Errorf("%+v, verdict %+v", got.Flow, got.Verdict)
	}
}

func TestOnlyAnUnsetBudgetGrows(t *testing.T) {
	withFlowControl(t, 0, time.Millisecond, func(r *regulated) {
		r.owner.SetScale(4)
		r.after(time.Minute, "normal", "source", 1024)
		r.owner.UnsetBudget()
		r.owner.SetScale(4)
		r.after(0, "normal", "source", 4096)
		r.owner.SetShare(0.5)
		r.after(0, "normal", "source", 2048)
	})
}

func TestStatusAdvisesAMemoryLimitIfTheDefaultBudgetHoldsALargeNodeBack(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16))
	withFlowControl(t, 0, time.Millisecond, func(r *regulated) {
		advises := func(want bool) {
			r.Helper()
			if got := r.flow(); got.Bottleneck != "raw" || strings.Contains(got.Advice, "node.memory_limit") != want {
				r.Errorf("%+v, want advice: %t", got, want)
			}
		}
		r.raw.Before(func(context.Context, []*record.Batch) error { time.Sleep(time.Second); return nil })
		epoch := r.assign(orders)
		for first := int64(0); first < 200_000; first += 2000 {
			r.src.Poll(orders, epoch, first, first+2000)
			time.Sleep(200 * time.Millisecond)
		}
		advises(false) // the budget is set
		r.owner.UnsetBudget()
		advises(true)
		r.owner.SetScale(4)
		advises(false)
		r.raw.Before(nil)
		time.Sleep(time.Minute)
	})
}

func TestStatusAdvisesAMemoryLimitIfTheDefaultQueueHoldsALargeNodeBack(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16))
	options := pipeline.IntakeOptions{Budget: 1 << 20, Flush: pipeline.Flush{Bytes: 1 << 20, Records: 10_000, Age: time.Millisecond}}
	withLane(t, false, lane.Options{Deadline: 4 * time.Second}, options, func(h *fixture) {
		advises := func(queueUnset bool, scale float64, want bool) {
			h.Helper()
			got := pipeline.FlowOfLane(h.stream, queueUnset, scale)
			if got.Bottleneck != "sink" || strings.Contains(got.Advice, "the default queue is too small") != want {
				h.Errorf("%+v, want advice: %t", got, want)
			}
		}
		h.table.Fault(func(_ context.Context, op string) error {
			if op == "commit" {
				time.Sleep(3 * time.Second)
			}
			return nil
		})
		h.src.Poll(orders, h.assign(orders), 0, 100)
		time.Sleep(3 * time.Second)
		advises(true, 1, true)
		advises(false, 1, false)
		advises(true, 4, false)
		h.table.Fault(nil)
		time.Sleep(time.Minute)
	})
}
