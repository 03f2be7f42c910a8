package lane

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// A poll reads the coverage of one table. The lane polls a table when it gets one of its partitions, to probe it
// after a fault, and from time to time while it is idle, to notice a rollback. The receipt of a commit has the
// coverage too, so a busy table needs no polls.

// idlePollsPerMinute is the budget for the polls of all idle tables of a sink. With more tables than that, they take
// turns, and a rollback of an idle table is noticed later.
const idlePollsPerMinute = 60

// polls is the state of the polls of a lane. Only the goroutine of Run uses it.
type polls struct {
	due     []poll // found by the last scan and not started yet, the most urgent first
	sound   slots
	retries slots       // for tables whose polls keep failing
	probes  slots       // during an outage; their delay limits them
	idle    []time.Time // when the polls of idle tables in the last minute began, the oldest first
}

// poll is a request for the coverage of a table. It asks about all tracked partitions, because one reading of the
// table's metadata answers for all of them.
type poll struct {
	table *table
	idle  bool      // it counts against the budget
	asked time.Time // the oldest time at which the coverage of one of the partitions was read
}

func (p *polls) running() int { return p.sound.used + p.retries.used + p.probes.used }

// slotsFor returns the slots for the next poll of a table, and their limits.
func (p *polls) slotsFor(t *table) (*slots, slotLimits) {
	if t.pollErrors > quickRetries {
		return &p.retries, slotLimits{count: retriesAtOnce}
	}
	return &p.sound, slotLimits{count: tablesAtOnce}
}

// idleBudget returns how many idle tables may be polled now.
func (p *polls) idleBudget(now time.Time) int {
	for len(p.idle) > 0 && now.Sub(p.idle[0]) >= time.Minute {
		p.idle = p.idle[1:]
	}
	return idlePollsPerMinute - len(p.idle)
}

// pollTables starts the polls that are due, as far as there are slots.
func (l *Lane) pollTables(ctx context.Context, now time.Time) {
	if !l.opened {
		return
	}
	if l.scanDue(now) {
		l.endObsoleteFaults()
		l.startProbe(ctx, now)
		l.polls.due = l.duePolls(now)
		l.lastScan.again = l.nextTableScan(now)
	}
	l.polls.due = slices.DeleteFunc(l.polls.due, func(p poll) (done bool) {
		if l.isHeld(p.table) { // since the scan
			return true
		}
		slots, limits := l.polls.slotsFor(p.table)
		if !slots.admits(0, limits, now) {
			return false
		}
		l.startPoll(ctx, p, slots, now)
		return true
	})
}

// nextTableScan returns when a poll may become due even if nothing happens.
func (l *Lane) nextTableScan(now time.Time) time.Time {
	wait := maxScanInterval
	if l.failingTables > 0 {
		wait = minScanInterval
	} else if l.polls.idleBudget(now) == 0 {
		wait = min(wait, l.polls.idle[0].Add(time.Minute).Sub(now))
	}
	return now.Add(wait)
}

// duePolls returns the polls that may start. Those of idle tables come last, and take turns within their budget.
func (l *Lane) duePolls(now time.Time) []poll {
	var urgent, idle []poll
	connections := l.connections()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.mu.tables {
		if t.polling || !t.pollRetry.over(now) || l.mu.outage.holds(t) {
			continue
		}
		switch p := l.pollOf(t, connections, now); {
		case p.table == nil:
		case p.idle:
			idle = append(idle, p)
		default:
			urgent = append(urgent, p)
		}
	}
	slices.SortFunc(urgent, func(a, b poll) int { return a.table.pollRetry.until.Compare(b.table.pollRetry.until) })
	slices.SortFunc(idle, func(a, b poll) int { return a.asked.Compare(b.asked) })
	budget := l.polls.idleBudget(now)
	return append(urgent, idle[:min(len(idle), budget)]...)
}

// pollOf returns the poll that a table needs, or the zero value. The mutex is held.
func (l *Lane) pollOf(t *table, connections int64, now time.Time) poll {
	need := needNothing
	if t.needsProbe || t.readFault.failing() {
		need = needAnswer
	}
	p := poll{table: t, asked: now}
	tracked := false
	for _, partition := range t.partitions {
		c := l.mu.coverage[partition]
		if !c.live {
			continue
		}
		tracked = true
		need = max(need, l.needOf(partition, c, connections, now))
		if c.asked.Before(p.asked) {
			p.asked = c.asked
		}
	}
	if need == needNothing || !tracked {
		return poll{}
	}
	p.idle = need == needRoutineCheck
	return p
}

func (l *Lane) startPoll(ctx context.Context, p poll, slots *slots, now time.Time) {
	slots.take(0)
	p.table.polling = true
	if p.idle {
		l.polls.idle = append(l.polls.idle, now)
	}
	l.mu.Lock()
	partitions := slices.DeleteFunc(slices.Clone(p.table.partitions), func(p record.Partition) bool { return !l.mu.coverage[p].live })
	l.mu.Unlock()
	o := &pollOutcome{table: p.table, slots: slots, began: now, err: errFault}
	l.background(ctx, o, func() {
		o.err = l.askEach(ctx, partitions)
		if o.err != nil {
			l.recall(ctx, partitions)
		}
	})
}

type pollOutcome struct {
	table *table
	slots *slots
	began time.Time
	err   error
}

func (r pollOutcome) apply(l *Lane, now time.Time) {
	t := r.table
	r.slots.free(0)
	t.polling = false
	if r.err != nil {
		t.pollErrors++
		if now.Sub(r.began) >= answerTime { // another poll that hangs must not take a slot of the sound tables
			t.pollErrors += quickRetries
		}
		if r.slots == &l.polls.retries {
			r.slots.notBefore = now.Add(retrySpacing)
		}
		t.pollRetry.failed(now)
		l.setTableFault(t, &t.readFault, r.err, t.pollRetry.until.Sub(now))
		l.noteTableFailed(t, r.err, r.began, now)
		if r.slots == &l.polls.probes && t.readFault.state == blocked { // a refusal is an answer too
			l.noteTableAnswered(t, now)
		}
		return
	}
	t.pollErrors = 0
	if !t.writeFault.failing() { // otherwise the delay between probes keeps growing
		t.pollRetry = newRetryDelay()
	}
	l.setTableFault(t, &t.readFault, nil, 0)
	l.noteTableAnswered(t, now)
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.needsProbe {
		t.needsProbe = false
		l.reads.notify()
	}
}
