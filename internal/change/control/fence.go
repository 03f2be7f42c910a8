package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// TrustFor is how long a reading of the state lets a node commit. A holder waits that long after it has fenced a
	// node that does not answer.
	TrustFor     = 30 * time.Second
	refreshAfter = 20 * time.Second
	checkWithin  = 10 * time.Second
	leaveWithin  = 2 * time.Second
)

// ErrFenced refuses a commit.
var ErrFenced = errors.New("the stream was changed while this node did not answer; it is restarting")

// Enter is called before a commit to a sink, and leave after it. wrote is false if the sink is certainly unchanged.
//
// A commit can still come after a fence, if it is slow or the process is suspended. The session then reports the
// sink, which is rewritten.
func (s *Session) Enter(ctx context.Context, sink string) (leave func(wrote bool), _ error) {
	if s == nil || !s.opt.Shared {
		return func(bool) {}, nil
	}
	err := s.check(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.fenced():
		return nil, ErrFenced
	case s.opt.NoRaw: // its rows do not depend on the store, and cannot be rewritten
		return func(bool) {}, nil
	case Age(s.checked) >= TrustFor:
		return nil, fmt.Errorf("raw's store does not confirm that the stream is unchanged: %w", cmp.Or(err, context.DeadlineExceeded))
	}
	began := new(time.Now())
	s.commits[began] = true
	return func(wrote bool) {
		s.mu.Lock()
		delete(s.commits, began)
		late := wrote && (s.fenced() || Age(s.checked) >= TrustFor)
		if late {
			s.doubtful[sink] = time.Now()
		}
		s.mu.Unlock()
		if late {
			s.Wake()
		}
	}, nil
}

// Fenced reports whether an apply or an erasure has stopped waiting for this run, which can then commit nothing.
func (s *Session) Fenced(ctx context.Context) bool {
	if s == nil || !s.opt.Shared {
		return false
	}
	_ = s.check(ctx) // after an error, the last known state decides
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fenced()
}

// Committing reports whether a commit that began before a time is still running.
func (s *Session) Committing(before time.Time) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for began := range s.commits {
		if !began.After(before) {
			return true
		}
	}
	return false
}

// fenced needs the mutex.
func (s *Session) fenced() bool { return s.opened < s.state.Fence || s.abandoned }

// check reads the state, unless that was done or has failed recently. Concurrent commits share one reading.
func (s *Session) check(ctx context.Context) error {
	s.checking.Lock()
	defer s.checking.Unlock()
	s.mu.Lock()
	recent := Age(s.checked) < refreshAfter
	s.mu.Unlock()
	if recent || time.Now().Before(s.retryAt) {
		return s.failure
	}
	changed, err := s.refresh(ctx, checkWithin)
	s.failure = err
	switch {
	case changed:
		s.Wake()
	case err != nil && s.opt.NoRaw:
		s.retryAt = time.Now().Add(time.Minute)
	case err != nil:
		s.retryAt = time.Now().Add(quickPoll)
	}
	return err
}

// refresh reads the state.
func (s *Session) refresh(ctx context.Context, within time.Duration) (changed bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	began := time.Now()
	s.mu.Lock()
	known, checked := s.state, s.checked
	s.mu.Unlock()
	state, err := s.opt.Refresh(ctx, known)
	if err != nil {
		return false, err
	}
	abandoned, err := s.findMark(ctx, checked)
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	changed = state.Number > s.state.Number
	if changed {
		s.state = state
	}
	if abandoned {
		s.abandoned = true
		changed = true
	}
	if began.After(s.checked) {
		s.checked = began
	}
	if !s.fenced() {
		maps.DeleteFunc(s.doubtful, func(_ string, ended time.Time) bool { return !ended.After(began) })
	}
	return changed, nil
}

// reportLate reports the sinks whose commits may have come after a fence. A fenced run restarts, so its end is soon enough.
func (s *Session) reportLate(ctx context.Context) error {
	doubtful := func() []string {
		s.mu.Lock()
		defer s.mu.Unlock()
		return slices.Collect(maps.Keys(s.doubtful))
	}
	if len(doubtful()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	if _, err := s.refresh(ctx, checkWithin); err != nil {
		return err
	}
	for _, sink := range doubtful() {
		if err := s.opt.ReportLate(ctx, sink); err != nil {
			return err
		}
		s.opt.Log.Warn("rows were committed while an apply or an erasure took this node for stopped; the sink is being rewritten", "sink", sink)
	}
	return nil
}
