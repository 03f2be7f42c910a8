// Package lane moves the records of a stream from raw into one sink. A lane takes batches from memory
// while it keeps up, and reads them back from raw, in order, while it is behind. It gathers rows into
// loads, commits these, and retries after faults.
//
// These terms are used throughout the package:
//
//   - Coverage is the set of offsets that the sink has (coverage.go).
//   - A load is a sinks.Writer with rows that one commit makes durable (load.go).
//   - A unit is a part of the sink whose loads are committed in order, independently of other units (unit.go).
//   - The tables of a sink are independent if there is one for each topic and they share no transaction, as in
//     Iceberg and Delta. The faults of one then do not affect the others (table.go), and tables that fail alike
//     back off together (probe.go).
package lane

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
)

// Lane writes the partitions that it fills from raw into one sink. It has two goroutines: Run gathers
// queued batches into loads and commits these, and the reader (reader.go) fetches from raw what was not
// taken from memory. Both start workers. A lane delays nothing but itself.
//
// An offset of raw is either in the sink's coverage, or pending in the lane's memory, or in the backlog.
// The backlog is not recorded anywhere. A start, an outage, a new sink and a table that has lost rows are
// therefore one case: the reader fetches the offsets that are neither covered nor pending.
type Lane struct {
	opt      Options
	perTopic bool // the sink has a table for each topic
	perTable bool // and these tables are independent
	limits   atomic.Pointer[Limits]
	wake     chan struct{} // wakes Run
	reads    signal        // wakes the reader, and callers of Put and Await
	ending   chan struct{} // closed by Drain
	drained  chan struct{}
	results  chan outcome // of the goroutines that Run has started

	mu struct {
		sync.Mutex

		queue   []*entry // batches that are not in a load yet, the oldest first
		offered int64    // the number of batches that were ever queued
		bytes   int64    // memory of the queue and the loads
		queued  int64    // the part of bytes that is in the queue
		working int64    // further memory: decoded columns, blocks read from raw, and the loads of Backfill
		block   int64    // the size of the largest recent block read from raw

		progress map[record.Partition]*progress       // of the partitions that this lane fills
		coverage map[record.Partition]*coverage       // also of adopted and revoked partitions
		pending  map[record.Partition]*record.SpanSet // offsets that are announced, queued or in a load
		recalled map[record.Partition]record.SpanSet  // raw's copy of the coverage, used until the sink answers
		assigned bool                                 // partitions were added since the last scan for unknown coverage
		lossSeen time.Time                            // when the request began that last revealed lost rows

		toRead  []record.Partition        // partitions with a backlog, in the order in which they are read
		reading map[record.Partition]bool // partitions that are being read
		parked  map[record.Partition]bool // partitions with records that the reader skips for now; see wait
		// flush has the partitions whose loads must be closed, once the batches up to this number have left the queue.
		flush map[record.Partition]int64

		tables       map[string]*table // by name; empty unless the sink has a table for each topic
		tableOfTopic map[string]*table
		refusals     map[topic]*refusal

		sharing   retryDelay // until when the reader assumes that no other node would take its backlog
		takenBack time.Time  // when a backlog last had to be taken back from recovery

		released bool // the queue and the loads were discarded; no batch is taken until the sink opens again
		draining bool
		pause    pauseState
		putting  int // callers that wait in Put or Await

		outage outage   // of independent tables
		health health   // of the sink as a whole
		logged struct { // the last fault in the log
			reason string
			at     time.Time
		}
		totals Totals
		meter  Meter
	}

	reached atomic.Bool // see Reached

	// Only the goroutine of Run uses the remaining fields.

	units      map[unitKey]*unit
	unitsSwept time.Time      // see dropIdleUnits
	filling    map[*unit]bool // units with an open load
	ready      []*unit        // units with closed loads, in the order in which they are committed
	closed     int            // closed loads of all units
	committing map[*unit]bool // units with a load that is being reserved or committed
	commits    slots          // for commits, but not for reservations
	retries    slots          // for the commits of tables that keep failing
	lastCommit time.Time      // when a commit last succeeded
	values     decoding

	opened     bool
	opening    bool
	backoff    retry.Backoff // after faults of the sink as a whole
	retryAt    time.Time
	downSince  time.Time  // since when the sink has not answered; zero if it does
	beginRetry retryDelay // between attempts to begin a load

	askingCoverage bool       // askCoverage or recall is running
	askRetry       retryDelay // between calls of askCoverage, which may fail while commits succeed
	lastScan       coverageScan
	polls          polls

	failingTables int
	giveUpAt      time.Time // when a draining lane discards loads that fail; zero before it drains
	stopped       bool      // the context of Run has ended
	drainOver     bool      // drained is closed
}

// New prepares a lane. It does nothing until its stream runs.
func New(opt Options) *Lane {
	if opt.Log == nil {
		opt.Log = slog.New(slog.DiscardHandler)
	}
	if opt.Covered == nil || opt.Ranges != nil { // raw has the coverage of files anyway
		opt.Covered = func(record.Partition, record.SpanSet) {}
	}
	l := &Lane{
		opt:        opt,
		perTopic:   ability.Of(opt.Sink).PerTopic != nil,
		perTable:   ability.TablesAtOnce(opt.Sink) > 1,
		wake:       make(chan struct{}, 1),
		ending:     make(chan struct{}),
		drained:    make(chan struct{}),
		results:    make(chan outcome),
		units:      map[unitKey]*unit{},
		filling:    map[*unit]bool{},
		committing: map[*unit]bool{},
		backoff:    retry.Backoff{Base: firstRetryDelay, Max: maxRetryDelay},
		askRetry:   newRetryDelay(),
		beginRetry: newRetryDelay(),
	}
	l.limits.Store(&Limits{opt.Roll, opt.Queue, opt.MaxRecord, opt.Deadline})
	l.mu.progress = map[record.Partition]*progress{}
	l.mu.coverage = map[record.Partition]*coverage{}
	l.mu.pending = map[record.Partition]*record.SpanSet{}
	l.mu.recalled = map[record.Partition]record.SpanSet{}
	l.mu.reading = map[record.Partition]bool{}
	l.mu.parked = map[record.Partition]bool{}
	l.mu.flush = map[record.Partition]int64{}
	l.mu.tables = map[string]*table{}
	l.mu.tableOfTopic = map[string]*table{}
	l.mu.refusals = map[topic]*refusal{}
	l.mu.sharing = newRetryDelay()
	l.mu.outage = newOutage()
	l.mu.health.state = live
	l.values = newDecoding(opt.Values, opt.Table, l.traces())
	return l
}

// Limit changes the limits of the lane. It may be called at any time.
func (l *Lane) Limit(to Limits) {
	l.limits.Store(&to)
	wake(l.wake)
	l.reads.notify()
}

// Deadline returns the current value of Options.Deadline.
func (l *Lane) Deadline() time.Duration { return l.limits.Load().Deadline }

// Name is the sink's name in the configuration.
func (l *Lane) Name() string { return l.opt.Name }

// Reached reports whether the sink has been opened successfully since the lane started. Until then,
// the lane's coverage may come from raw alone.
func (l *Lane) Reached() bool { return l.reached.Load() }

// Drain makes the lane commit the batches that it has taken, and take no more.
func (l *Lane) Drain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.draining {
		close(l.ending)
	}
	l.mu.draining = true
	wake(l.wake)
	l.reads.notify()
}

// Drained is closed when no rows are pending after Drain.
func (l *Lane) Drained() <-chan struct{} { return l.drained }

// Run fills the sink. It returns when ctx has ended and no commit is under way.
func (l *Lane) Run(ctx context.Context) {
	l.opt.Commits.Open()
	defer l.opt.Commits.Close()
	reading, stop := context.WithCancel(ctx)
	var reader sync.WaitGroup
	guard.Go(reading, &reader, func() { l.follow(reading) })
	defer reader.Wait()
	defer stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		now := time.Now()
		l.stopped = ctx.Err() != nil
		l.releaseExpired(now)
		l.startDueWork(ctx, now)
		if l.stopped && !l.hasBackgroundWork() {
			l.abandon()
			return
		}
		done := ctx.Done()
		if l.stopped { // only the outcomes are awaited now
			done = nil
		}
		timer.Reset(l.nextTimer(now).Sub(now))
		select {
		case <-l.wake:
		case r := <-l.results:
			l.applyOutcomes(ctx, r)
		case <-timer.C:
		case <-done:
		}
	}
}

// wake wakes the goroutine that waits for c.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// outcome is the result of background work. Run calls apply, which may therefore use all fields of the lane.
type outcome interface{ apply(*Lane, time.Time) }

// applyOutcomes applies an outcome and all others that are waiting. Looking for due work after each one would cost
// more, the more tables there are.
func (l *Lane) applyOutcomes(ctx context.Context, first outcome) {
	l.stopped = ctx.Err() != nil // a request that was canceled for that reason is no fault
	first.apply(l, time.Now())
	for {
		select {
		case r := <-l.results:
			r.apply(l, time.Now())
		default:
			return
		}
	}
}

// errFault is the outcome of work that has panicked.
var errFault = errors.New("internal error")

// background runs f in a goroutine and sends o to Run afterwards, also if f panics.
func (l *Lane) background(ctx context.Context, o outcome, f func()) {
	go func() {
		defer guard.Catch(ctx)
		defer func() { l.results <- o }()
		f()
	}()
}

// hasBackgroundWork reports whether Run still has an outcome to receive.
func (l *Lane) hasBackgroundWork() bool {
	return len(l.committing) > 0 || l.opening || l.askingCoverage || l.polls.running() > 0 || l.values.preparing > 0
}

// startDueWork advances each step of the data path as far as it can without waiting for the sink.
func (l *Lane) startDueWork(ctx context.Context, now time.Time) {
	if l.stopped || l.whilePaused(ctx, now) {
		return
	}
	l.openSink(ctx, now)
	if l.perTable {
		l.pollTables(ctx, now)
	} else {
		l.learnCoverage(ctx, now)
	}
	l.dropIdleUnits(now)
	l.gather(ctx, now)
	l.closeDue(ctx, now)
	l.commitReady(ctx, now)
	l.endFaultIfIdle()
	l.noteDrained()
}

// nextTimer returns when work becomes due even if no batch or outcome arrives.
func (l *Lane) nextTimer(now time.Time) time.Time {
	at := now.Add(time.Minute)
	sooner := func(t time.Time) {
		if t.After(now) && t.Before(at) {
			at = t
		}
	}
	for _, t := range []time.Time{l.retryAt, l.giveUpAt, l.askRetry.until, l.beginRetry.until, l.values.again.until, l.lastScan.again,
		l.retries.notBefore, l.polls.retries.notBefore} {
		sooner(t)
	}
	if !l.downSince.IsZero() {
		sooner(l.downSince.Add(l.Deadline()))
	}
	for u := range l.filling {
		sooner(u.open.due(l.rollAge(u)))
		sooner(u.open.since.Add(l.rollAge(u)))
	}
	for _, u := range l.ready {
		sooner(u.retry.until)
		if u.table != nil {
			sooner(u.table.congestedSince.Add(stallTime))
		}
	}
	for u := range l.committing {
		if u.table != nil {
			sooner(u.commitBegan.Add(stallTime))
		}
	}
	return at
}

// answerTime limits opening the sink, and reading its coverage of one partition.
const answerTime = 30 * time.Second

// openSink opens the sink in the background, unless it is open.
func (l *Lane) openSink(ctx context.Context, now time.Time) {
	if l.opened || l.opening || now.Before(l.retryAt) {
		return
	}
	l.opening = true
	o := &openOutcome{errFault}
	l.background(ctx, o, func() {
		ctx, cancel := context.WithTimeout(ctx, answerTime)
		defer cancel()
		o.err = l.opt.Sink.Open(ctx)
		if o.err != nil {
			l.recall(ctx, l.Partitions())
		} else {
			l.reached.Store(true)
		}
	})
}

type openOutcome struct{ err error }

func (r openOutcome) apply(l *Lane, now time.Time) {
	l.opening = false
	if r.err != nil {
		l.failSink(r.err, now)
		return
	}
	l.opened = true
	l.retryAt = time.Time{}
	l.downSince = time.Time{}
	caughtUp := l.resume()
	// If requests follow, their outcome decides whether the fault is over. Tables report their own faults.
	if l.perTable || caughtUp && l.closed == 0 && len(l.toAsk()) == 0 {
		l.noteReachable()
	}
}

// abandon discards everything, because the context has ended.
func (l *Lane) abandon() {
	l.discardAllLoads()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.draining = true
	l.dropQueue()
	l.closeDrained()
}

// noteDrained closes the channel of Drained when nothing is left.
func (l *Lane) noteDrained() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.draining && len(l.mu.queue) == 0 && !l.hasLoads() {
		l.closeDrained()
	}
}

func (l *Lane) closeDrained() {
	if !l.drainOver {
		l.drainOver = true
		close(l.drained)
	}
}
