package control

import (
	"context"
	"errors"
	"maps"
	"time"
)

const (
	// TrustFor is how long a reading of the state lets a node commit. A holder waits that long after it has fenced a
	// node that does not answer.
	TrustFor     = 30 * time.Second
	refreshAfter = 20 * time.Second
	checkWithin  = 2 * time.Second
)

// ErrFenced refuses a commit.
var ErrFenced = errors.New("the stream was changed while this node did not answer; it is restarting")

// Enter is called before a commit to a sink, and leave after it. wrote is false if the sink is certainly unchanged.
//
// A commit can still come after a fence, if the store does not answer or the process is suspended. The session then
// reports the sink, which is rewritten.
func (s *Session) Enter(ctx context.Context, sink string) (leave func(wrote bool), _ error) {
	if s == nil || !s.opt.Shared {
		return func(bool) {}, nil
	}
	s.check(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fenced() {
		return nil, ErrFenced
	}
	return func(wrote bool) {
		s.mu.Lock()
		late := wrote && (s.fenced() || Age(s.checked) >= TrustFor)
		if late {
			s.doubtful[sink] = time.Now()
		}
		s.mu.Unlock()
		if late {
			s.check(context.WithoutCancel(ctx))
		}
	}, nil
}

// fenced needs the mutex.
func (s *Session) fenced() bool { return s.opened < s.state.Fence }

// check reads the state, unless that was done or has failed recently. Concurrent commits share one reading.
func (s *Session) check(ctx context.Context) {
	s.checking.Lock()
	defer s.checking.Unlock()
	s.mu.Lock()
	recent := Age(s.checked) < refreshAfter
	s.mu.Unlock()
	if recent || Age(s.failed) < applyingPoll {
		return
	}
	changed, err := s.refresh(ctx, checkWithin)
	if err != nil {
		s.failed = time.Now()
	} else if changed {
		s.Wake()
	}
}

// refresh reads the state.
func (s *Session) refresh(ctx context.Context, within time.Duration) (changed bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	began := time.Now()
	s.mu.Lock()
	known := s.state
	s.mu.Unlock()
	state, err := s.opt.Refresh(ctx, known)
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	changed = state.Number > s.state.Number
	if changed {
		s.state = state
	}
	if began.After(s.checked) {
		s.checked = began
	}
	if !s.fenced() {
		maps.DeleteFunc(s.doubtful, func(_ string, ended time.Time) bool { return !ended.After(began) })
	}
	return changed, nil
}

// reportLate reports the sinks whose commits may have come after the fence.
func (s *Session) reportLate(ctx context.Context) error {
	s.mu.Lock()
	fenced, late := s.fenced(), maps.Clone(s.doubtful)
	s.mu.Unlock()
	if !fenced {
		return nil
	}
	for sink, at := range late {
		if err := s.opt.ReportLate(ctx, sink); err != nil {
			return err
		}
		s.opt.Log.Warn("rows were committed while an apply took this node for stopped; the sink is being rewritten", "sink", sink)
		s.mu.Lock()
		if s.doubtful[sink].Equal(at) {
			delete(s.doubtful, sink)
		}
		s.mu.Unlock()
	}
	return nil
}
