package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sources"
)

// ingest is the state of an Intake between the source and the lanes. Only the goroutine of run
// touches its fields, except those that are marked as safe for concurrent use.
type ingest struct {
	opt    Options        // with the current Budget and Flush
	traits sources.Traits // of the source; never changes
	tasks  *taskGroup
	budget byteBudget
	points *positions
	parts  map[record.Partition]*partition
	held   map[record.Partition]Hold // also of topics and of the whole source, see sources.Held
	ends   map[record.Partition]int64
	stale  bool           // the source is not being read, so ends are out of date
	topics map[string]int // partitions of each topic, whoever reads them
	meter  lane.Meter     // of what is stored, and of what the source gets

	records int64        // stored by this process
	gaps    atomic.Int64 // likewise; safe for concurrent use

	schedule  commitSchedule           // partitions whose next commit can begin
	busy      map[record.Partition]int // the commits in progress of each chain, perhaps of an old assignment
	releasing map[*partition]bool      // revoked partitions that the source waits for
	releaseBy time.Time                // when the first of them has to be dropped, if it is not settled before
	waiting   waitingForBudget

	events     chan sources.Event
	handled    chan struct{} // capacity 1: run has handled the last event
	written    chan written
	slots      semaphore   // limits the partitions that commit at once
	overlap    overlapping // nil unless a partition may have several commits in progress
	committed  chan committed
	committing bool
	commitAt   time.Time
	commitWas  time.Time     // when the last commit to the source began
	gone       chan struct{} // closed when run has ended; outcomes are then dropped

	broken  error     // why the source has failed
	leaving time.Time // when the shutdown began; zero before

	last []record.Partition // assigned when the loop ended

	pace     adaptiveAge
	arrivals arrivals

	receivers []*lane.Lane    // lanes that are offered stored batches
	moved     <-chan struct{} // of the gate; nil without one

	stage         *dedupStage       // nil without deduplication
	dedupOutcomes chan dedupOutcome // outcomes of checks and of writes to the duplicate log
	counted       DedupCounts       // the counts that the metrics have
	logFailing    bool              // the last write to the duplicate log failed

	configured Options         // with the configured Budget and Flush
	resized    <-chan struct{} // signals that newBudget has changed
	newBudget  func() int64

	begins        semaphore // safe for concurrent use
	startFailures failures  // safe for concurrent use
	genesis       sync.Map  // record.Partition → int64, the start of its chain in raw; safe for concurrent use
	accepted      sync.Map  // record.Partition → int64, where an operator goes on with a diverged log; safe for concurrent use
}

func newIngest(opt Options, tasks *taskGroup) *ingest {
	c := &ingest{
		opt: opt, configured: opt, tasks: tasks, budget: byteBudget{Cap: opt.Budget},
		points: newPositions(),
		parts:  map[record.Partition]*partition{}, held: map[record.Partition]Hold{}, ends: map[record.Partition]int64{},
		busy: map[record.Partition]int{}, releasing: map[*partition]bool{}, waiting: newWaitingForBudget(),
		events: make(chan sources.Event), handled: make(chan struct{}, 1), written: make(chan written), committed: make(chan committed, 1),
		slots: make(semaphore, opt.Writers), gone: make(chan struct{}), begins: make(semaphore, max(begins, opt.Writers)),
	}
	if opt.Source != nil {
		c.traits = opt.Source.Traits()
	}
	if opt.Together {
		c.overlap, _ = opt.Raw.(overlapping)
	}
	c.traits.Prompt = c.traits.Prompt || opt.Prompt
	if c.receivers = opt.Lanes; opt.Gate != nil {
		c.receivers, c.moved = nil, opt.Gate.Moved()
	}
	if opt.Duplicates != nil {
		c.stage, c.dedupOutcomes = newDedupStage(opt.Duplicates.Drop, cmp.Or(opt.Duplicates.Patience, 250*time.Millisecond)), make(chan dedupOutcome)
		if earlier, found := opt.Metrics.dedupTotal(opt.Stream); found {
			c.stage.counts = earlier
			c.counted, _ = opt.Metrics.dedupTotal(opt.Stream)
		}
	}
	return c
}

// run waits for events, finished work and timers in one select. When soft ends, it stores the open
// segments and stops. When hard ends, it stops immediately.
func (c *ingest) run(soft, hard context.Context, ask <-chan func(*ingest)) error {
	work, stop := context.WithCancel(hard)
	defer stop()
	defer close(c.gone)
	ended := make(chan error, 1)
	c.tasks.begin("reading the source", func() { ended <- c.read(work) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	softDone := soft.Done()
	for {
		now := time.Now()
		c.step(work, now)
		if c.finished(now) {
			break
		}
		timer.Reset(c.wake(now).Sub(now))
		select {
		case ev := <-c.events:
			c.handle(ev, time.Now())
			c.handled <- struct{}{}
		case w := <-c.written:
			c.segmentDone(w, time.Now())
		case done := <-c.committed:
			c.noteCommitted(done, time.Now())
		case s := <-c.dedupOutcomes:
			c.dedupDone(s)
		case <-c.moved:
			c.gateMoved(time.Now())
		case f := <-ask:
			f(c)
		case <-c.resized:
			c.resize(c.newBudget())
		case err := <-ended:
			ended = nil
			c.readingEnded(err)
		case <-softDone:
			softDone = nil
			c.leave(time.Now())
		case <-timer.C:
		}
	}
	stop()
	return errors.Join(c.broken, c.shutdown(ended))
}

// rest replaces run if there is no source: it answers status requests until ctx ends.
func (c *ingest) rest(ctx context.Context, ask <-chan func(*ingest)) error {
	for {
		select {
		case f := <-ask:
			f(c)
		case <-ctx.Done():
			c.leaving = time.Now()
			return nil
		}
	}
}

// read sends the source's events to run until the source ends.
func (c *ingest) read(ctx context.Context) error {
	for {
		ev, err := c.opt.Source.Next(ctx)
		if err != nil {
			return err
		}
		if _, ok := ev.(sources.Exhausted); ok {
			return nil
		}
		select {
		case c.events <- ev:
		case <-ctx.Done():
			release(ev)
			return ctx.Err()
		}
		// Wait until run has handled the event, which may pause the source. Another delivery would
		// otherwise be decoded and held outside the budget.
		select {
		case <-c.handled:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// readingEnded handles the end of the source, which has delivered all records or has failed. In
// both cases the records that were read are stored.
func (c *ingest) readingEnded(err error) {
	if err != nil {
		c.broken = fmt.Errorf("reading the source: %w", err)
	}
	c.leave(time.Now())
}

// release frees an event that is not handled.
func release(ev sources.Event) {
	switch ev := ev.(type) {
	case sources.Polled:
		for _, b := range ev.Batches {
			b.Release()
		}
	case sources.Revoked:
		if ev.Done != nil {
			ev.Done()
		}
	}
}

// handle applies one event of the source.
func (c *ingest) handle(ev sources.Event, now time.Time) {
	switch ev := ev.(type) {
	case sources.Assigned:
		for _, a := range ev.Partitions {
			c.assign(a)
		}
	case sources.Revoked:
		c.revoke(ev, now)
	case sources.Polled:
		c.budget.Ahead = c.opt.Source.Buffered()
		for _, b := range ev.Batches {
			c.receive(b, now)
		}
	case sources.Held:
		c.hold(ev, now)
	case sources.Ends:
		c.topics = ev.Topics
		for p, end := range ev.Ends {
			if c.parts[p] == nil {
				continue
			}
			if end < 0 {
				delete(c.ends, p)
				continue
			}
			if was, known := c.ends[p]; known {
				c.meter.Grown += end - was
			}
			c.ends[p] = end
		}
	case sources.Notice:
		c.notice(ev)
	}
}

// hold notes why a part of the source is not read, or that it is read again.
func (c *ingest) hold(ev sources.Held, now time.Time) {
	what, log := "partition", c.opt.Log.With("partition", ev.Partition.String())
	switch {
	case ev.Partition.Topic == "":
		what, log = "source", c.opt.Log
		c.stale = ev.Reason != "" && !ev.Reading
	case ev.Partition.Number < 0:
		what, log = "topic", c.opt.Log.With("topic", ev.Partition.Topic)
	}
	was, held := c.held[ev.Partition]
	if ev.Reason == "" {
		delete(c.held, ev.Partition)
		if held {
			log.Info(what+" recovered; reading resumed", "event", true)
		}
		return
	}
	is := Hold{Partition: ev.Partition, Reason: ev.Reason, Passing: ev.Passing, Since: now}
	if held {
		is.Since = was.Since
	}
	c.held[ev.Partition] = is
	switch {
	case is == was:
	case ev.Passing:
		log.Warn(what+" unavailable; retrying", "reason", ev.Reason)
	default:
		log.Error(what+" blocked; action required", "reason", ev.Reason)
	}
}

// notice logs an event. Some belong to no partition.
func (c *ingest) notice(ev sources.Notice) {
	log := c.opt.Log
	if ev.Partition.Topic != "" {
		log = log.With("partition", ev.Partition.String())
	}
	log.Warn(ev.Text, "event", ev.Kind)
	c.opt.Metrics.notice(c.opt.Stream, ev.Kind)
}

// step starts everything that is due.
func (c *ingest) step(work context.Context, now time.Time) {
	c.meter.Sample(now)
	c.stepDedup(work, now)
	c.admitWaiting(now)
	c.flushAhead()
	c.flushLargestWhenTight()
	c.writeDue(work, now)
	if !now.Before(c.commitAt) {
		c.commit(work, now)
	}
	if len(c.releasing) > 0 && !now.Before(c.releaseBy) {
		c.releaseLate(now)
	}
}

// writeDue stores the open segments that are due.
func (c *ingest) writeDue(work context.Context, now time.Time) {
	aged := false
	for p := c.schedule.next(); p != nil && !p.at.After(now); p = c.schedule.next() {
		aged = aged || now.Sub(p.open[0].ack.Since) >= c.opt.Flush.Age
		c.writeSegment(work, p)
	}
	if !aged || !c.opt.Together {
		return
	}
	for _, p := range slices.Clone(c.schedule) {
		if p.failed == "" {
			c.writeSegment(work, p)
		}
	}
}

// plan updates when a partition's open segment is due. It must be called after each change of a
// partition.
func (c *ingest) plan(p *partition) {
	at, ok := p.due(c.flush())
	c.schedule.put(p, at, ok && c.parts[p.id] == p && c.busy[p.id] == p.commits)
	if c.opt.Gate != nil && p.urgent && p.idle() {
		c.opt.Gate.Flush(p.id)
	}
}

// flushAhead stores all open segments in one object once they hold objectShare of the budget. Reading
// continues with the rest of the budget during the upload and the ownership check.
func (c *ingest) flushAhead() {
	enough := objectShare(c.budget.Cap, c.configured.Budget)
	if !c.opt.Together || c.budget.InFlight() < enough {
		return
	}
	ready, open := slices.Clone(c.schedule), int64(0)
	for id := range c.busy {
		if p := c.parts[id]; p != nil && p.place < 0 && p.mayOverlap() {
			ready = append(ready, p)
		}
	}
	for _, p := range ready {
		if p.failed == "" {
			open += p.bytes
		}
	}
	if open < enough {
		return
	}
	for _, p := range ready {
		p.ahead = true
		c.plan(p)
	}
}

// objectShare returns a quarter of the budget, or less if the budget has grown beyond the configured one. Objects and
// their number then grow alike: larger objects alone would each hold their part of the budget for longer.
func objectShare(budget, configured int64) int64 {
	growth := max(1, float64(budget)/float64(max(configured, 1)))
	return int64(float64(budget) / 4 / math.Sqrt(growth))
}

// flushLargestWhenTight stores the largest open segment early if 70 % of the budget is taken or
// batches wait for it, and a writer is free. Otherwise many partitions on a slow store would hold
// the whole budget until their segments are old enough.
func (c *ingest) flushLargestWhenTight() {
	if len(c.busy) >= c.opt.Writers || !c.tight() {
		return
	}
	var largest *partition
	for _, p := range c.schedule {
		if p.failed == "" && !p.early && (largest == nil || p.bytes > largest.bytes) {
			largest = p
		}
	}
	if largest != nil {
		largest.early = true
		c.plan(largest)
	}
}

// tight reports whether open segments use up the budget. It leaves out batches in the dedup stage:
// they are stored already, so small segments would not free their bytes.
func (c *ingest) tight() bool {
	screening := c.stage.holding()
	nearlyFull := !c.opt.Together && c.budget.InFlight()-screening >= c.budget.Cap/10*7 // see flushAhead
	return nearlyFull || !c.waiting.empty() && screening < c.budget.Cap/2
}

// wake returns the next time at which step has something to do even if no event arrives.
func (c *ingest) wake(now time.Time) time.Time {
	at := c.commitAt
	sooner := func(t time.Time) {
		if t.Before(at) {
			at = t
		}
	}
	if !c.leaving.IsZero() {
		sooner(c.deadline())
	}
	if p := c.schedule.next(); p != nil {
		sooner(p.at)
	}
	if t, ok := c.stage.wake(); ok {
		sooner(t)
	}
	if len(c.releasing) > 0 {
		sooner(c.releaseBy)
	}
	return at
}

// leave starts the shutdown: it stops reading and stores all open segments.
func (c *ingest) leave(now time.Time) {
	if !c.leaving.IsZero() {
		return
	}
	c.leaving = now
	c.opt.Source.Pause()
	c.dropWaiting()
	for _, p := range c.parts {
		p.urgent, p.answered = true, -1
		c.plan(p)
	}
	c.commitAt = now
}

// deadline returns when storing open segments must end. The rest of the grace period is for the
// lanes and the source.
func (c *ingest) deadline() time.Time { return c.leaving.Add(c.opt.Grace * 6 / 10) }

// finished reports whether everything is stored and committed, or the time for that is over.
func (c *ingest) finished(now time.Time) bool {
	if c.leaving.IsZero() {
		return false
	}
	if !now.Before(c.deadline()) {
		return true
	}
	for _, p := range c.parts {
		if !c.settled(p) {
			return false
		}
	}
	return !c.committing && c.stage.empty()
}

// shutdown stops the reader and releases all batches. It returns ErrUnfinished if some were not
// stored.
func (c *ingest) shutdown(ended chan error) error {
	patience := time.NewTimer(max(c.graceLeft(7), c.opt.Grace/10))
	defer patience.Stop()
	for ended != nil {
		select {
		case ev := <-c.events:
			release(ev)
		case <-ended:
			ended = nil
		case <-patience.C:
			ended = nil
		}
	}
	c.offerAll()
	left := false
	for _, p := range c.parts {
		left = left || !p.idle() || c.undurable(p)
		c.last = append(c.last, p.id)
		c.drop(p)
	}
	if left {
		return ErrUnfinished
	}
	return nil
}

// graceLeft returns the time until the given tenths of the grace period have passed, but at least a
// hundredth of it.
func (c *ingest) graceLeft(tenths int) time.Duration {
	if c.leaving.IsZero() {
		c.leaving = time.Now()
	}
	return max(time.Until(c.leaving.Add(c.opt.Grace*time.Duration(tenths)/10)), c.opt.Grace/100)
}

// jitter randomizes backoffs.
func jitter() float64 { return rand.Float64() }

// flush returns the current limits of a segment. The age grows if commits take too long for the
// configured one.
func (c *ingest) flush() Flush {
	f := c.opt.Flush
	f.Age = c.pace.age(f.Age, c.schedule.Len()+len(c.busy), c.opt.Writers)
	if c.pace.shouldLog(c.opt.Flush.Age, f.Age, time.Now()) {
		c.opt.Log.Warn("commits to raw are slow, so segments are stored less often than configured", "configured", c.opt.Flush.Age, "now", f.Age)
	}
	return f
}
