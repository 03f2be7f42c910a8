package lane

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/internal/diagnosis"
	"github.com/stream-arrow/twgd/sinks"
)

// States of a lane. Package pipeline shows them in the status and in metrics.
const (
	live    = "live"    // it takes batches from memory
	behind  = "behind"  // it opens its tables, or reads from raw what it has not taken
	waiting = "waiting" // the destination does not answer, or records wait for other rows
	blocked = "blocked" // an operator must act
	paused  = "paused"  // an operator has stopped all writes
)

// States lists the states by their number in metrics.
var States = []string{live, behind, waiting, blocked, paused}

// expire releases the memory of a lane whose destination has not answered for the deadline, or does
// not answer while the process ends. The reader fetches the rows again.
func (l *Lane) expire(now time.Time) {
	l.mu.Lock()
	if l.mu.draining && l.values.failed {
		l.dropQueue() // the next start reads it from raw; what is in loads is committed
	}
	draining := l.mu.draining
	released := l.mu.empty && l.mu.bytes == 0
	l.mu.Unlock()
	switch {
	case released:
		return
	case draining && l.lastTries(now):
		l.release("sink unavailable during shutdown; its backlog stays in " + l.origin())
		return
	case !l.silent.IsZero() && !now.Before(l.silent.Add(l.Deadline())):
		l.release("sink unavailable for longer than its deadline; its backlog stays in " + l.origin())
		l.opened = false
		return
	}
	for _, ld := range slices.Clone(l.ready) {
		if ld.hasFailed() && !now.Before(ld.failing.Add(l.patience(ld))) {
			l.putBack(ld.key, now)
		}
	}
}

// origin names where the lane reads its backlog.
func (l *Lane) origin() string {
	if l.opt.Moved != nil {
		return "the source"
	}
	return "raw"
}

// lastTime is how long a lane that ends goes on if a part of its loads fails.
const lastTime = 5 * time.Second

// lastTries reports whether a lane that ends has tried enough: at once if the destination has not
// answered for long, and after lastTime if the fault may be that of a few partitions.
func (l *Lane) lastTries(now time.Time) (over bool) {
	if l.ends.IsZero() {
		l.ends = now
		if now.Sub(l.took) < l.Deadline() {
			l.ends = now.Add(lastTime)
		}
	}
	return !now.Before(l.ends) && (!l.silent.IsZero() || slices.ContainsFunc(l.ready, (*load).hasFailed))
}

// patience is how long a load is kept while its commits fail. The files of one partition must not fill
// the memory of the others: the fault may be theirs alone.
func (l *Lane) patience(ld *load) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[ld.key]; g != nil && g.refused && time.Since(l.took) < time.Minute {
		return 0 // it was tried once more while others are written; the reader pauses before the next time
	}
	if l.opt.Ranges != nil && (l.tight() || l.crowded() || l.took.After(ld.failing)) {
		return longestPause
	}
	return l.Deadline()
}

// release lets go of all that the lane holds, but for commits that are under way. It takes nothing
// until the destination opens again.
func (l *Lane) release(why string) {
	rows := int64(0)
	for _, ld := range l.loads {
		rows += ld.sink.Size().Rows
		delete(l.loads, ld.key)
		l.discard(ld)
	}
	for _, ld := range l.ready {
		rows += ld.sink.Size().Rows
		l.discard(ld)
	}
	l.ready = nil
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.mu.queue {
		rows += int64(len(o.Batch.Records))
	}
	l.dropQueue()
	if !l.mu.empty {
		l.opt.Log.Warn(why, "sink", l.opt.Name, "rows", rows)
	}
	l.mu.empty = true
	now := time.Now()
	for p := range l.mu.progress {
		l.setBack(p, false, now)
	}
}

// resume ends what release began, and reports whether the lane had nothing to catch up with: then no
// commit will show whether all is well.
func (l *Lane) resume() (complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.empty = false
	l.reads.notify()
	for _, g := range l.mu.progress {
		g.pause.until = time.Time{}
	}
	for _, g := range l.mu.progress {
		if g.behind {
			return false
		}
	}
	return true
}

// fail schedules a retry after a fault of the destination.
func (l *Lane) fail(err error, now time.Time) {
	if l.stopped {
		return
	}
	if l.silent.IsZero() {
		l.silent = now
	}
	wait := l.backoff.Next(rand.Float64())
	l.retryAt = now.Add(wait)
	if sinks.KindOf(err) == sinks.Blocked {
		l.opened = false
	}
	l.show(err, wait)
}

// tellAgain is how often another reason is logged while the state stays the same: a reason may name a
// file, and each one has another name.
const tellAgain = time.Minute

// show makes a fault visible in status, log and metrics.
func (l *Lane) show(err error, wait time.Duration) {
	h := health{state: stateOf(err), reason: reasonOf(err), diagnosis: diagnosis.Of(err), backoff: wait}
	l.mu.Lock()
	now, old := time.Now(), l.mu.health
	changed := old.state != h.state || l.mu.told.reason != h.reason && now.Sub(l.mu.told.at) >= tellAgain
	if changed {
		l.mu.told.reason, l.mu.told.at = h.reason, now
	}
	if h.since = old.since; old.state == live {
		h.since = now
	}
	l.mu.health = h
	l.mu.Unlock()
	if changed {
		l.opt.Log.Warn("sink unavailable; retrying", "sink", l.opt.Name, "state", h.state, "reason", h.reason)
	}
	l.opt.Metrics.failed(l.opt.Stream, l.opt.Name)
}

func stateOf(err error) string {
	if sinks.KindOf(err) == sinks.Blocked {
		return blocked
	}
	return waiting
}

// reasonOf is the line for a status page.
func reasonOf(err error) string {
	var fault *sinks.Error
	if errors.As(err, &fault) {
		return fault.Reason
	}
	return err.Error()
}

// healthy notes that the destination answers. A file of one partition may still fail, or values cannot
// be decoded yet, which is shown.
func (l *Lane) healthy() {
	l.backoff.Reset()
	l.retryAt, l.silent = time.Time{}, time.Time{}
	if l.values.failed || slices.ContainsFunc(l.ready, (*load).hasFailed) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, g := range l.mu.progress {
		if g.refused {
			return
		}
	}
	l.showLive()
}

// endFaultIfIdle ends the lane's own fault if the sink has opened since, and no commit will follow because
// the backlog was left to recovery or written by another node.
func (l *Lane) endFaultIfIdle() {
	if !l.opened || !l.silent.IsZero() || l.loading || !l.asking.until.IsZero() || l.values.failed || len(l.loads)+len(l.ready)+len(l.inflight) > 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.health.state == live || l.mu.health.carried || len(l.mu.queue) > 0 {
		return
	}
	for _, g := range l.mu.progress {
		if g.behind {
			return
		}
	}
	l.showLive()
}

// showLive makes it visible that a fault has ended. The mutex is held.
func (l *Lane) showLive() {
	if l.mu.health.state != live {
		l.opt.Log.Info("sink recovered; writes resumed", "sink", l.opt.Name, "event", true)
	}
	l.mu.health = health{state: live}
}

// carryFailed shows a fault that recovery has met, unless the lane shows one of its own.
func (l *Lane) carryFailed(err error) {
	var fault *sinks.Error
	if !errors.As(err, &fault) {
		return
	}
	l.mu.Lock()
	own := l.mu.health.state != live && !l.mu.health.carried
	l.mu.Unlock()
	if own {
		return
	}
	l.show(err, 0)
	l.mu.Lock()
	l.mu.health.carried = true
	l.mu.Unlock()
}

// Complete says that recovery has written a window, or finds nothing missing: a fault that only
// recovery has met is over.
func (l *Lane) Complete() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.health.carried {
		l.showLive()
	}
}

// next is the next time at which begin has something to do even if nothing happens.
func (l *Lane) next(now time.Time) time.Time {
	at := now.Add(time.Minute)
	sooner := func(t time.Time) {
		if t.After(now) && t.Before(at) {
			at = t
		}
	}
	for _, t := range []time.Time{l.retryAt, l.ends, l.asking.until, l.beginning.until, l.values.again.until, l.looked.again} {
		sooner(t)
	}
	if !l.silent.IsZero() {
		sooner(l.silent.Add(l.Deadline()))
	}
	for _, ld := range l.loads {
		sooner(ld.begun.Add(l.age()))
		sooner(ld.since.Add(l.age()))
	}
	for _, ld := range l.ready {
		sooner(ld.retry.until)
	}
	return at
}

// Status is how one sink does.
type Status struct {
	Name, State, Reason string
	Diagnosis           string    // the cause and the next step, if Reason is an ordinary incident
	Since               time.Time // when the sink stopped taking rows; zero if it takes them
	Backoff             time.Duration
	QueueBytes          int64
	LeftOut             []string       // fields that the sink has no column for
	Warnings            []string       // see sinks.Warner
	Misfits             []sinks.Misfit // totals of all nodes, the largest first
	Behind              Behind
}

// opensTables reports whether the lane still has to learn the coverage of a partition that it fills. The mutex is
// held.
func (l *Lane) opensTables() bool {
	for p := range l.mu.progress {
		if !l.of(p).known {
			return true
		}
	}
	return false
}

// Status of the lane.
func (l *Lane) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.mu.health
	st := Status{Name: l.opt.Name, State: h.state, Reason: h.reason, Since: h.since, Backoff: h.backoff, QueueBytes: l.mu.bytes, Behind: l.behind(time.Now())}
	if st.State == live && (st.Behind.Lags || l.opensTables()) {
		st.State = behind
	}
	if r := l.blockedTopic(); r != nil && st.Reason == "" {
		st.State, st.Reason, st.Since = blocked, r.text, r.blocked
	}
	if h := l.opt.Gate.Worst(); h.Reason != "" && st.Reason == "" {
		st.State, st.Reason, st.Since = waiting, h.Reason, h.Since
		if h.Blocked {
			st.State = blocked
		}
	}
	if reason, since := l.longestWaiting(time.Now()); reason != "" && st.Reason == "" {
		st.State, st.Reason, st.Since = waiting, reason, since
	}
	if l.mustNotSkip() && st.Reason == "" {
		if reason, since := l.blockedByDamage(); reason != "" {
			st.State, st.Reason, st.Since = blocked, reason, since
		}
	}
	if c := l.opt.Table.Computing(); c != nil && st.Reason == "" {
		st.State, st.Reason = behind, c.String()
	}
	if st.State != behind {
		st.Behind.Done = 0 // it keeps up and is as far behind as its loads are old, or nothing is written now
	}
	if st.Reason == "" {
		st.Reason = st.Behind.fault
	}
	l.showPause(&st)
	if st.Reason == h.reason {
		st.Diagnosis = h.diagnosis
	}
	if s := ability.Of(l.opt.Sink).Selective; s != nil {
		st.LeftOut = s.LeftOut()
	}
	if s := ability.Of(l.opt.Sink).Warner; s != nil {
		st.Warnings = s.Warnings()
	}
	if l.opt.Misfits != nil {
		st.Misfits = l.opt.Misfits.List(l.opt.Name)
	}
	return st
}
