package lane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// This file decides when the lane asks the sink for its coverage, and asks. Independent tables are asked by poll.go.

// coverageScan is the last search for partitions whose coverage must be read.
type coverageScan struct {
	at          time.Time
	connections int64     // the sink's count at that time
	again       time.Time // when to search next; zero if only an event gives a reason
}

const (
	// minScanInterval applies unless a partition was assigned or the sink has reconnected. Without it, the cost of
	// each event would grow with the number of partitions.
	minScanInterval = time.Second
	// maxScanInterval applies to sinks that can lose rows.
	maxScanInterval = 15 * time.Second
)

// scanDue reports whether to search the partitions now, and if so notes the search.
func (l *Lane) scanDue(now time.Time) bool {
	connections := l.connections()
	l.mu.Lock()
	assigned := l.mu.assigned
	l.mu.assigned = false
	l.mu.Unlock()
	if next := l.lastScan.at.Add(minScanInterval); !assigned && connections == l.lastScan.connections && now.Before(next) {
		l.lastScan.again = next
		return false
	}
	l.lastScan = coverageScan{at: now, connections: connections}
	return true
}

// need is a reason to read the coverage of a partition. A higher one is more urgent.
type need int

const (
	needNothing      need = iota
	needRoutineCheck      // the last answer is old, so the sink may have lost rows
	needAnswer            // the coverage has probably changed
	needFirstAnswer       // the coverage is unknown
)

const (
	// askAgain is how long the coverage of a table is trusted while the sink makes no new connection. Together with
	// maxScanInterval, that checks each partition once a minute.
	askAgain = 45 * time.Second
	// askAgainIfNotDurable applies where any crash of the destination can lose rows. An idle sink opens no
	// new connection, so nothing else would reveal that.
	askAgainIfNotDurable = 30 * time.Second
	// askAboutRecovery is the interval for a partition whose backlog other nodes are writing.
	askAboutRecovery = time.Minute
)

// needOf returns why the coverage of a partition must be read. connections is the sink's current count. The mutex is
// held.
func (l *Lane) needOf(p record.Partition, c *coverage, connections int64, now time.Time) need {
	g := l.mu.progress[p]
	trustedFor := askAgain
	if l.opt.NotDurable {
		trustedFor = askAgainIfNotDurable
	}
	switch age := now.Sub(c.asked); {
	case !c.live:
		return needNothing
	case !c.known:
		return needFirstAnswer
	case g != nil && g.raw.Empty() && c.set.Len() == 0 && c.connections == connections: // nothing can be missing
		return needNothing
	case g != nil && age >= askAboutRecovery && !c.set.Covers(record.Span{From: g.raw.From, To: g.from}):
		return needAnswer
	case c.onlyGrows:
		return needNothing
	case c.connections != connections, c.asked.IsZero(), c.asked.Before(l.mu.lossSeen):
		return needAnswer
	case age > trustedFor:
		return needRoutineCheck
	}
	return needNothing
}

// maxRechecks bounds the partitions with a known coverage that are asked about in one go, so that a new partition
// need not wait long.
const maxRechecks = 100

// toAsk returns the partitions to ask about: those whose coverage is unknown, or else some that need another check.
func (l *Lane) toAsk() []record.Partition {
	connections, now := l.connections(), time.Now()
	var unknown, rechecks []record.Partition
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, c := range l.mu.coverage {
		switch need := l.needOf(p, c, connections, now); {
		case need == needFirstAnswer:
			unknown = append(unknown, p)
		case need != needNothing && len(rechecks) < maxRechecks:
			rechecks = append(rechecks, p)
		}
	}
	if len(unknown) == 0 {
		return byTopic(rechecks)
	}
	return byTopic(unknown)
}

// byTopic sorts partitions, so that a sink can answer consecutive questions with one reading of a table.
func byTopic(partitions []record.Partition) []record.Partition {
	slices.SortFunc(partitions, func(a, b record.Partition) int { return cmp.Compare(a.Topic, b.Topic) })
	return partitions
}

// learnCoverage asks the sink in the background about the partitions that need it.
func (l *Lane) learnCoverage(ctx context.Context, now time.Time) {
	needsSink := l.opt.Ranges == nil // raw has the coverage of files
	if l.askingCoverage || needsSink && (!l.opened || now.Before(l.retryAt)) || !l.askRetry.over(now) || !l.scanDue(now) {
		return
	}
	if needsSink && !l.opt.WriteOnly {
		l.lastScan.again = now.Add(maxScanInterval)
	}
	partitions := l.toAsk()
	if len(partitions) == 0 {
		return
	}
	l.askingCoverage = true
	o := &coverageOutcome{errFault}
	l.background(ctx, o, func() {
		o.err = l.askCoverage(ctx, partitions)
		if o.err != nil {
			l.recall(ctx, l.Partitions())
		}
	})
}

type coverageOutcome struct{ err error }

func (r coverageOutcome) apply(l *Lane, now time.Time) {
	l.askingCoverage = false
	l.lastScan = coverageScan{}
	switch {
	case r.err == nil:
		l.askRetry = newRetryDelay()
		l.mu.Lock()
		fromRecovery := l.mu.health.fromRecovery // an answer does not show that recovery can write
		l.mu.Unlock()
		if l.opened && !fromRecovery && l.closed+len(l.committing) == 0 {
			l.noteReachable()
		}
	case sinks.KindOf(r.err) == sinks.Blocked && !errors.Is(r.err, avrofile.ErrDamaged):
		l.askRetry.failed(now)
		l.failSink(r.err, now)
	default: // it may concern only one partition, so commits continue
		l.askRetry.failed(now)
		l.reportFault(r.err, l.askRetry.until.Sub(now))
	}
}

// askCoverage asks about partitions. Those of a file sink are shared among several workers, since each has files of
// its own. An outage costs one request for each worker.
func (l *Lane) askCoverage(ctx context.Context, partitions []record.Partition) error {
	if l.opt.Ranges == nil {
		return l.askEach(ctx, partitions)
	}
	shares := slices.Collect(slices.Chunk(partitions, (len(partitions)+guard.Requests-1)/guard.Requests))
	faults := make([]error, len(shares))
	var asking sync.WaitGroup
	for i, share := range shares {
		guard.Go(ctx, &asking, func() { faults[i] = l.askEach(ctx, share) })
	}
	asking.Wait()
	return errors.Join(faults...)
}

// askEach asks about one partition after the other, and returns the last fault. It stops at a fault that the other
// partitions would probably have too.
func (l *Lane) askEach(ctx context.Context, partitions []record.Partition) (fault error) {
	for _, p := range partitions {
		err := l.Ask(ctx, p)
		if err == nil {
			continue
		}
		fault = err
		if sinks.KindOf(err) != sinks.Blocked {
			break
		}
	}
	return fault
}

// readCoverage returns the coverage of one partition, from a table or from raw's record of a sink's files.
// admitted means that the last answer was empty and accepted, so that an empty one needs no new check.
func (l *Lane) readCoverage(ctx context.Context, p record.Partition, admitted bool) (record.SpanSet, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if _, fills := l.Filled(p); fills {
		if err := l.reconcile(ctx, p, record.Span{}); err != nil {
			return record.SpanSet{}, err
		}
	}
	if l.opt.WriteOnly {
		return l.opt.Noted(ctx, p)
	}
	if l.opt.Ranges == nil {
		set, err := l.opt.Sink.Coverage(ctx, p)
		if err == nil && set.Len() == 0 && !admitted {
			err = l.admit(ctx, p)
		}
		return set, err
	}
	state, err := l.opt.Ranges.State(ctx, p)
	if err == nil && state.Reserved == (record.Span{}) {
		if err = l.checkUnused(ctx, p); err == nil {
			err = l.admit(ctx, p)
		}
	}
	return state.Covered, ofRanges(err)
}

// Recorded asks a table for its coverage of a partition that the lane does not fill, and remembers nothing.
func (l *Lane) Recorded(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if !l.Reached() {
		return record.SpanSet{}, fmt.Errorf("sink %s is not open yet", l.Name())
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	set, err := l.opt.Sink.Coverage(ctx, p)
	if err != nil {
		return set, fmt.Errorf("sink %s: %w", l.Name(), err)
	}
	return set, nil
}

func (l *Lane) reconcile(ctx context.Context, p record.Partition, s record.Span) error {
	if l.opt.Reconcile == nil {
		return nil
	}
	return ofRanges(l.opt.Reconcile(ctx, p, s))
}

func (l *Lane) admit(ctx context.Context, p record.Partition) error {
	if l.opt.Admit == nil {
		return nil
	}
	return l.opt.Admit(ctx, p)
}

// checkUnused refuses to start in a location that has files. They were written by a sink with another name, or
// from another raw store, and their rows would be duplicated.
func (l *Lane) checkUnused(ctx context.Context, p record.Partition) error {
	first, err := l.spot().First(ctx, p)
	if err != nil || first.Empty() {
		return err
	}
	return &sinks.Error{Kind: sinks.Blocked, Reason: fmt.Sprintf("%s contains files of %v for offsets %v that this sink did not write, "+
		"so rows would be duplicated: use another location, or restore the sink's previous name and raw location", l.opt.Sink.Traits().Target, p, first)}
}

// spot is the sink of a lane that writes files.
func (l *Lane) spot() sinks.Spot { return ability.Of(l.opt.Sink).Spot }

// Ask reads the sink's coverage of an assigned or adopted partition again, and waits for the answer. Other nodes may
// have written rows that the lane does not know of.
func (l *Lane) Ask(ctx context.Context, p record.Partition) error {
	connections := l.connections()
	l.mu.Lock()
	c := l.coverageOf(p)
	q, admitted := c.ask(connections, time.Now()), c.known && c.set.Len() == 0
	var first int64 // of raw, from before the answer
	if g := l.mu.progress[p]; g != nil {
		first = g.raw.From
	}
	l.mu.Unlock()
	set, err := l.readCoverage(ctx, p, admitted)
	var earlier record.SpanSet
	if err == nil {
		earlier, err = l.earlierCoverage(ctx, p, q)
	}
	// Losses are stored before the next commit, with which an ordered sink covers a hole.
	if err == nil {
		err = l.reportDropped(ctx, p, earlier, set)
	}
	if err == nil && l.opt.Missed != nil {
		err = ofRanges(l.opt.Missed(ctx, p, set, first))
	}
	l.mu.Lock()
	if err == nil {
		if q.isFirst && earlier.Difference(set).Len() > 0 { // it has lost rows while no lane was watching
			l.suspect(c.table)
		}
		l.takeAnswer(c, q, &set)
		l.review(p)
	} else {
		c.answer(q, nil)
	}
	l.mu.Unlock()
	if err == nil {
		l.publishCoverage(p)
	}
	return l.ofTable(err)
}
