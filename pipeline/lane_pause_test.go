package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/internal/pause"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

func withPausableLane(t *testing.T, f func(h *fixture)) {
	for _, files := range []bool{false, true} {
		t.Run(fmt.Sprint("files ", files), func(t *testing.T) {
			nothing := func(context.Context, record.Partition) (record.SpanSet, error) { return record.SpanSet{}, nil }
			withLane(t, files, lane.Options{Noted: nothing}, pipeline.IntakeOptions{}, f)
		})
	}
}

func TestPausedLaneCatchesUp(t *testing.T) {
	withPausableLane(t, func(h *fixture) {
		e := h.assign(orders)
		h.src.Poll(orders, e, 0, 10)
		time.Sleep(10 * time.Second)
		h.src.Poll(orders, e, 10, 20)
		time.Sleep(200 * time.Millisecond) // in an open load
		h.lane.SetPaused(time.Now())
		h.state("paused")
		var writes atomic.Int32
		h.table.Fault(func(_ context.Context, op string) error {
			if op == "open" || op == "begin" || op == "commit" {
				writes.Add(1)
			}
			return nil
		})
		h.src.Poll(orders, e, 20, 70)
		h.src.Poll(bills, h.assign(bills), 0, 30)
		time.Sleep(time.Hour)
		if st := h.lane.Status(); writes.Load() != 0 || st.State != "paused" || st.QueueBytes != 0 || st.Behind.Records != 90 {
			h.Errorf("%d writes, status %+v", writes.Load(), st)
		}
		if err := h.lane.Backfill(h.Context(), orders, sp(10, 20)); !errors.Is(err, lane.ErrPaused) {
			h.Errorf("Backfill returned %v", err)
		}
		rows(h.T, h.table, orders, 0, 10)

		h.lane.SetPaused(time.Time{})
		time.Sleep(10 * time.Second)
		h.state("live")
		rows(h.T, h.table, orders, 0, 70)
		rows(h.T, h.table, bills, 0, 30)
	})
}

func TestPauseWaitsForTheCommitInProgress(t *testing.T) {
	for _, outcome := range []error{nil, away} {
		withPausableLane(t, func(h *fixture) {
			h.table.Fault(func(_ context.Context, op string) error {
				if op != "commit" {
					return nil
				}
				time.Sleep(30 * time.Second)
				return outcome
			})
			h.src.Poll(orders, h.assign(orders), 0, 10)
			time.Sleep(10 * time.Second)
			h.lane.SetPaused(time.Now())
			time.Sleep(time.Second)
			if paused, quiet := h.lane.Paused(); !paused || quiet || h.lane.Status().State == "paused" {
				h.Errorf("during the commit: paused %v, quiet %v", paused, quiet)
			}
			time.Sleep(time.Hour)
			h.state("paused")
			if n := h.table.Calls("commit"); n != 1 {
				h.Errorf("%d commits, want 1", n)
			}
			h.table.Fault(nil)
			h.lane.SetPaused(time.Time{})
			time.Sleep(10 * time.Second)
			rows(h.T, h.table, orders, 0, 10)
		})
	}
}

func TestPausedLaneDoesNotDelayShutdown(t *testing.T) {
	withPausableLane(t, func(h *fixture) {
		h.lane.SetPaused(time.Now())
		h.src.Poll(orders, h.assign(orders), 0, 10)
		time.Sleep(time.Second)
		if took, err := h.stop(); took > time.Second || err != nil {
			h.Errorf("stopped after %v: %v", took, err)
		}
		rows(h.T, h.table, orders, 0, 0)
	})
}

type listingCounter struct {
	objstore.Bucket
	n atomic.Int32
}

func (b *listingCounter) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Entry, error) {
	b.n.Add(1)
	return b.Bucket.List(ctx, prefix, after, limit)
}

func TestIdleStreamPollsLessAndStillObeysAPause(t *testing.T) {
	for _, files := range []bool{false, true} {
		f := &pause.Follower{Stream: "s", Log: slog.New(slog.DiscardHandler)}
		nothing := func(context.Context, record.Partition) (record.SpanSet, error) { return record.SpanSet{}, nil }
		withLane(t, files, lane.Options{Noted: nothing, BeforeCommit: f.BeforeCommit}, pipeline.IntakeOptions{}, func(h *fixture) {
			bucket := &listingCounter{Bucket: storetest.NewFaultBucket()}
			f.Bucket, f.Lanes = bucket, []*lane.Lane{h.lane}
			go f.Run(h.Context())
			e := h.assign(orders)
			time.Sleep(5*time.Minute + time.Second)
			bucket.n.Store(0)
			time.Sleep(10 * time.Minute)
			if n := bucket.n.Load(); n != 5 {
				h.Errorf("%d listings in ten minutes, want 5", n)
			}
			set := func(paused bool) {
				if err := pause.Set(h.Context(), bucket, "s", "t", paused); err != nil {
					h.Fatal(err)
				}
			}
			set(true)
			h.src.Poll(orders, e, 0, 10)
			time.Sleep(10 * time.Second)
			h.state("paused")
			rows(h.T, h.table, orders, 0, 0)
			set(false)
			time.Sleep(pause.Poll + 10*time.Second)
			rows(h.T, h.table, orders, 0, 10)
		})
	}
}
