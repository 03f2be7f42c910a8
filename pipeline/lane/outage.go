package lane

import (
	"slices"
	"time"
)

// This file frees the memory of loads that the sink does not take. Their rows stay in raw.

// releaseExpired discards the loads that have failed for too long, and suspends stalled tables. It discards all loads
// if the sink has not answered for the deadline, or does not answer during a shutdown.
func (l *Lane) releaseExpired(now time.Time) {
	l.mu.Lock()
	if l.mu.draining && l.values.failed {
		l.dropQueue() // the next start reads it from raw; the loads are still committed
	}
	draining := l.mu.draining
	released := l.mu.released && l.mu.bytes == 0
	l.mu.Unlock()
	switch {
	case released:
		return
	case draining && l.givesUp(now):
		l.release("sink unavailable during shutdown; its backlog stays in " + l.origin())
		return
	case !l.downSince.IsZero() && !now.Before(l.downSince.Add(l.Deadline())):
		l.release("sink unavailable for longer than its deadline; its backlog stays in " + l.origin())
		l.opened = false
		return
	}
	l.suspendStalled(now)
	var expired []*unit
	for _, u := range l.ready {
		if u.hasFailed() && !l.committing[u] && !now.Before(u.failingSince.Add(l.patience(u))) {
			expired = append(expired, u)
		}
	}
	for _, u := range expired {
		if u.table != nil {
			l.suspendUntilProbed(u.table, now)
		}
		l.returnToRaw(u, now)
		l.resumeStalled(u.table)
	}
}

// origin names where the lane reads its backlog.
func (l *Lane) origin() string {
	if l.opt.Moved != nil {
		return "the source"
	}
	return "raw"
}

// drainPatience is how long a draining lane retries failed loads after its last successful commit.
const drainPatience = 5 * time.Second

// givesUp reports whether a draining lane has retried enough. It gives up at once if the sink has not taken rows for
// long. It continues for drainPatience if the fault may concern only some partitions or tables.
func (l *Lane) givesUp(now time.Time) bool {
	if l.giveUpAt.IsZero() {
		l.giveUpAt = now
		if l.perTable || now.Sub(l.lastCommit) < l.Deadline() {
			l.giveUpAt = now.Add(drainPatience)
		}
	}
	if l.perTable && l.lastCommit.Add(drainPatience).After(l.giveUpAt) { // a thousand tables take a while
		l.giveUpAt = l.lastCommit.Add(drainPatience)
	}
	return !now.Before(l.giveUpAt) && (!l.downSince.IsZero() || l.hasFailedLoads())
}

// hasFailedLoads reports whether a load waits for another attempt.
func (l *Lane) hasFailedLoads() bool {
	return slices.ContainsFunc(l.ready, func(u *unit) bool { return u.hasFailed() && !l.committing[u] })
}

// patience is how long the loads of a unit are kept while its commits fail. Keeping them saves reading and encoding
// their rows again, but they must not take memory that sound tables or partitions need.
func (l *Lane) patience(u *unit) time.Duration {
	if u.table != nil && l.excess(spillAbove) > 0 {
		return 0
	}
	if l.opt.Ranges == nil {
		return l.Deadline()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[u.partition]; g != nil && g.refused && time.Since(l.lastCommit) < time.Minute {
		return 0 // the file has failed again while others succeed; the reader waits before the next attempt
	}
	if l.tight() || l.congested() || l.lastCommit.After(u.failingSince) {
		return maxRetryDelay
	}
	return l.Deadline()
}

// release discards the queue and all loads but those that are being committed. The lane takes no batches until the
// sink opens again.
func (l *Lane) release(why string) {
	rows := l.discardAllLoads()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.mu.queue {
		rows += int64(len(e.Batch.Records))
	}
	l.dropQueue()
	if !l.mu.released {
		l.opt.Log.Warn(why, "sink", l.opt.Name, "rows", rows)
	}
	l.mu.released = true
	for _, t := range l.mu.tables {
		t.stalled = false
	}
	now := time.Now()
	for p := range l.mu.progress {
		l.rewind(p, false, now)
	}
}

// resume accepts batches again after release. It reports whether no partition has a backlog.
func (l *Lane) resume() (caughtUp bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.released = false
	l.reads.notify()
	caughtUp = true
	for _, g := range l.mu.progress {
		g.retry.until = time.Time{}
		caughtUp = caughtUp && !g.behind
	}
	return caughtUp
}
