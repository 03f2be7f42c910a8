package pipeline_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

func TestWaitingRecordsAreRetriedAndHoldUpNoOthers(t *testing.T) {
	withLane(t, false, lane.Options{}, pipeline.IntakeOptions{}, func(h *fixture) {
		var arrived atomic.Bool
		h.table.Waits = func(offset int64) bool { return (offset == 1 || offset == 4) && !arrived.Load() }
		e := h.assign(orders)
		h.src.Poll(orders, e, 0, 5)
		time.Sleep(5 * time.Minute)
		h.src.Poll(orders, e, 5, 8)
		time.Sleep(2 * time.Second)
		st := h.lane.Status()
		if rows := h.table.Rows(orders); len(rows) != 5 || rows[7] != 1 || st.Behind.Records != 2 {
			t.Errorf("rows %v with %d pending; want all but offsets 1 and 4", rows, st.Behind.Records)
		}
		if st.State != "waiting" || !strings.Contains(st.Reason, "(2, from offset 1; no parent)") || time.Since(st.Since) < 4*time.Minute {
			t.Errorf("the state is %s since %v: %s", st.State, st.Since, st.Reason)
		}
		if n := h.table.Calls("commit"); n < 20 || n > 100 {
			t.Errorf("%d commits in five minutes", n)
		}
		if err := h.lane.Backfill(context.Background(), orders, sp(0, 8)); !errors.Is(err, lane.ErrWaiting) {
			t.Errorf("Backfill: %v, want ErrWaiting", err)
		}

		arrived.Store(true)
		time.Sleep(15 * time.Second)
		have, _ := h.lane.Coverage(orders)
		if st := h.lane.Status(); !have.Covers(sp(0, 8)) || len(h.table.Rows(orders)) != 7 || st.State != "live" || len(h.trail.at()) > 0 {
			t.Errorf("coverage %v in state %s (%s), rejects %v", have, st.State, st.Reason, h.trail.at())
		}
	})
}
