// Package intake is the ingest loop of a stream. It reads the source within a byte budget, stores the
// records in raw, commits the source's positions, and offers the stored batches to the lanes. A batch
// passes these functions in order:
//
//	receive          takes a batch that the source has read
//	admit            adds it to the open segment of its partition, once the budget has room
//	writeSegment     stores the segment in raw
//	segmentStored    acknowledges its batches, so that commit reports the new position to the source
//	checkDuplicates  holds it until its duplicates are known, if deduplication is on
//	offer            queues it for each lane, as offerChecked does after a duplicate check
//
// One goroutine owns the state of the loop. It waits for everything in one select, and never for a
// store, a broker or a sink. Other goroutines call the methods of [Intake].
package intake

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/source/storedat"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tracing"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// Options configures an Intake. Its fields are those of pipeline.IntakeOptions, which documents them.
type Options struct {
	Stream                   string
	Source                   sources.Source
	Raw                      sinks.Raw
	Lanes                    []*lane.Lane
	Flush                    Flush
	Budget                   int64
	Commit, Release, Grace   time.Duration
	Writers                  int
	Together, Shared, Prompt bool

	Duplicates *DuplicateCheck
	Schemas    *schema.Keeper
	Gate       Gate
	Started    func(ctx context.Context, p record.Partition, next int64) error
	HandOver   func(context.Context, []record.Partition)
	Fenced     func(record.Partition)
	// BeforeGap, if not nil, must succeed before a gap is stored.
	BeforeGap func(context.Context, record.Partition, record.Span) error

	// IsRoute reports whether a topic is split from another one, at which its offsets are counted. It may be nil.
	IsRoute func(topic string) bool

	Metrics *Metrics
	Traces  *tracing.Tracer
	Log     *slog.Logger

	// FlushIsLimit means that segments shrink with the budget, but do not grow beyond Flush.
	FlushIsLimit bool
}

func (o *Options) isRoute(p record.Partition) bool { return o.IsRoute != nil && o.IsRoute(p.Topic) }

func (o *Options) setDefaults() {
	for _, d := range []struct {
		of *time.Duration
		is time.Duration
	}{{&o.Commit, time.Second}, {&o.Release, 30 * time.Second}, {&o.Grace, 25 * time.Second}} {
		if *d.of == 0 {
			*d.of = d.is
		}
	}
	if o.Writers == 0 {
		o.Writers = 16
		if o.Together {
			o.Writers = math.MaxInt32
		}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
}

// Intake reads a source, stores the records in raw and offers them to lanes. Create it with
// New; Run may be called once.
type Intake struct {
	opt    Options
	ingest *ingest
	tasks  *taskGroup
	ask    chan func(*ingest)
	end    chan struct{} // closed when the ingest loop has ended

	budget atomic.Int64  // the latest value of Budget
	resize chan struct{} // signals a new budget
}

// New does no I/O.
func New(opt Options) *Intake {
	opt.setDefaults()
	s := &Intake{opt: opt, tasks: new(taskGroup), ask: make(chan func(*ingest)), end: make(chan struct{}), resize: make(chan struct{}, 1)}
	s.ingest = newIngest(opt, s.tasks)
	if opt.Duplicates != nil {
		opt.Metrics.beginDedup(opt.Stream)
	}
	s.ingest.resized = s.resize
	s.ingest.newBudget = s.budget.Load
	return s
}

// Budget changes the byte budget, and the size of segments in proportion. It may be called at any
// time and does not wait; the last call counts. Bytes in flight stay counted, so that nothing new
// is admitted until there is room again.
func (s *Intake) Budget(bytes int64) {
	s.budget.Store(max(1, bytes))
	select {
	case s.resize <- struct{}{}:
	default:
	}
}

// ErrUnfinished means that some records were not stored in raw before the shutdown ended. They are
// read again, because their position was not committed.
var ErrUnfinished = errors.New("shutdown timed out before all records were stored; the rest will be reread, or must be sent again if it was pushed to this node")

// Run moves records until ctx ends. Then it stores open segments, commits positions and drains the
// lanes, all within the grace period. If a sink or store ignores the end of its context, Run
// returns guard.ErrHanging.
func (s *Intake) Run(ctx context.Context) error {
	hard, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	s.tasks.ctx = hard
	for _, l := range s.opt.Lanes {
		s.tasks.begin("sink "+l.Name(), func() { l.Run(hard) })
	}
	err := s.read(ctx, hard)
	close(s.end)
	s.leave(hard)
	cancel()
	last, stop := context.WithTimeout(context.Background(), s.ingest.graceLeft(10))
	defer stop()
	return errors.Join(err, s.tasks.wait(last))
}

// read opens the source and runs the ingest loop. The source is closed even after a panic, so that
// other members of the group get its partitions.
func (s *Intake) read(ctx, hard context.Context) error {
	defer guard.Catch(hard)
	if s.opt.Source == nil {
		return s.ingest.rest(ctx, s.ask)
	}
	opening, cancel := context.WithCancel(hard)
	defer cancel()
	stop := context.AfterFunc(ctx, cancel) // do not wait for a source that cannot be reached
	err := s.opt.Source.Open(storedat.With(opening, s.storedTimes), s.startOf)
	switch {
	case !stop() && err != nil:
		return nil
	case err != nil:
		return err
	}
	return s.ingest.run(ctx, hard, s.ask)
}

// leave closes the source and drains the lanes concurrently, so that the next owner of the
// partitions does not wait for the sinks of this process.
func (s *Intake) leave(hard context.Context) {
	ctx, cancel := context.WithTimeout(hard, s.ingest.graceLeft(9))
	defer cancel()
	closed := make(chan struct{})
	if s.opt.Source == nil {
		drain(ctx, s.opt.Lanes)
		return
	}
	s.tasks.begin("closing the source", func() {
		defer close(closed)
		if s.opt.HandOver != nil {
			s.opt.HandOver(ctx, s.ingest.last)
		}
		if err := s.opt.Source.Close(ctx); err != nil { // nothing is lost: raw has all records and positions
			s.opt.Log.Warn("closing the source failed; partitions are reassigned after the session timeout", "error", err)
		}
	})
	drain(ctx, s.opt.Lanes)
	select {
	case <-closed:
	case <-ctx.Done():
	}
}

// drain asks every lane to write its open rows, and waits until they have or ctx ends.
func drain(ctx context.Context, lanes []*lane.Lane) {
	for _, l := range lanes {
		l.Drain()
	}
	for _, l := range lanes {
		select {
		case <-l.Drained():
		case <-ctx.Done():
		}
	}
}

// startOf tells the source where a partition begins. It retries until raw answers. The source's
// goroutines call it.
//
// It closes the chain first. If the chain is still open, this process was suspended and lost the
// partition without noticing. Another owner may have written since, so the end of the chain must be
// read again. Otherwise reading and the committed position would go back.
func (s *Intake) startOf(ctx context.Context, p record.Partition, genesis func(context.Context) (int64, error)) (sources.Start, error) {
	defer s.ingest.startFailures.clear(p)
	wait := retry.Backoff{Base: 200 * time.Millisecond, Max: 10 * time.Second}
	for {
		chain, head, err := s.begin(ctx, p, genesis)
		if err == nil && s.opt.Started != nil {
			err = s.opt.Started(ctx, chain, head.Next)
		}
		var cursor string
		if err == nil && s.ingest.traits.Numbered {
			head, cursor, err = s.position(ctx, chain)
		}
		if err == nil {
			s.ingest.genesis.Store(chain, head.Genesis)
			if next, ok := s.ingest.accepted.Load(chain); ok && next == head.Next {
				head.LeaderEpoch = -1
			}
			return sources.Start{Partition: chain, Next: head.Next, LeaderEpoch: head.LeaderEpoch, Stored: head.Next > head.Genesis, Cursor: cursor,
				Unconfirmed: s.opt.Gate != nil && s.ingest.traits.Numbered}, nil
		}
		if ctx.Err() == nil && s.ingest.startFailures.set(p, err) {
			s.opt.Log.Error("reading a partition's start offset from raw failed; retrying", "partition", p.String(), "error", err)
		}
		if err := retry.Sleep(ctx, wait.Next(rand.Float64())); err != nil {
			return sources.Start{}, err
		}
	}
}

// storedTimes is a storedat.Times. An error leaves a time unknown, and the source then judges by timestamps.
func (s *Intake) storedTimes(ctx context.Context, p record.Partition, offset int64) (oldest, atOffset time.Time) {
	head, err := s.opt.Raw.Head(ctx, p)
	if err != nil {
		return oldest, atOffset
	}
	oldest, _, _ = s.opt.Raw.Written(ctx, p, head.Genesis)
	atOffset, _, _ = s.opt.Raw.Written(ctx, p, offset)
	return oldest, atOffset
}

// errEarlier ends the founding of a chain, because an earlier one goes on with its records.
var errEarlier = errors.New("the partition is already stored under an earlier topic ID")

// begin opens the chain of p for writing, and returns under which name raw has it.
func (s *Intake) begin(ctx context.Context, p record.Partition, genesis func(context.Context) (int64, error)) (record.Partition, sinks.Head, error) {
	if s.ingest.traits.Numbered {
		return s.beginNumbered(ctx, p, genesis)
	}
	chain := p
	s.opt.Raw.End(p)
	head, err := s.ingest.begins.head(ctx, s.opt.Raw, p, func(ctx context.Context) (int64, error) {
		if err := s.ingest.begins.take(ctx); err != nil {
			return 0, err
		}
		earlier, ok, err := s.opt.Raw.Earlier(ctx, p)
		<-s.ingest.begins
		switch {
		case err != nil:
			return 0, err
		case ok:
			chain = earlier
			return 0, errEarlier
		}
		return genesis(ctx)
	})
	if errors.Is(err, errEarlier) {
		s.opt.Raw.End(chain)
		head, err = s.ingest.begins.head(ctx, s.opt.Raw, chain, genesis)
	}
	return chain, head, err
}

// taskGroup tracks the goroutines of an Intake by name. wait returns when all have ended. If its
// context ends first, it returns an error that names those still running.
type taskGroup struct {
	ctx     context.Context // the stream's context; its guard catches the panics of all goroutines
	mu      sync.Mutex
	running map[string]int
	ended   chan struct{} // closed when running becomes empty; nil unless wait waits
}

// begin runs f in a goroutine.
func (c *taskGroup) begin(what string, f func()) {
	c.mu.Lock()
	if c.running == nil {
		c.running = map[string]int{}
	}
	c.running[what]++
	c.mu.Unlock()
	go func() {
		defer c.end(what)
		defer guard.Catch(c.ctx)
		f()
	}()
}

func (c *taskGroup) end(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running[what]--; c.running[what] == 0 {
		delete(c.running, what)
	}
	if len(c.running) == 0 && c.ended != nil {
		close(c.ended)
		c.ended = nil
	}
}

// wait returns when no goroutine is left. If ctx ends first, it returns an error that names those
// still running.
func (c *taskGroup) wait(ctx context.Context) error {
	c.mu.Lock()
	if len(c.running) == 0 {
		c.mu.Unlock()
		return nil
	}
	if c.ended == nil {
		c.ended = make(chan struct{})
	}
	ended := c.ended
	c.mu.Unlock()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %s", guard.ErrHanging, c.list())
	}
}

func (c *taskGroup) list() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Keys(c.running)), ", ")
}
