package lane

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

const (
	// loanPoll is the interval at which the reader looks at a partition that a recovery node has borrowed.
	loanPoll = 10 * time.Second
	// loanGap is how long a loan lasts after its lease was last seen. The lease is free between two windows.
	loanGap = loanPoll * 3 / 2
	// loanPatience is how long a borrower may write nothing.
	loanPatience = 3 * time.Minute
)

// loan is what the owner of a partition knows of a recovery node that writes its backlog to an ordered sink.
type loan struct {
	seen  time.Time // when the lease was last held; zero if the partition is not lent
	next  int64     // the first offset that the sink lacked at the last look
	moved time.Time // when that offset last changed
	// recalled means that the borrower has made no progress. The lane then ignores leases until it has caught up.
	recalled bool
}

func (n *loan) active() bool { return !n.seen.IsZero() }

// observe notes whether the lease is held, and the first offset that the sink lacks.
func (n *loan) observe(held bool, next int64, now time.Time) {
	if !n.active() || next != n.next {
		n.next = next
		n.moved = now
	}
	n.recalled = n.recalled || now.Sub(n.moved) >= loanPatience
	switch {
	case n.recalled, !held && now.Sub(n.seen) >= loanGap:
		n.seen = time.Time{}
	case held:
		n.seen = now
	}
}

// skipIfLent ends the turn of an overdue partition with errRewound, if a recovery node is writing its backlog. It then
// reads the coverage, so that the reader later continues where that node has stopped.
func (l *Lane) skipIfLent(ctx context.Context, p record.Partition, g *progress, next int64) error {
	if l.opt.Lent == nil {
		return nil
	}
	held := l.opt.Lent(ctx, p)
	now := time.Now()
	l.mu.Lock()
	if g.loan == nil {
		g.loan = new(loan)
	}
	before := *g.loan
	g.loan.observe(held, next, now)
	after := *g.loan
	if after.active() {
		g.retry.until = now.Add(loanPoll)
	}
	l.mu.Unlock()
	switch {
	case !before.active() && !after.active():
		return nil
	case !before.active():
		l.opt.Log.Info("a recovery node is writing the backlog of this partition", "sink", l.opt.Name, "partition", p.String())
	case after.recalled:
		l.opt.Log.Warn("a recovery node has written nothing of this partition's backlog, so this node continues it", "sink", l.opt.Name, "partition", p.String())
	}
	_ = l.Ask(ctx, p) // with an outdated coverage, the sink only drops the rows that it has
	return errRewound
}
