package lane

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/sinks"
)

// commitOutcome is the result of committing a load, or of reserving the offsets of a file.
type commitOutcome struct {
	load     *load
	reserves bool
	slots    *slots // in which the commit runs; nil for a reservation
	bytes    int64  // that it has taken there
	freed    bool

	receipt  sinks.Receipt
	err      error
	took     time.Duration
	timedOut bool
}

// run calls f with a time limit, and records the result.
func (o *commitOutcome) run(ctx context.Context, limit time.Duration, f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	begin := time.Now()
	o.err = f(ctx)
	o.took = time.Since(begin)
	o.timedOut = o.err != nil && ctx.Err() != nil
}

// freeSlot frees the commit's slot, unless it has none or has done so.
func (o *commitOutcome) freeSlot() {
	if o.slots != nil && !o.freed {
		o.slots.free(o.bytes)
		o.freed = true
	}
}

func (o *commitOutcome) apply(l *Lane, now time.Time) {
	ld, u := o.load, o.load.unit
	delete(l.committing, u)
	l.noteCommit(u.table, time.Time{})
	o.freeSlot()
	if o.reserves && o.err == nil {
		ld.file, ld.first = onlySpan(ld), true
		l.requeue(ld)
		return
	}
	l.countTimeouts(o, now)
	refusal, isRefused := errors.AsType[*refusedTopic](o.err)
	switch {
	case isRefused:
		l.block(ld, refusal, now)
	case o.err == nil:
		l.lastCommit = now
		l.pace(u, o.receipt.Rows, o.took)
		l.covered(o.receipt, o.took)
		l.park(o.receipt, now, o.took)
		l.discard(ld)
		l.noteAnswered(u)
	case errors.Is(o.err, sinks.ErrUnfinished):
		l.lastCommit = now
		l.requeue(ld)
		for p := range o.receipt.Holds {
			l.publishCoverage(p)
		}
		l.noteAnswered(u)
	case sinks.KindOf(o.err) == sinks.Fenced:
		u.failingSince = time.Time{}
		l.discardFenced(ld, o.err, now)
	default:
		l.retryLater(o, now)
	}
	l.resumeStalled(u.table)
}

// countTimeouts counts the consecutive commits of a unit that reach their time limit. If the sink has committed nothing
// else meanwhile, its outage began with the commit.
func (l *Lane) countTimeouts(o *commitOutcome, now time.Time) {
	u := o.load.unit
	if !o.timedOut {
		u.timeouts = 0
		return
	}
	u.timeouts++
	if began := now.Add(-o.took); u.table == nil && l.downSince.IsZero() && !l.lastCommit.After(began) {
		l.downSince = began
	}
}

// retryLater keeps the load of a failed commit for another attempt.
func (l *Lane) retryLater(o *commitOutcome, now time.Time) {
	u := o.load.unit
	u.failures++
	u.retry.failed(now)
	if !u.hasFailed() {
		u.failingSince = now
	}
	if o.slots == &l.retries {
		l.retries.notBefore = now.Add(retrySpacing)
	}
	l.requeue(o.load)
	l.failUnit(u, o.err, now)
	l.noteTableFailed(u.table, o.err, u.commitBegan, now)
}

// discardFenced discards a load that the sink has refused because another node writes its partitions, or because
// its rows are outdated.
func (l *Lane) discardFenced(ld *load, cause error, now time.Time) {
	l.opt.Log.Info("uncommitted rows discarded; they will be reread from "+l.origin(), "sink", l.opt.Name, "reason", cause)
	if l.InOrder() {
		l.reorder(ld, now)
		return
	}
	l.mu.Lock()
	for p := range ld.sink.Spans() {
		l.rewind(p, true, now) // with a delay, because the new owner may need a moment to write the rows
	}
	l.mu.Unlock()
	l.discard(ld)
}

// covered counts what a commit has made durable, and reports it to Options.Covered.
func (l *Lane) covered(r sinks.Receipt, took time.Duration) {
	l.mu.Lock()
	for p, set := range r.Spans {
		if g := l.mu.progress[p]; g != nil {
			g.retry.Reset()
			g.refused = false
			if l.opt.Ordered { // see extendToZero
				set = set.Within(g.raw)
			}
		}
		if !l.isRoute(p) {
			l.mu.meter.Done += set.Len()
		}
	}
	l.mu.meter.Sample(time.Now())
	l.mu.Unlock()
	l.opt.Metrics.committed(l.opt.Stream, l.opt.Name, r, took)
	for p := range r.Spans {
		l.publishCoverage(p)
	}
}
