package dedupset

import (
	"context"
	"errors"
	"slices"
	"time"
)

// Leader lets a Filter tell a slow cluster from an unavailable one.
type Leader interface {
	// Present reports whether the cluster has a leader, or is about to elect one. It must not block.
	Present() bool
	// Stats returns the leader's sets, after all commands that were answered before the call. It
	// tries until ctx ends.
	Stats(ctx context.Context) ([]Stats, error)
}

const (
	maxSilence = 10 * time.Second       // after so long without any answer, a leader is not waited for
	leaderPoll = 100 * time.Millisecond // how often an overdue call checks whether to keep waiting
)

// Answering reports whether a call is worth waiting for: a leader is present, and the circuit is closed.
func (f *Filter) Answering() bool {
	present := f.checkLeader()
	f.mu.Lock()
	defer f.mu.Unlock()
	_, open := f.mu.circuit.Open()
	return present && !open
}

// checkLeader reports whether a leader is present. If one has returned, it closes the circuit, since
// a backlog would pass unchecked for the rest of the pause.
func (f *Filter) checkLeader() (present bool) {
	if f.o.Leader == nil {
		return false
	}
	present = f.o.Leader.Present()
	f.mu.Lock()
	returned := present && f.mu.leaderless
	f.mu.leaderless = !present
	t := f.mu.circuit.Current()
	f.mu.Unlock()
	if returned {
		f.succeeded(t)
	}
	return present
}

// limit returns the context of a call. It ends after the timeout, or later while the leader answers.
// That applies to a probe too, or a slow leader could never close the circuit.
func (f *Filter) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if f.o.Leader == nil {
		return context.WithTimeout(ctx, f.o.Timeout)
	}
	ctx, cancel := context.WithCancel(ctx)
	began := time.Now()
	overdue := time.AfterFunc(f.o.Timeout, func() {
		defer cancel()
		for f.checkLeader() && f.silence(began) < maxSilence {
			select {
			case <-ctx.Done():
				return
			case <-time.After(leaderPoll):
			}
		}
	})
	return ctx, func() { overdue.Stop(); cancel() }
}

// silence returns for how long no command has been answered during a call.
func (f *Filter) silence(began time.Time) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return min(time.Since(began), time.Since(f.mu.answered))
}

var errForgotten = errors.New("the answer took longer than the set remembers claims; raise dedup.window or dedup.max_entries")

// confirm decides whether the duplicates in the answer to a claim can be trusted.
//
// A Proposer repeats commands. If an early copy took a content and the set has since lost that claim,
// a delayed claim of one of its duplicates may hold the content now, and both records would be
// dropped. No claim is lost within the timeout. After it, the set must show that it has all claims
// since the first copy was sent.
func (f *Filter) confirm(ctx context.Context, sent time.Time) *Unavailable {
	if f.o.Leader == nil || time.Since(sent) <= f.o.Timeout {
		return nil
	}
	sets, err := f.o.Leader.Stats(ctx)
	if err != nil {
		return unavailable(ctx, err)
	}
	needed := time.Since(sent) * 5 / 4 // the same margin as youth
	if slices.ContainsFunc(sets, func(s Stats) bool { return s.Stream == f.o.Stream && s.Held > needed }) {
		return nil
	}
	f.warnForgotten.Do(func() { f.o.Log.Warn("records passed unchecked", "stream", f.o.Stream, "error", errForgotten) })
	return &Unavailable{Reason: ReasonTimeout, Err: errForgotten, silent: true}
}
