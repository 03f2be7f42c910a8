package pipeline_test

import (
	"bytes"
	"context"
	"log/slog"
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
	"github.com/stream-arrow/twgd/sources"
)

// written is a log that tests can read.
type written struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (w *written) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.Write(p)
}

func (w *written) log() *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

// times returns how many lines contain text.
func (w *written) times(text string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Count(w.b.String(), text)
}

func TestAHoldIsToldOnce(t *testing.T) {
	var w written
	withStream(t, pipeline.IntakeOptions{Log: w.log()}, func(h *fixture) {
		h.assign(orders)
		held := func(reason string) {
			h.src.Send(sources.Held{Partition: orders, Reason: reason})
			h.src.Send(sources.Held{Partition: record.Partition{Cluster: "c"}, Reason: reason})
		}
		held("why")
		held("why")
		synctest.Wait()
		if st, _ := h.stream.Status(h.Context()); st.Held != "why" || st.State != "blocked" || st.Partitions[0].Held != "why" {
			t.Errorf("%+v", st)
		}
		held("")
		held("")
		synctest.Wait()
		if st, _ := h.stream.Status(h.Context()); st.Held != "" || st.State != "running" || st.Partitions[0].Held != "" {
			t.Errorf("%+v", st)
		}
	})
	f := func(line string) {
		t.Helper()
		if n := w.times(line); n != 1 {
			t.Errorf("%d lines %s:\n%s", n, line, w.b.String())
		}
	}
	f(`msg="partition blocked; action required" partition=orders/0 reason=why`)
	f(`msg="source blocked; action required" reason=why`)
	f(`msg="partition recovered; reading resumed" partition=orders/0`)
	f(`msg="source recovered; reading resumed"`)
}

// TestRawOutageIsReportedWithAStableReason: while raw fails, the status has the same reason each time, and says since
// when. The log has the end of it too.
func TestRawOutageIsReportedWithAStableReason(t *testing.T) {
	var w written
	withStream(t, pipeline.IntakeOptions{Log: w.log()}, func(h *fixture) {
		h.raw.Before(func(context.Context, []*record.Batch) error { return pipetest.ErrDown })
		for _, p := range []record.Partition{orders, bills} {
			h.src.Poll(p, h.assign(p), 0, 10)
		}
		for range 10 {
			time.Sleep(10 * time.Second)
			if st := h.status(); st.Reason != "writes to raw are failing; retrying: "+pipetest.ErrDown.Error() || st.For == nil || *st.For < 8 {
				t.Errorf("%+v", st)
			}
		}
		h.raw.Before(nil)
		time.Sleep(time.Minute)
	})
	for _, line := range []string{"write to raw failed", "writes to raw resumed"} {
		if n := w.times(line); n != 2 {
			t.Errorf("%d lines for 2 partitions: %s", n, line)
		}
	}
}

func TestAShutdownIsNoDeadline(t *testing.T) {
	var w written
	lo := lane.Options{Deadline: 3 * time.Hour, Log: w.log()}
	withLane(t, false, lo, pipeline.IntakeOptions{Grace: 20 * time.Second}, func(h *fixture) {
		h.table.Fault(func(_ context.Context, op string) error {
			if op == "commit" {
				return &sinks.Error{Kind: sinks.Retry, Reason: "away"}
			}
			return nil
		})
		h.src.Poll(orders, h.assign(orders), 0, 10)
		time.Sleep(5 * time.Second)
		h.stop()
	})
	if w.times("unavailable during shutdown") == 0 || w.times("deadline") > 0 {
		t.Error(w.b.String())
	}
}
