package lane

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// coverage is what a lane knows about the offsets of one partition in its sink. A database that has failed over may
// have lost rows that it had acknowledged, so each answer of a table replaces what was known before.
type coverage struct {
	table *table // nil unless the sink has a table for each topic
	// onlyGrows means that answers are added to set. If a file is missing, an audit reports it and an operator decides.
	onlyGrows bool
	live      bool // the partition is assigned or adopted

	set   record.SpanSet
	lost  record.SpanSet // was in set before an answer; some may have been written again since
	known bool           // the sink has answered; before that, set has only what the lane has written

	asked       time.Time   // when the last answered question began
	connections int64       // the sink's count at that time; a later connection may lead to another server
	count       int64       // answers so far
	open        []*question // that have not been answered yet
}

// question is one request for the coverage of a partition. A commit is one too, if its receipt has
// the coverage.
type question struct {
	isFirst bool           // the sink had not answered when it began
	before  record.SpanSet // the lane's set at that time

	since record.SpanSet // what was written while it was in progress, and may be missing in the answer
	// overtaken means that a concurrent question was answered first. Nothing tells which of the answers is newer.
	overtaken   bool
	begun       time.Time
	connections int64
}

// ask notes a question before it is asked.
func (c *coverage) ask(connections int64, now time.Time) *question {
	q := &question{isFirst: !c.known, before: c.set.Clone(), connections: connections, begun: now}
	c.open = append(c.open, q)
	return q
}

// wrote adds offsets that were committed.
func (c *coverage) wrote(set record.SpanSet) {
	c.set.Union(set)
	for _, q := range c.open {
		q.since.Union(set)
	}
}

// answer applies the answer to q, which is nil if the request has failed. It does not retain set. It reports
// whether the answer lacks rows that were covered.
func (c *coverage) answer(q *question, set *record.SpanSet) (shrank bool) {
	c.open = slices.DeleteFunc(c.open, func(o *question) bool { return o == q })
	if set == nil {
		return false
	}
	if c.onlyGrows {
		c.set.Union(*set)
	}
	if q.overtaken {
		if !c.onlyGrows && c.set.Difference(*set).Difference(q.since).Len() > 0 {
			c.asked = time.Time{} // this answer may be the newer one, so the table is asked again
		}
		return false
	}
	if !c.onlyGrows {
		before := c.set
		c.set = set.Clone()
		c.set.Union(q.since)
		gone := before.Difference(c.set)
		shrank = gone.Len() > 0
		c.lost = c.lost.Difference(c.set)
		c.lost.Union(gone)
		c.overtake()
	}
	c.known, c.connections, c.asked = true, q.connections, q.begun
	c.count++
	return shrank
}

// overtake marks requests that are under way as outdated.
func (c *coverage) overtake() {
	for _, q := range c.open {
		q.overtaken = true
	}
}

// coverageOf returns what the lane knows of p, and starts to track it if necessary. The mutex is held.
func (l *Lane) coverageOf(p record.Partition) *coverage {
	c := l.mu.coverage[p]
	if c == nil {
		c = &coverage{table: l.tableOf(p.Topic), onlyGrows: l.opt.Ranges != nil || l.opt.WriteOnly}
		l.mu.coverage[p] = c
		if c.table != nil {
			c.table.partitions = append(c.table.partitions, p)
		}
	}
	return c
}

// connections returns how many connections the sink has made, or 0 if it does not count them.
func (l *Lane) connections() int64 {
	if s := ability.Of(l.opt.Sink).Linked; s != nil {
		return s.Connections()
	}
	return 0
}

// takeAnswer applies an answer. If it shows that the table has lost rows, the other partitions are
// asked about at once, unless an earlier answer about the same loss has caused that. The mutex is
// held.
func (l *Lane) takeAnswer(c *coverage, q *question, set *record.SpanSet) {
	asked := c.asked
	shrank := c.answer(q, set)
	if !shrank {
		return
	}
	l.suspect(c.table)
	isNew := !asked.Before(l.mu.lossSeen)
	if isNew {
		l.mu.lossSeen = q.begun
		wake(l.wake)
	}
	t := c.table
	switch {
	case t == nil && isNew:
		l.opt.Log.Warn("the sink has lost committed rows, as after a restore; writing them again from "+l.origin(), "sink", l.opt.Name)
	case t != nil && !asked.Before(t.lossSeen): // otherwise another of its partitions has shown the same loss
		t.lossSeen = q.begun
		l.opt.Log.Warn("a table has lost committed rows, as after a drop or a restore; writing them again from "+l.origin(), "sink", l.opt.Name, "table", t.name)
	}
}

// Lost returns the offsets that a table has covered and no longer does, whether or not this lane
// fills p. Raw may have deleted some of them.
func (l *Lane) Lost(p record.Partition) record.SpanSet {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.coverage[p]; c != nil {
		return c.lost.Difference(c.set)
	}
	return record.SpanSet{}
}

// publishCoverage passes the coverage of a partition to Options.Covered, if it is known.
func (l *Lane) publishCoverage(p record.Partition) {
	if set, known := l.Coverage(p); known {
		l.opt.Covered(p, set)
	}
	if l.opt.Moved != nil {
		l.opt.Moved()
	}
}

// Holds reports whether the sink covers all of s. It asks the sink unless the lane already knows that it does.
// For a file sink, s is a reserved file or cell.
func (l *Lane) Holds(ctx context.Context, p record.Partition, s record.Span) (bool, error) {
	if set, _ := l.Coverage(p); set.Covers(s) {
		return true, nil
	}
	if l.opt.Ranges == nil {
		err := l.Ask(ctx, p)
		set, _ := l.Coverage(p)
		return set.Covers(s), err
	}
	if err := l.reconcile(ctx, p, record.Span{}); err != nil {
		return false, err
	}
	state, err := l.opt.Ranges.State(ctx, p)
	if err != nil {
		return false, ofRanges(err)
	}
	if !state.Covered.Covers(s) {
		there, err := l.spot().Holds(ctx, p, s)
		if err == nil && there { // its writer exited before it could record the file
			err = l.opt.Ranges.Written(ctx, p, s)
			state.Covered.Add(s)
		}
		if err != nil {
			return false, err
		}
	}
	l.noteCovered(p, state.Covered)
	return state.Covered.Covers(s), nil
}

// noteCovered adds to what the lane knows to be in the sink.
func (l *Lane) noteCovered(p record.Partition, set record.SpanSet) {
	l.mu.Lock()
	if c := l.mu.coverage[p]; c != nil {
		c.wrote(set)
		l.review(p)
	}
	l.mu.Unlock()
	l.publishCoverage(p)
}

// askAll notes that a load is about to be committed, which asks about all of its partitions.
func (l *Lane) askAll(ld sinks.Writer) map[record.Partition]*question {
	connections, now, asked := l.connections(), time.Now(), map[record.Partition]*question{}
	spans := ld.Spans()
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range spans {
		asked[p] = l.coverageOf(p).ask(connections, now)
	}
	return asked
}

// answered applies the receipt of a commit; a failed commit has the zero receipt. Written rows are
// added first: they are in the sink whatever requests say that were under way.
func (l *Lane) answered(asked map[record.Partition]*question, r sinks.Receipt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, set := range r.Spans {
		c := l.coverageOf(p)
		c.wrote(set)
		if c.table != nil {
			c.table.lastCommit = time.Now()
		}
	}
	for p, q := range asked {
		var all *record.SpanSet
		if set, told := r.Holds[p]; told && (l.coverageOf(p).known || l.opt.Reconcile == nil) { // the first answer must follow Reconcile
			all = &set
		}
		l.takeAnswer(l.coverageOf(p), q, all)
		l.review(p)
	}
}

// Answers counts the answers of the sink about a partition, receipts included. Notes of coverage
// that are older than the last answer do not count.
func (l *Lane) Answers(p record.Partition) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.coverage[p]; c != nil {
		return c.count
	}
	return 0
}
