package lane

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/internal/diagnosis"
	"github.com/stream-arrow/twgd/sinks"
)

// health describes a fault of the sink or of a table, or that there is none.
type health struct {
	state        string // waiting or blocked during a fault
	reason       string
	diagnosis    string
	since        time.Time     // when the fault began
	backoff      time.Duration // the delay before the next attempt
	fromRecovery bool          // only Backfill has met the fault
}

func (h health) failing() bool { return h.state == waiting || h.state == blocked }

// with returns the health after a failed attempt.
func (h health) with(err error, delay time.Duration, now time.Time) health {
	next := health{state: stateOf(err), reason: reasonOf(err), diagnosis: diagnosis.Of(err), since: now, backoff: delay}
	if h.failing() {
		next.since = h.since
	}
	return next
}

// worseThan orders faults for the status: those that need an operator come first, and then the older ones.
func (h health) worseThan(other health) bool {
	if h.state != other.state {
		return severity[h.state] > severity[other.state]
	}
	return h.since.Before(other.since)
}

func stateOf(err error) string {
	if sinks.KindOf(err) == sinks.Blocked {
		return blocked
	}
	return waiting
}

// reasonOf returns the text of an error for the status.
func reasonOf(err error) string {
	if fault, ok := errors.AsType[*sinks.Error](err); ok {
		return fault.Reason
	}
	return err.Error()
}

// mayShowDamage reports whether a commit or a poll has met something that is missing or corrupt.
func mayShowDamage(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, remedy.ErrApply)
}

// suspect calls Options.Suspect for a table, or for the whole sink if t is nil.
func (l *Lane) suspect(t *table) {
	switch {
	case l.opt.Suspect == nil:
	case t == nil:
		l.opt.Suspect("")
	default:
		l.opt.Suspect(t.name)
	}
}

// failUnit handles an error in adding or committing the rows of a unit. It counts as a fault of the whole sink, unless
// the unit is an independent table.
func (l *Lane) failUnit(u *unit, err error, now time.Time) {
	t := u.table
	if t == nil {
		l.failSink(err, now)
		return
	}
	t.undecoded = false
	l.mu.Lock()
	l.doubtRefusal(u.partition) // if this is the unit of a blocked topic, it now fails for another reason
	l.mu.Unlock()
	l.setTableFault(t, &t.writeFault, err, max(u.retry.until.Sub(now), 0))
}

// failSink reports a fault of the whole sink, and schedules a retry.
func (l *Lane) failSink(err error, now time.Time) {
	if l.stopped {
		return
	}
	if l.downSince.IsZero() {
		l.downSince = now
	}
	delay := l.backoff.Next(rand.Float64())
	l.retryAt = now.Add(delay)
	if sinks.KindOf(err) == sinks.Blocked {
		l.opened = false
	}
	l.reportFault(err, delay)
}

// reportFault shows a fault of the whole sink in the status, the log and the metrics.
func (l *Lane) reportFault(err error, delay time.Duration) {
	if mayShowDamage(err) {
		l.suspect(nil)
	}
	now := time.Now()
	l.mu.Lock()
	h := l.mu.health.with(err, delay, now)
	logs := l.isWorthLogging(h.reason, h.state != l.mu.health.state, now)
	l.mu.health = h
	l.mu.Unlock()
	if logs {
		l.opt.Log.Warn("sink unavailable; retrying", "sink", l.opt.Name, "state", h.state, "reason", h.reason)
	}
	l.opt.Metrics.failed(l.opt.Stream, l.opt.Name)
}

// logInterval is the least time between two reasons in the log while the state stays the same. A reason may name a
// file, and then differs with each attempt.
const logInterval = time.Minute

// isWorthLogging reports whether to log a fault, and if so notes it as logged. The mutex is held.
func (l *Lane) isWorthLogging(reason string, stateChanged bool, now time.Time) bool {
	last := &l.mu.logged
	if !stateChanged && (last.reason == reason || now.Sub(last.at) < logInterval) {
		return false
	}
	last.reason, last.at = reason, now
	return true
}

// noteAnswered resets the retry state of a unit whose commit the sink has answered, and ends its fault.
func (l *Lane) noteAnswered(u *unit) {
	u.failures = 0
	u.failingSince = time.Time{}
	u.retry = newRetryDelay()
	if u.table != nil && !u.table.undecoded {
		l.endWriteFault(u.table)
	}
	l.noteTableAnswered(u.table, time.Now())
	l.noteReachable()
}

// noteReachable notes that the sink answers. Its fault remains in the status while the file of one partition still
// fails, or values cannot be decoded.
func (l *Lane) noteReachable() {
	l.backoff.Reset()
	l.retryAt, l.downSince = time.Time{}, time.Time{}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.perTable { // tables show their own faults
		l.endFault()
		return
	}
	if !l.mu.health.failing() || l.values.failed || l.hasFailedLoads() {
		return
	}
	for _, g := range l.mu.progress {
		if g.refused {
			return
		}
	}
	l.endFault()
}

// endFaultIfIdle ends the lane's own fault if the sink has opened since, and no commit will follow because
// the backlog was left to recovery or written by another node.
func (l *Lane) endFaultIfIdle() {
	if !l.opened || !l.downSince.IsZero() || l.askingCoverage || !l.askRetry.until.IsZero() || l.values.failed || l.hasLoads() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.health.failing() || l.mu.health.fromRecovery || len(l.mu.queue) > 0 {
		return
	}
	for _, g := range l.mu.progress {
		if g.behind {
			return
		}
	}
	l.endFault()
}

// endFault ends the fault of the whole sink, if it has one. The mutex is held.
func (l *Lane) endFault() {
	if l.mu.health.failing() {
		l.opt.Log.Info("sink recovered; writes resumed", "sink", l.opt.Name, "event", true)
		l.mu.meter.restart(time.Now())
	}
	l.mu.health = health{state: live}
}

// reportRecoveryFault shows a fault that Backfill has met, unless the lane shows one of its own.
func (l *Lane) reportRecoveryFault(err error) {
	var fault *sinks.Error
	if !errors.As(err, &fault) {
		return
	}
	l.mu.Lock()
	own := l.mu.health.failing() && !l.mu.health.fromRecovery
	l.mu.Unlock()
	if own {
		return
	}
	l.reportFault(err, 0)
	l.mu.Lock()
	l.mu.health.fromRecovery = true
	l.mu.Unlock()
}

// Complete reports that recovery has written a window, or finds nothing missing. That ends a fault that only
// recovery has met.
func (l *Lane) Complete() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.health.fromRecovery {
		l.endFault()
	}
}
