package lane

import (
	"cmp"
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/sinks"
)

// This file makes independent tables back off together if they fail alike, as in an outage of their catalog.
//
// During an outage, the tables that have failed make no further requests, except for one poll at a time, the probe. A table
// that has not failed is never held back, so a wrong guess cannot stop it. The first answer for any table ends the outage.

// firstProbeDelay is the delay before the first probe. It grows to maxRetryDelay.
const firstProbeDelay = 2 * time.Second

// outage is what the requests for all tables say about the service that they share.
type outage struct {
	active   bool
	answered time.Time  // when a request last succeeded
	first    *table     // the first table that has failed since; nil if none has
	probe    retryDelay // until the next probe
}

func newOutage() outage {
	return outage{probe: retryDelay{Backoff: retry.Backoff{Base: firstProbeDelay, Max: maxRetryDelay}}}
}

// failed notes a temporary failure of a request. The second table that fails since the last answer starts an outage.
// A request that began before that answer does not count. Nor does a table that was already failing then, because it has
// a fault of its own, unless most tables are failing.
func (o *outage) failed(t *table, began time.Time, mostFail bool, now time.Time) {
	ownFault := t.fault().since.Before(o.answered) && !mostFail
	switch {
	case o.active, ownFault, began.Before(o.answered):
	case o.first == nil:
		o.first = t
	case o.first != t:
		o.active = true
		o.probe.failed(now)
	}
}

// end ends the outage. The delay between probes stays, because the service may answer polls and still fail commits.
func (o *outage) end(now time.Time) {
	o.active = false
	o.answered = now
	o.first = nil
}

// holds reports whether the requests of a table must wait for the end of the outage. t may be nil.
func (o *outage) holds(t *table) bool { return o.active && t != nil && t.fault().state == waiting }

// noteTableFailed counts a failed poll or commit, once the table has its fault. t may be nil.
func (l *Lane) noteTableFailed(t *table, err error, began, now time.Time) {
	if t == nil || l.stopped || sinks.KindOf(err) != sinks.Retry {
		return
	}
	t.failures++
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.outage.failed(t, began, 2*l.failingTables > len(l.mu.tables), now)
}

// noteTableAnswered ends an outage, because a poll or a commit of a table has got an answer. t may be nil.
func (l *Lane) noteTableAnswered(t *table, now time.Time) {
	if t == nil {
		return
	}
	t.failures = 0
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.outage.active {
		l.mu.meter.restart(now)
	}
	l.mu.outage.end(now)
	if l.failingTables == 0 {
		l.mu.outage.probe.Reset()
	}
}

// isHeld reports whether an outage holds the requests of a table back. t may be nil.
func (l *Lane) isHeld(t *table) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.outage.holds(t)
}

// Outage returns the fault of a topic's table while the tables of the sink back off together, and otherwise nil. Background
// work should then make no request for the table, since the lane finds out when the sink answers again.
func (l *Lane) Outage(topic string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.mu.tableOfTopic[topic]
	if !l.mu.outage.holds(t) {
		return nil
	}
	return tableError{&sinks.Error{Kind: sinks.Retry, Reason: t.fault().reason}}
}

// startProbe polls one of the held tables, if that is due. It does not wait for an earlier probe, whose table may hang.
func (l *Lane) startProbe(ctx context.Context, now time.Time) {
	if t := l.nextProbe(now); t != nil {
		l.startPoll(ctx, poll{table: t}, &l.polls.probes, now)
	}
}

// nextProbe returns the table to probe now, or nil. It is the one with the fewest failures, so the tables take turns, and
// one that was broken before the outage comes last.
func (l *Lane) nextProbe(now time.Time) (best *table) {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := &l.mu.outage
	if !o.active || !o.probe.over(now) {
		return nil
	}
	probeable := false
	for _, t := range l.mu.tables {
		if !o.holds(t) || !l.tracks(t) {
			continue
		}
		probeable = true
		if t.polling || !t.pollRetry.over(now) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(t.failures, best.failures), cmp.Compare(t.name, best.name)) < 0 {
			best = t
		}
	}
	if !probeable { // their partitions were revoked, so no probe could end the outage
		o.end(now)
	}
	if best != nil {
		o.probe.failed(now)
	}
	return best
}
