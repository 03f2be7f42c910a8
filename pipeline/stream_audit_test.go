package pipeline

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

func TestAnAuditCannotHoldUpOrStopItsStream(t *testing.T) {
	for _, c := range []struct {
		cause        string
		memory       float64
		stop, within time.Duration
	}{
		{"deadline exceeded", 0, time.Second, 2 * time.Second},
		{"stopped after 1m", 0, time.Hour, 61 * time.Second},
		{"memory use", 0.9, time.Hour, time.Second},
		{"internal error", 0, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &Stream{log: slog.New(slog.DiscardHandler), opt: Options{Flow: &FlowControl{Settings: flow.Settings{MemoryDegraded: 0.8}, Memory: func() float64 { return c.memory }}}}
			ctx, cancel := context.WithTimeout(t.Context(), c.stop)
			defer cancel()
			begin := time.Now()
			_, err := isolated(ctx, s, time.Minute, func(context.Context) (audit.Report, error) {
				if c.cause == "internal error" {
					panic("a bug")
				}
				<-t.Context().Done()
				return audit.Report{}, nil
			})
			if err == nil || !strings.Contains(err.Error(), c.cause) || time.Since(begin) > c.within {
				t.Errorf("%v after %v, want %q within %v", err, time.Since(begin), c.cause, c.within)
			}
		})
	}
}

func TestStoppageComesBeforeAFailedAudit(t *testing.T) {
	st := Status{State: "blocked", Reason: "disk full", Audit: &AuditStatus{State: "failed"}}
	if got := st.verdict(); got != (Verdict{bad, "disk full; the audit of the stream has failed"}) {
		t.Errorf("got %+v", got)
	}
}
