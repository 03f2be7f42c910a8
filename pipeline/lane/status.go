package lane

import (
	"cmp"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// States of a lane or a table. Package pipeline shows them in the status and in metrics.
const (
	live    = "live"    // it takes batches from memory
	behind  = "behind"  // it opens its tables, or reads its backlog from raw
	waiting = "waiting" // the destination does not answer, or records wait for other rows
	blocked = "blocked" // an operator must act
	paused  = "paused"  // an operator has stopped all writes
)

// States lists the states by their number in metrics.
var States = []string{live, behind, waiting, blocked, paused}

// severity ranks the states of tables.
var severity = map[string]int{behind: 1, waiting: 2, blocked: 3}

// Status is the state of one sink.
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
		if !l.coverageOf(p).known {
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
	if !h.failing() || h.fromRecovery {
		h = l.worstTableFault(h)
	}
	st := Status{Name: l.opt.Name, State: h.state, Reason: h.reason, Since: h.since, Backoff: h.backoff, QueueBytes: l.mu.bytes, Behind: l.behind(time.Now())}
	if st.State == live && (st.Behind.Lags || l.opensTables()) {
		st.State = behind
	}
	if r := l.blockedTopic(); r != nil && (st.Reason == "" || l.perTable && !l.mu.health.failing() && r.fault().worseThan(h)) {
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
		st.Behind.Done = 0 // a lane that keeps up or writes nothing has no time at which it will have caught up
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

// worstTableFault returns the worst fault of any table, or otherwise if no table fails. The mutex is held.
func (l *Lane) worstTableFault(otherwise health) health {
	var worst health
	for _, t := range l.mu.tables {
		if h := t.fault(); h.failing() && h.worseThan(worst) {
			worst = h
		}
	}
	if !worst.failing() {
		return otherwise
	}
	return worst
}

// TableStatus is the state of one table of a sink, as far as it concerns the partitions that one lane fills.
type TableStatus struct {
	Name, State, Reason string        // State is one of States
	Diagnosis           string        // the cause and the next step, if Reason is an ordinary incident
	Since               time.Time     // when the table stopped taking rows; zero if it takes them
	Records             int64         // the backlog in offsets
	Known               bool          // false until the table's coverage is known; Records and Age are then 0
	Age                 time.Duration // of the oldest record of the backlog
	LastCommit          time.Time     // by this lane; zero if it has made none
}

// Tables returns the state of each table that the lane fills, the worst first. It is empty unless the sink has a table
// for each topic.
func (l *Lane) Tables() []TableStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	var all []TableStatus
	for _, t := range l.mu.tables {
		if slices.ContainsFunc(t.partitions, l.fills) {
			all = append(all, l.tableStatus(t, now))
		}
	}
	slices.SortFunc(all, func(a, b TableStatus) int {
		return cmp.Or(cmp.Compare(severity[b.State], severity[a.State]), cmp.Compare(b.Age, a.Age), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// slowCommit is how long a commit may take before the status of its table mentions it.
const slowCommit = 20 * time.Second

// tableStatus returns the state of a table. The mutex is held.
func (l *Lane) tableStatus(t *table, now time.Time) TableStatus {
	h := t.fault()
	if own := l.mu.health; own.failing() && !own.fromRecovery { // a fault of the sink stops all its tables
		h = own
	}
	b, opening := Behind{Known: true}, false
	for _, p := range t.partitions {
		if !l.fills(p) {
			continue
		}
		l.addBacklog(&b, p, now)
		opening = opening || !l.coverageOf(p).known
		if obstacle := l.obstacle(p); obstacle.failing() && obstacle.worseThan(h) {
			h = obstacle
		}
	}
	st := TableStatus{Name: t.name, State: h.state, Reason: h.reason, Diagnosis: h.diagnosis, Since: h.since, Known: b.Known, LastCommit: t.lastCommit}
	if b.Known {
		st.Records, st.Age = b.Records, b.Age
	}
	switch {
	case l.mu.pause.settled():
		st.State, st.Since, st.Reason, st.Diagnosis = paused, l.mu.pause.since, "", ""
	case h.failing():
	case !t.commitBegan.IsZero() && now.Sub(t.commitBegan) >= slowCommit:
		st.State, st.Since, st.Reason = behind, t.commitBegan, "its commit has not finished yet"
	case b.Lags || opening:
		st.State, st.Reason = behind, b.fault
	default:
		st.State = live
	}
	return st
}

// obstacle returns what holds back a partition although its table answers, or the zero value. The mutex is held.
func (l *Lane) obstacle(p record.Partition) health {
	if r := l.mu.refusals[topicOf(p)]; r.isBlockedHere() {
		return r.fault()
	}
	if hold := l.opt.Gate.HoldOf(p.Topic); hold.Blocked {
		return health{state: blocked, reason: hold.Reason, since: hold.Since}
	} else if hold.Reason != "" {
		return health{state: waiting, reason: hold.Reason, since: hold.Since}
	}
	if g := l.mu.progress[p]; l.mustNotSkip() && l.isBlockedByDamage(g) {
		return health{state: blocked, reason: g.fault + damageAdvice, since: g.damage.since}
	}
	return health{}
}
