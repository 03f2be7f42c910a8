package lane

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/sinks"
)

// ErrPaused is returned by Backfill while the sink is paused.
var ErrPaused = errors.New("the sink is paused; run `twgd sink resume`")

// pauseState is the state of an operator's pause. The mutex guards it.
type pauseState struct {
	since     time.Time // zero unless the sink is paused
	quiet     bool      // the lane's goroutine has no write in progress, and starts none
	backfills int       // calls of Backfill in progress
}

// SetPaused stops all writes to the sink, or resumes them if since is zero. Commits in progress finish;
// everything else stays in raw, as if the sink were unreachable. It reports whether the state changed.
func (l *Lane) SetPaused(since time.Time) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed = l.mu.pause.since.IsZero() != since.IsZero()
	if l.mu.pause.since = since; changed {
		l.mu.pause.quiet = false
		wake(l.wake)
	}
	return changed
}

// Paused reports whether the sink is paused, and whether its last write has also ended.
func (l *Lane) Paused() (paused, quiet bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.mu.pause.since.IsZero(), l.mu.pause.settled()
}

func (s *pauseState) settled() bool { return s.quiet && s.backfills == 0 }

// checkLatePause refuses a commit if the sink was paused while its stream was idle.
func (l *Lane) checkLatePause(ctx context.Context) error {
	if l.opt.BeforeCommit == nil || !l.opt.BeforeCommit(ctx) {
		return nil
	}
	if paused, _ := l.Paused(); paused {
		return &sinks.Error{Kind: sinks.Retry, Reason: ErrPaused.Error(), Err: ErrPaused}
	}
	return nil
}

// whilePaused replaces the work of a paused lane. It returns false if the sink is not paused.
func (l *Lane) whilePaused(ctx context.Context, now time.Time) bool {
	l.mu.Lock()
	paused := !l.mu.pause.since.IsZero()
	holds := !l.mu.released || len(l.mu.queue)+len(l.filling)+l.closed > 0
	if paused {
		l.mu.released = true // so that release does not log an outage
		l.mu.health = health{state: live}
		l.forgetTableFaults()
	}
	l.mu.Unlock()
	if !paused {
		return false
	}
	if holds {
		l.release("")
	}
	l.opened, l.retryAt, l.downSince = false, time.Time{}, time.Time{} // after the pause, opening the sink ends the release
	l.backoff.Reset()
	l.measureBacklog(ctx, now)
	l.noteDrained()

	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.pause.quiet = !l.mu.pause.since.IsZero() && len(l.committing) == 0 && !l.opening
	return true
}

// measureBacklog learns the coverage of new partitions from raw, without contacting the sink.
func (l *Lane) measureBacklog(ctx context.Context, now time.Time) {
	if l.opt.Ranges != nil {
		l.learnCoverage(ctx, now)
		return
	}
	if l.askingCoverage || !l.scanDue(now) || len(l.unrecalled(l.Partitions())) == 0 {
		return
	}
	l.askingCoverage = true
	l.background(ctx, recallOutcome{}, func() {
		ctx, cancel := context.WithTimeout(ctx, answerTime)
		defer cancel()
		l.recall(ctx, l.Partitions())
	})
}

type recallOutcome struct{}

func (recallOutcome) apply(l *Lane, _ time.Time) { l.askingCoverage = false }

// beginBackfill counts a Backfill until end is called, unless the sink is paused.
func (l *Lane) beginBackfill() (end func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.pause.since.IsZero() {
		return nil, ErrPaused
	}
	l.mu.pause.backfills++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.mu.pause.backfills--
	}, nil
}

// showPause overrides a status once the pause has taken effect. The mutex is held.
func (l *Lane) showPause(st *Status) {
	if s := &l.mu.pause; s.settled() {
		st.State, st.Since, st.Backoff, st.Behind.Done = paused, s.since, 0, 0
		st.Reason = "paused until `twgd sink resume " + l.opt.Stream + "/" + l.opt.Name + "`"
	}
}
