// Package lane brings what raw stores of a stream into one sink. A lane takes batches from memory
// while it keeps up, and reads them back from raw, in order, while it is behind. It gathers rows into
// loads, commits these, and retries after faults.
package lane

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/control"
	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/retry"
	"github.com/stream-arrow/twgd/pipeline/internal/migration"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/pipeline/tracing"
	"github.com/stream-arrow/twgd/sinks"
)

// Options of the lane of one sink.
type Options struct {
	Stream, Name string
	Sink         sinks.Sink
	Raw          Raw              // where the lane reads what it is behind with
	Ranges       sinks.FileRanges // of a file sink, else nil
	Roll         sinks.Roll
	Queue        int64                                                           // bytes that the lane may hold, open loads included
	MaxRecord    int64                                                           // larger records are rejected as oversize; 0 means no limit
	Report       sinks.Report                                                    // makes rejects durable
	Duplicates   Duplicates                                                      // what is left out of a span that is read from raw; nil: nothing
	Values       *schema.Values                                                  // how values become columns; nil if the sink takes them as bytes
	Covered      func(record.Partition, record.SpanSet)                          // told all that a table covers of a partition; may be nil
	Accepts      func(ctx context.Context, topic string) (bool, error)           // whether an operator has decided that the sink may refuse a topic entirely; may be nil
	Noted        func(context.Context, record.Partition) (record.SpanSet, error) // what Covered was told last, by any node; may be nil

	// Deadline is how long memory is held for a sink that does not answer. While Shared returns true,
	// it is also how old a record may be that the lane reads from raw: older ones are left to
	// recovery, in which all nodes take part. Shared may be nil.
	Deadline time.Duration
	Shared   func(context.Context) bool

	// Workers is how many slices are decoded and encoded at a time. 0 derives it from Queue and
	// GOMAXPROCS.
	Workers int

	// WriteOnly says that Noted replaces the sink's coverage, and that the rows of a partition must
	// arrive in order.
	WriteOnly bool
	// Ordered says that the sink has sinks.Traits.Ordered. Shared must then be nil.
	Ordered bool

	// Admit, if not nil, is asked before the sink gets its first rows of a partition. An error keeps them in raw.
	Admit func(context.Context, record.Partition) error
	// Missed, if set, gets the coverage that a table has reported, so that it can log the offsets before raw that the table lacks.
	Missed func(ctx context.Context, p record.Partition, covered record.SpanSet, firstInRaw int64) error
	// Gate holds the topics whose tables must first follow a migration of the source. It may be nil.
	Gate *migration.Gate
	// Session, if not nil, refuses the commits of a node that has missed a change.
	Session *control.Session

	// AdmitTopic, if not nil, is asked before each commit. A sinks.TopicError blocks only that topic.
	AdmitTopic func(context.Context, record.Partition) error

	// Reconcile, if not nil, compares the sink with a raw store that may have been restored. It must succeed before the
	// lane reads the coverage of a partition that it fills, and before Backfill writes a span.
	Reconcile func(context.Context, record.Partition, record.Span) error

	// Prompt commits rows as soon as no other commit is under way, whatever Roll.Age is.
	Prompt bool
	// Moved is nil unless the stream has no raw. It is called after the known coverage may have changed.
	Moved func()

	// SkipsIDs reports whether the ids of rows may stay zero. Those of rejects are then computed from their records,
	// which decoding must not have turned into tombstones. It may be nil.
	SkipsIDs func() bool

	// NotDurable means that a crash of the destination can lose committed rows.
	NotDurable bool

	// Table is nil unless the stream has derived tables and the sink is typed.
	Table *tables.Tap

	Misfits MisfitCounter // may be nil
	Metrics *Metrics
	Traces  *tracing.Tracer // nil: none
	Log     *slog.Logger

	// BeforeCommit may be nil. If it returns true, the commit does not start unless the sink is still unpaused.
	BeforeCommit func(context.Context) bool
}

// Limits are the options that may change while a lane runs. Options describes them.
type Limits struct {
	Roll             sinks.Roll
	Queue, MaxRecord int64
	Deadline         time.Duration
}

// Raw is the part of the raw store that a lane uses; sinks.Raw describes it.
type Raw interface {
	Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error
	Written(ctx context.Context, p record.Partition, offset int64) (time.Time, bool, error)
}

// Lane writes into one sink what raw has of the partitions that it fills. It has two goroutines: Run
// gathers queued batches into loads and commits these, and the reader (reader.go) fetches from raw
// what was not taken from memory. Both start workers. A lane delays nothing but itself.
//
// An offset of raw is in the sink (coverage), in the lane's hands (holding), or waits in raw. There
// is no other record of what is missing, so a start, an outage, a new sink and a table that has lost
// rows are one case: the reader fetches what is in neither set.
type Lane struct {
	opt     Options
	limits  atomic.Pointer[Limits]
	wake    chan struct{}
	reads   signal        // the reader may have something to do
	ending  chan struct{} // closed by Drain
	drained chan struct{}
	results chan outcome

	mu struct {
		sync.Mutex
		queue      []*entry
		bytes      int64                     // of what is queued and what loads hold
		queued     int64                     // the part of bytes that is queued
		working    int64                     // beside bytes: decoded columns, blocks read from raw, and the loads of recovery
		block      int64                     // size of the largest recent block read from raw
		reading    map[record.Partition]bool // partitions whose turn is under way
		parked     map[record.Partition]bool // partitions with records that the reader passes over; see wait
		alone      pause                     // until when the reader does not ask whether others help
		holding    map[record.Partition]*record.SpanSet
		coverage   map[record.Partition]*coverage
		recalled   map[record.Partition]record.SpanSet // what was noted of it, while the sink has not answered
		progress   map[record.Partition]*progress      // of the partitions that this lane fills
		turns      []record.Partition                  // whose turn it is to be read from raw
		offered    int64                               // how many batches were taken
		close      map[record.Partition]int64          // partitions whose loads must be closed once so many offered batches are in loads
		empty      bool                                // memory was released because the sink does not answer; nothing is taken until it opens
		assigned   bool                                // there are partitions whose coverage may not be known yet
		draining   bool
		totals     Totals
		suspension suspension
		putting    int // callers that wait in Put or Await
		refusals   map[topic]*refusal
		health     health
		told       struct { // the fault that was logged last
			reason string
			at     time.Time
		}
		meter     Meter
		lossSeen  time.Time // when the question began that last showed a new loss of rows
		takenBack time.Time // when something last had to be taken back from recovery
	}

	reached atomic.Bool // see Reached

	// The rest belongs to the lane's goroutine.
	loads     map[record.Partition]*load // open, by partition; under the zero partition where a load takes all
	ready     []*load                    // closed, waiting for a commit
	inflight  map[record.Partition]bool  // whose load is being reserved or committed, by the key of the load
	writing   int                        // how many of them are being committed
	opened    bool
	opening   bool
	loading   bool
	backoff   retry.Backoff
	retryAt   time.Time
	silent    time.Time                // since when the destination has not answered; zero if it does
	slow      map[record.Partition]int // by key of a load: commits in a row that ended with their time limit
	ends      time.Time                // when the lane gives up what fails, since the process ends; zero before
	took      time.Time                // when the last commit succeeded
	pace      time.Duration            // the least age of a load, see age
	asking    pause                    // between questions for coverage, which may fail while commits succeed
	looked    looked                   // when the partitions were last gone through for some to ask about
	beginning pause                    // between tries to begin a load
	values    decoding
	stopped   bool // the context has ended
	drainOver bool
}

// health is how the destination answers.
type health struct {
	state     string // live, waiting, blocked
	reason    string
	diagnosis string
	since     time.Time // when it stopped taking rows
	backoff   time.Duration
	carried   bool // recovery saw the fault, not the lane itself
}

// pause is a backoff with the moment it lasts until.
type pause struct {
	retry.Backoff
	until time.Time
}

func newPause() pause { return pause{Backoff: retry.Backoff{Base: firstPause, Max: longestPause}} }

func (p *pause) over(now time.Time) bool { return !now.Before(p.until) }
func (p *pause) failed(now time.Time)    { p.until = now.Add(p.Next(rand.Float64())) }

// The pauses of a lane whose destination does not answer.
const (
	firstPause   = 200 * time.Millisecond
	longestPause = 15 * time.Second
)

// New prepares a lane. It does nothing until its stream runs.
func New(opt Options) *Lane {
	if opt.Log == nil {
		opt.Log = slog.New(slog.DiscardHandler)
	}
	if opt.Covered == nil || opt.Ranges != nil { // raw knows what files have
		opt.Covered = func(record.Partition, record.SpanSet) {}
	}
	l := &Lane{opt: opt, wake: make(chan struct{}, 1), ending: make(chan struct{}), drained: make(chan struct{}), results: make(chan outcome),
		loads: map[record.Partition]*load{}, inflight: map[record.Partition]bool{}, backoff: retry.Backoff{Base: firstPause, Max: longestPause},
		asking: newPause(), beginning: newPause(), slow: map[record.Partition]int{}}
	l.limits.Store(&Limits{opt.Roll, opt.Queue, opt.MaxRecord, opt.Deadline})
	l.mu.holding = map[record.Partition]*record.SpanSet{}
	l.mu.coverage = map[record.Partition]*coverage{}
	l.mu.recalled = map[record.Partition]record.SpanSet{}
	l.mu.progress = map[record.Partition]*progress{}
	l.mu.refusals = map[topic]*refusal{}
	l.mu.close = map[record.Partition]int64{}
	l.mu.reading, l.mu.parked = map[record.Partition]bool{}, map[record.Partition]bool{}
	l.mu.alone = newPause()
	l.mu.health.state = live
	l.values = newDecoding(opt.Values, opt.Table, l.traces())
	return l
}

// Limit changes the limits of the lane. It may be called at any time.
func (l *Lane) Limit(to Limits) {
	l.limits.Store(&to)
	poke(l.wake)
	l.reads.notify()
}

// Deadline is how long the lane may take, as Options describes it.
func (l *Lane) Deadline() time.Duration { return l.limits.Load().Deadline }

// Name is the sink's name in the configuration.
func (l *Lane) Name() string { return l.opt.Name }

// Offer gives the lane a batch that raw has stored. The lane queues it if it keeps up and has room.
// Otherwise the batch is read back from raw later. Offer never waits.
func (l *Lane) Offer(o *Offered) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, s := o.Batch.Partition, o.Batch.Span()
	l.unhold(p, s) // where it was announced
	g := l.mu.progress[p]
	if g == nil {
		return // revoked meanwhile: its next owner reads it from raw
	}
	follows := l.extend(g, s, o.Stored)
	full := l.mu.draining || !l.room(o.Batch.Bytes)
	if full {
		l.opt.Metrics.refused(l.opt.Stream, l.opt.Name)
	}
	// After a restore, raw gets records back that the sink has had. Their rows may have been erased since.
	covered := l.opt.Reconcile != nil && l.of(p).set.Overlaps(s)
	if g.behind || !follows || full || covered {
		l.fallBehind(p, g)
		return
	}
	l.take(o, nil)
}

// Announce marks s as stored in raw and on its way to this lane, so that the lane does not read it
// from raw.
func (l *Lane) Announce(p record.Partition, s record.Span) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[p]; g != nil {
		if !l.extend(g, s, time.Now()) {
			l.fallBehind(p, g)
		}
		l.hold(p, s)
	}
}

// hold marks s as something that the lane may still write. The mutex is held.
func (l *Lane) hold(p record.Partition, s record.Span) {
	set := l.mu.holding[p]
	if set == nil {
		set = &record.SpanSet{}
		l.mu.holding[p] = set
	}
	set.Add(s)
}

// unhold removes the mark of hold. The mutex is held.
func (l *Lane) unhold(p record.Partition, s record.Span) {
	if set := l.mu.holding[p]; set != nil {
		set.Remove(s)
		if set.Len() == 0 {
			delete(l.mu.holding, p)
		}
	}
}

// poke wakes the goroutine that waits for c.
func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Fill makes the lane bring into its sink what raw has of a partition, now and from now on. A
// process calls it at each assignment, because another owner may have written meanwhile. The lane
// asks the sink for its coverage first.
func (l *Lane) Fill(p record.Partition, raw record.Span) {
	if l.opt.Table != nil {
		l.opt.Table.Forget(p)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.of(p)
	c.live, c.known, l.mu.assigned = true, false, true
	c.overtake()
	l.mu.progress[p] = newProgress(p, raw, l.opt.Ranges != nil || l.InOrder() || l.opt.Admit != nil || l.opt.Reconcile != nil)
	poke(l.wake)
}

// Partitions returns those that the lane fills.
func (l *Lane) Partitions() []record.Partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.mu.progress))
}

// Extend says that raw has more of a partition that this process does not read. The lane fills it
// if it does not yet.
func (l *Lane) Extend(p record.Partition, raw record.Span) {
	l.mu.Lock()
	g := l.mu.progress[p]
	if g != nil && raw.To > g.raw.To {
		g.raw.To, g.taken = raw.To, raw.To
		l.review(p)
	}
	l.mu.Unlock()
	if g == nil {
		l.Fill(p, raw)
	}
}

// Adopt makes the lane know the coverage of a partition that it does not fill, for recovery.
func (l *Lane) Adopt(p record.Partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.of(p); !c.live {
		c.live, l.mu.assigned = true, true
		poke(l.wake)
	}
}

// Revoked ends the work on a partition. Loads with its rows are closed early, so that its next owner
// finds them in the sink.
func (l *Lane) Revoked(p record.Partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.coverage[p]; c != nil {
		c.live = false
	}
	delete(l.mu.progress, p)
	l.mu.close[p] = l.mu.offered
	poke(l.wake)
	l.reads.notify()
}

// Drain makes the lane write what it holds and take no more.
func (l *Lane) Drain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.draining {
		close(l.ending)
	}
	l.mu.draining = true
	poke(l.wake)
	l.reads.notify()
}

// Drained is closed when the lane holds nothing any more after Drain.
func (l *Lane) Drained() <-chan struct{} { return l.drained }

// Run fills the sink. It returns when ctx has ended and no commit is under way.
func (l *Lane) Run(ctx context.Context) {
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
		l.expire(now)
		l.begin(ctx, now)
		if l.stopped && len(l.inflight) == 0 && !l.opening && !l.loading && !l.values.preparing {
			l.abandon()
			return
		}
		timer.Reset(l.next(now).Sub(now))
		select {
		case <-l.wake:
		case r := <-l.results:
			r.apply(l, time.Now())
		case <-timer.C:
		case <-l.done(ctx):
		}
	}
}

// errFault is the outcome of work that has panicked.
var errFault = errors.New("internal error")

// beside runs f in a goroutine and sends o to Run afterwards, also if f panics.
func (l *Lane) beside(ctx context.Context, o outcome, f func()) {
	go func() {
		defer guard.Catch(ctx)
		defer func() { l.results <- o }()
		f()
	}()
}

// done is ctx's end, once: after it the lane waits only for what is under way.
func (l *Lane) done(ctx context.Context) <-chan struct{} {
	if l.stopped {
		return nil
	}
	return ctx.Done()
}

// begin starts whatever is due.
func (l *Lane) begin(ctx context.Context, now time.Time) {
	if l.stopped || l.whilePaused(ctx, now) {
		return
	}
	l.openSink(ctx, now)
	l.learnCoverage(ctx, now)
	l.gather(ctx, now)
	l.closeDue(ctx, now)
	l.commitReady(ctx, now)
	l.endFaultIfIdle()
	l.noteDrained()
}

// answerTime is what a destination has to open, or to say what it holds of one partition.
const answerTime = 30 * time.Second

// openSink makes the destination ready, in the background.
func (l *Lane) openSink(ctx context.Context, now time.Time) {
	if l.opened || l.opening || now.Before(l.retryAt) {
		return
	}
	l.opening = true
	o := &openOutcome{errFault}
	l.beside(ctx, o, func() {
		ctx, cancel := context.WithTimeout(ctx, answerTime)
		defer cancel()
		if o.err = l.opt.Sink.Open(ctx); o.err != nil {
			l.recall(ctx)
		} else {
			l.reached.Store(true)
		}
	})
}

// Reached reports whether the sink has been opened successfully since the lane started. Until then,
// the lane's coverage may come from raw alone.
func (l *Lane) Reached() bool { return l.reached.Load() }

// abandon discards everything: the context has ended.
func (l *Lane) abandon() {
	for _, ld := range l.loads {
		l.discard(ld)
	}
	for _, ld := range l.ready {
		l.discard(ld)
	}
	l.loads, l.ready = map[record.Partition]*load{}, nil
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.draining = true
	l.dropQueue()
	l.noteDrainedLocked(true)
}

// noteDrained closes the channel of Drained when nothing is left.
func (l *Lane) noteDrained() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteDrainedLocked(l.mu.draining && len(l.mu.queue) == 0 && len(l.loads) == 0 && len(l.ready) == 0 && len(l.inflight) == 0)
}

func (l *Lane) noteDrainedLocked(empty bool) {
	if empty && !l.drainOver {
		l.drainOver = true
		close(l.drained)
	}
}
