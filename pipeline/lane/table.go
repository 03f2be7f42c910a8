package lane

import (
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// table is the state of one table of a sink that has a table for each topic. Several topics can share a table.
//
// A fault of an independent table never stops a table that has none, however many tables are failing. The lane keeps
// a failed load for a while and retries it. If the table falls too far behind, or the lane needs the memory, the table
// is suspended: its records stay in raw, and take no room in the queue.
//
// The mutex guards the fields, except for those of the goroutine of Run.
type table struct {
	name        string
	partitions  []record.Partition // all that the lane has ever tracked, including revoked ones
	commitBegan time.Time          // of the commit in progress, if the tables are independent; otherwise zero
	lastCommit  time.Time          // by this lane, including Backfill
	lossSeen    time.Time          // when the request began that last revealed lost rows in it

	// The remaining fields stay zero unless the sink's tables are independent.

	readFault  health // why the coverage cannot be read; zero if it can
	writeFault health // why rows cannot be decoded or committed; zero if they can

	// stalled suspends the table until most of its closed loads are committed.
	stalled bool
	// needsProbe suspends the table until its coverage has been read. That is a cheap test of whether it answers again.
	needsProbe bool

	// Only for the goroutine of Run:
	closed         int        // loads that wait for their commit
	congestedSince time.Time  // since when more than maxClosed of them wait; zero otherwise
	preparing      bool       // a decoder is being prepared for it, or it waits for that
	undecoded      bool       // writeFault is that of the decoder
	polling        bool       // the coverage is being read
	pollRetry      retryDelay // after a fault, before the coverage is read again
	pollErrors     int        // consecutive polls that have failed
	failures       int        // consecutive polls and commits that have failed temporarily
}

// tableOf returns the table of a topic, or nil unless the sink has a table for each topic. The mutex is held.
func (l *Lane) tableOf(topic string) *table {
	if t := l.mu.tableOfTopic[topic]; t != nil {
		return t
	}
	if !l.perTable && !l.perTopic {
		return nil
	}
	name := ability.TableName(l.opt.Sink, topic)
	t := l.mu.tables[name]
	if t == nil {
		t = &table{name: name, pollRetry: newRetryDelay()}
		l.mu.tables[name] = t
	}
	l.mu.tableOfTopic[topic] = t
	return t
}

// independentTable returns the table of a topic, or nil unless the sink's tables are independent. The mutex is held.
func (l *Lane) independentTable(topic string) *table {
	if !l.perTable {
		return nil
	}
	return l.tableOf(topic)
}

// tracks reports whether a partition of the table is assigned or adopted. The mutex is held.
func (l *Lane) tracks(t *table) bool {
	return slices.ContainsFunc(t.partitions, func(p record.Partition) bool { return l.mu.coverage[p].live })
}

// suspended reports whether the records of the table must stay in raw. t may be nil.
func (t *table) suspended() bool { return t != nil && (t.stalled || t.needsProbe) }

// congested reports whether so many loads of the table wait that no more are filled. t may be nil.
func (t *table) congested() bool { return t != nil && t.closed > maxClosed }

// takesNoRows reports whether the queued batches of the table must wait. t may be nil.
func (t *table) takesNoRows() bool { return t.congested() || t != nil && t.preparing }

// noteCommit records when the commit in progress has begun, or with the zero time that it has ended. t may be nil.
func (l *Lane) noteCommit(t *table, began time.Time) {
	if t != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		t.commitBegan = began
	}
}

// countClosed adds to the number of loads that wait for their commit.
func (t *table) countClosed(added int) {
	t.closed += added
	if !t.congested() {
		t.congestedSince = time.Time{}
	} else if t.congestedSince.IsZero() {
		t.congestedSince = time.Now()
	}
}

// fault returns the more serious fault of the table, which is zero if it has none.
func (t *table) fault() health {
	if t.writeFault.worseThan(t.readFault) {
		return t.writeFault
	}
	return t.readFault
}

// stallTime is how long other tables wait for a commit that may free memory or room in the queue.
const stallTime = 2 * time.Second

// suspendStalled suspends the tables whose batches have been stuck in the queue for stallTime.
func (l *Lane) suspendStalled(now time.Time) {
	for _, u := range l.ready {
		t := u.table
		if !t.congested() || t.stalled || now.Sub(t.congestedSince) < stallTime {
			continue
		}
		l.mu.Lock()
		t.stalled = true
		l.dropTable(t, now)
		l.mu.Unlock()
	}
}

// resumeStalled ends the suspension of a stalled table, once it has at most one load waiting. t may be nil.
func (l *Lane) resumeStalled(t *table) {
	if t == nil || !t.stalled || t.closed > 1 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	t.stalled = false
	l.reads.notify()
}

// suspendUntilProbed suspends a failing table until a poll has succeeded. That poll follows after a delay.
func (l *Lane) suspendUntilProbed(t *table, now time.Time) {
	t.pollRetry.failed(now)
	l.mu.Lock()
	defer l.mu.Unlock()
	t.needsProbe = true
	l.dropTable(t, now)
}

// dropTable removes the batches of a table from the queue, and stops the reading of its backlog. The mutex is held.
func (l *Lane) dropTable(t *table, now time.Time) {
	l.dropEntries(func(e *entry) bool { return e.table == t })
	for _, p := range t.partitions {
		l.rewind(p, false, now)
	}
	l.reads.notify()
}

// setTableFault sets one of the two faults of a table, or ends it if err is nil. delay is the time until the next
// attempt. The log has a line for the first table that fails, and then at most one a minute.
func (l *Lane) setTableFault(t *table, fault *health, err error, delay time.Duration) {
	if err == nil && !fault.failing() || l.stopped {
		return
	}
	if mayShowDamage(err) {
		l.suspect(t)
	}
	now := time.Now()
	l.mu.Lock()
	before := t.fault()
	if err == nil {
		*fault = health{}
	} else {
		*fault = fault.with(err, delay, now)
	}
	after := t.fault()
	if fault == &t.readFault && before.state == blocked && after.state != blocked { // as when a privilege is granted
		for _, p := range t.partitions {
			l.doubtRefusal(p)
		}
	}
	if !before.failing() && after.failing() {
		l.failingTables++
	} else if before.failing() && !after.failing() {
		l.failingTables--
	}
	isFirst := !before.failing() && l.failingTables == 1
	logs := err != nil && l.isWorthLogging(after.reason, isFirst, now)
	l.mu.Unlock()

	if logs {
		l.opt.Log.Warn("sink unavailable; retrying", "sink", l.opt.Name, "failed_table", t.name, "failing_tables", l.failingTables, "state", after.state, "reason", after.reason)
	}
	if err != nil {
		l.opt.Metrics.failed(l.opt.Stream, l.opt.Name)
	} else if l.failingTables == 0 {
		l.opt.Log.Info("sink recovered; writes resumed", "sink", l.opt.Name, "event", true)
	}
}

// endWriteFault notes that a table takes rows again.
func (l *Lane) endWriteFault(t *table) {
	t.undecoded = false
	if t.writeFault.failing() && !t.readFault.failing() {
		t.pollRetry = newRetryDelay()
	}
	l.setTableFault(t, &t.writeFault, nil, 0)
}

// endObsoleteFaults ends the faults that no request will end, because the table's partitions were revoked, or
// its backlog was written by another node or left to recovery. Such a table may still be failing.
func (l *Lane) endObsoleteFaults() {
	if l.failingTables == 0 || l.stopped {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.mu.tables {
		if !t.fault().failing() {
			continue
		}
		if !l.tracks(t) {
			t.needsProbe = false
			t.readFault = health{}
		}
		if !slices.ContainsFunc(t.partitions, l.hasWork) {
			t.undecoded = false
			t.writeFault = health{}
		}
		if !t.fault().failing() {
			t.pollRetry = newRetryDelay()
			l.failingTables--
		}
	}
	if l.failingTables == 0 {
		l.opt.Log.Info("this node has no more rows for the tables that were failing", "sink", l.opt.Name, "event", true)
	}
}

// hasWork reports whether the lane has rows of a partition to write. The mutex is held.
func (l *Lane) hasWork(p record.Partition) bool {
	g := l.mu.progress[p]
	return l.mu.pending[p] != nil || g != nil && g.behind
}

// forgetTableFaults resets the state of all tables, after their loads were discarded for a pause. The mutex is held.
func (l *Lane) forgetTableFaults() {
	if l.failingTables == 0 {
		return
	}
	for _, t := range l.mu.tables {
		t.readFault, t.writeFault = health{}, health{}
		t.needsProbe, t.undecoded = false, false
		t.pollRetry, t.pollErrors = newRetryDelay(), 0
		t.failures = 0
	}
	l.mu.outage = newOutage()
	l.failingTables = 0
}

// tableError is an error of an independent table, which says nothing about the other tables.
type tableError struct{ error }

func (e tableError) Unwrap() error { return e.error }

// ofTable marks an error of a request for one partition as a tableError, if the sink's tables are independent.
func (l *Lane) ofTable(err error) error {
	if err == nil || !l.perTable {
		return err
	}
	return tableError{err}
}

// checkReadable returns an error if the polls of a partition's table are failing, or an outage holds them back. A write
// would fail too, or hang.
func (l *Lane) checkReadable(p record.Partition) error {
	if err := l.Outage(p.Topic); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.independentTable(p.Topic); t != nil && t.readFault.state == waiting {
		return tableError{&sinks.Error{Kind: sinks.Retry, Reason: t.readFault.reason}}
	}
	return nil
}
