package pipeline

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/flow"
)

// stuckAfter is how long the intake may not answer before the process counts as stuck. The intake
// answers between any two events, and never waits for a store, a broker or a sink. So such a
// silence is a bug, and only a restart helps.
const stuckAfter = 2 * time.Minute

// patience is how long a status request waits for one stream.
const patience = 300 * time.Millisecond

// busyFor is how long the last status stands for an intake that does not answer: under load it may have
// no time for a question.
const busyFor = 10 * time.Second

// silence records since when the intake has not answered, and what it said last.
type silence struct {
	mu    sync.Mutex
	since time.Time
	last  Status
}

// answer returns the status to show for what the intake has answered, or has not.
func (s *silence) answer(st Status, ok bool, now time.Time) Status {
	s.answered(ok, now)
	s.mu.Lock()
	defer s.mu.Unlock()
	if ok {
		s.last = st.copied()
	} else if s.last.State != "" && now.Sub(s.since) < busyFor {
		return s.last.copied()
	}
	return st
}

// copied copies what is changed before a status is shown.
func (st *Status) copied() Status {
	out := *st
	out.Partitions = slices.Clone(st.Partitions)
	if st.Dedup != nil {
		d := *st.Dedup
		out.Dedup = &d
	}
	return out
}

func (s *silence) answered(ok bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case ok:
		s.since = time.Time{}
	case s.since.IsZero():
		s.since = now
	}
}

func (s *silence) lasts(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since.IsZero() {
		return 0
	}
	return now.Sub(s.since)
}

// ask returns the status of the intake.
func (s *Stream) ask(o *openStream) Status {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	st, ok := o.intake.Status(ctx)
	return s.silence.answer(st, ok, time.Now())
}

// Stuck returns an error if the process should be restarted, because the intake has not answered
// for a long time. A source, raw store or sink that is down is no reason for that: a new process
// could not reach it either. It also returns an error if the watchdog of flow control demands it.
func (s *Stream) Stuck() error {
	if o, _ := s.state(); o != nil {
		s.ask(o)
	}
	if d := s.silence.lasts(time.Now()); d > stuckAfter {
		return fmt.Errorf("stream %s is stuck: no response for %s", s.cfg.Name, d.Round(time.Second))
	}
	if w := s.flowNow().watchdog; w.Alarm >= flow.FailLiveness {
		return s.stuckError(w)
	}
	return nil
}

// idleAfter is how long a stream without partitions counts as not ready. After that it is idle,
// because the group has more members than partitions.
const idleAfter = 10 * time.Second

// NotReady returns why the stream does not read records yet, or an empty text if it does.
func (s *Stream) NotReady() string {
	o, why := s.state()
	st := s.reading(o, why)
	s.cfg.addPlaces(&st, o)
	switch {
	case st.State == "stopped", st.Reason != "" && st.reads == 0 && st.State != "paused":
		return st.verdict().Text
	case st.State != "starting":
		return ""
	case o == nil:
		return "starting"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.settled.IsZero() && time.Since(s.settled) > idleAfter {
		return ""
	}
	return "no partition is assigned yet"
}

// reportEvery is the interval of the line that tells a stream that works from one that hangs.
const reportEvery = 10 * time.Minute

// report logs how the stream is every ten minutes until ctx ends.
func (s *Stream) report(ctx context.Context) {
	ticker := time.NewTicker(reportEvery)
	defer ticker.Stop()
	stored := s.Status().stored
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		now := s.Status()
		s.log.Log(ctx, now.Verdict.severity(), now.Verdict.Text, now.since(stored)...)
		stored = now.stored
	}
}

func (v Verdict) severity() slog.Level {
	if v.Level == warn || v.Level == bad {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// since returns the figures of the line: what was stored since an earlier count, and what is left
// for raw and for each sink.
func (st *Status) since(stored int64) []any {
	figures := []any{"stored", st.stored - stored, "behind", st.Behind.String()}
	for _, k := range st.Sinks {
		figures = append(figures, "sink_"+k.Name, fmt.Sprintf("%s, %s behind", k.State, k.Behind))
	}
	return figures
}
