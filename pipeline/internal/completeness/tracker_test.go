package completeness

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/table/complete"
)

// slowSource answers after a delay, unless its context ends first.
type slowSource struct {
	delay time.Duration
	err   error
}

func (slowSource) Close() {}

func (s slowSource) Next(ctx context.Context) (complete.Position, error) {
	select {
	case <-time.After(s.delay):
		return complete.Position{}, s.err
	case <-ctx.Done():
		return complete.Position{}, ctx.Err()
	}
}

// newLoadTracker returns the tracker of a single load, whose only sink has a heartbeat and no table, and its log.
func newLoadTracker(source complete.Positions) (*Tracker, *bytes.Buffer) {
	log := new(bytes.Buffer)
	keepsNone := func(func(string) string) func(string) bool { return nil }
	sink := NewSink(SinkOptions{Heartbeat: time.Hour, Keeps: keepsNone}, nil)
	return New(Options{Source: source, Sinks: []*Sink{sink}, Log: slog.New(slog.NewTextHandler(log, nil))}), log
}

func TestASingleLoadWarnsIfItsSourceIsTooSlowToReportAPosition(t *testing.T) {
	for name, c := range map[string]struct {
		source slowSource
		warns  bool
	}{
		"in time":                          {slowSource{delay: time.Second}, false},
		"an error, which the load reports": {slowSource{err: errors.New("refused")}, false},
		"too late":                         {slowSource{delay: time.Minute}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			tracker, log := newLoadTracker(c.source)
			tracker.Begin(t.Context())
			if strings.Contains(log.String(), "older completeness time") != c.warns {
				t.Errorf("%s: the log is %q", name, log)
			}
		})
	}
}

func TestASingleLoadWarnsIfItRunsOutOfTimeToStoreItsTimes(t *testing.T) {
	tracker, log := newLoadTracker(nil)
	tracker.Finish(t.Context())
	if log.Len() > 0 {
		t.Errorf("with time to spare, the log is %q", log)
	}
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	tracker.Finish(expired)
	if !strings.Contains(log.String(), "older completeness time") {
		t.Errorf("without time, the log is %q", log)
	}
}
