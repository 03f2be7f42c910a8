package pipeline

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/tracing"
)

// Options is what a stream gets from its node.
type Options struct {
	Node     string // node.id
	Instance string // differs between processes with one node id
	Ordinal  int    // node.ordinal; -1 if the node has none
	SpoolDir string // for files that wait for their upload to object storage
	Grace    time.Duration
	Ingest   bool      // read the source
	Recover  bool      // write to the sinks what they have missed
	Once     bool      // read only what the source has now
	Until    time.Time // with Once, when AwaitLoad returns at the latest; zero means no limit

	Leases        *lease.Client  // for windows of recovery, and to elect the node that reports the backlog
	Shared        bool           // other nodes use the same leases, so any of them may recover any partition
	RecoveryShare func() float64 // the part of its time that recovery may use

	Peers    *liveness.View    // which other nodes have failed or left; nil without a cluster
	Notices  *notice.Board     // of changes in object stores; nil without a cluster
	Commits  *committer.Router // nil without a cluster
	Dedup    *DedupSet         // nil without a cluster
	Balancer *Balancer         // nil without a cluster
	Flow     *FlowControl      // nil: the stream is never throttled
	Host     change.Host       // nil: the stream rewrites no sink
	Control  control.Host      // nil: the stream ignores applies

	// Refused, if set, makes a refusal block the stream instead of ending Run. It is called after each attempt to
	// open the stream, with an error that matches ErrRefused, or with nil if that attempt was not refused.
	Refused func(error)

	// Admit, if set, is called before each attempt to open the stream. Its error counts as that of the attempt.
	Admit func(context.Context) error

	Metrics *Metrics
	Traces  *tracing.Tracer // nil: none
	Log     *slog.Logger
}

// DedupSet gives access to the cluster's dedup set.
type DedupSet struct {
	Proposer dedupset.Proposer
	Key      func(context.Context) ([32]byte, error)
	Stats    func() []dedupset.Stats
	Starting func() bool     // see DuplicateCheck.Starting; may be nil
	Leader   dedupset.Leader // nil: slow checks pass records unchecked
}

// client returns the name of this process for brokers and other nodes.
func (o *Options) client() string { return o.Node + "~" + o.Instance }

// ErrRefused means that a stream cannot run until an operator changes its configuration or its stores.
var ErrRefused = errors.New("refused")

// Stream opens, runs, watches and closes one stream. Create it with New; Run may be called once.
type Stream struct {
	cfg     *Config
	opt     Options
	log     *slog.Logger
	created time.Time

	mu       sync.Mutex
	open     *openStream  // nil until all stores are open
	waiting  cause        // why they are not open yet
	settled  time.Time    // when raw returned the stream's first offsets
	ended    cause        // why Run has ended
	budget   int64        // as configured
	share    float64      // of it; 0 means all
	flushAge atomic.Int64 // raw.flush.age as last reloaded, in nanoseconds; safe for concurrent use
	ahead    atomic.Int64 // bytes that the source may read ahead; safe for concurrent use
	sinks    []SinkConfig // as last tuned
	scale    float64      // of the budget and the queues, to fit the memory limit
	flow     flowState
	silence  silence
	lags     lags

	finalAges []time.Duration // with Options.Once: the longest roll age of each lane; nil until raw has everything

	budgetUnset bool // as last tuned; guarded by mu

	inherited map[string][]Finding // by sink; see Inherit
}

// New does no I/O.
func New(cfg *Config, opt Options) *Stream {
	s := &Stream{cfg: cfg, opt: opt, created: time.Now(), log: cfg.logger(opt.Log), budget: int64(cfg.Budget), budgetUnset: cfg.budgetUnset, sinks: cfg.Sinks, scale: 1}
	s.applyShare()
	return s
}

// Name returns the stream's id, which is its name unless it was renamed.
func (s *Stream) Name() string { return s.cfg.Name }

// Run opens the stream, with retries until it succeeds, and moves records until ctx ends. A panic
// in the stream's work ends this stream only.
func (s *Stream) Run(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var fault error
	ctx = guard.With(ctx, func(p *guard.Panic) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.log.Error("stream stopped because of a bug in twgd; please report it. Other streams continue; restart the node to resume this one", "panic", p.Value, "stack", string(p.Stack))
		if fault == nil {
			fault = p
			s.ended = cause{state: "stopped", reason: p.Error(), since: time.Now()}
		}
		end()
	})
	err := s.work(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err = errors.Join(fault, err); err != nil {
		s.ended = cause{state: "stopped", reason: err.Error(), since: time.Now()}
	}
	return err
}

func (s *Stream) work(ctx context.Context) error {
	defer guard.Catch(ctx)
	var reporting sync.WaitGroup
	defer reporting.Wait()
	beside, stop := context.WithCancel(ctx)
	defer stop()
	guard.Go(ctx, &reporting, func() { s.report(beside) })
	o, err := s.openStores(ctx)
	if err != nil || o == nil {
		return err
	}
	s.mu.Lock()
	s.open, s.waiting = o, cause{}
	s.applyShare()
	s.mu.Unlock()
	return errors.Join(s.move(ctx, o), o.close())
}

// move starts the workers, and runs the intake with its lanes until ctx ends and the lanes have drained. It then stops
// the remaining workers, waits for all of them, flushes what they have buffered, and leaves the control session.
func (s *Stream) move(ctx context.Context, o *openStream) error {
	draining, endDraining := context.WithCancel(context.WithoutCancel(ctx))
	defer endDraining()
	working, stopWorking := context.WithCancel(ctx)
	defer stopWorking()
	defer o.session.Leave(ctx)
	contexts := map[lifetime]context.Context{untilStop: working, untilDrained: draining}
	var running sync.WaitGroup
	for _, w := range s.workers(o) {
		if w.enabled {
			guard.Go(ctx, &running, func() { w.run(contexts[w.lifetime]) })
		}
	}
	// The tracker is not among the workers, because Begin must return before the tracker and the intake start.
	if s.opt.Once {
		o.times.Begin(ctx)
	}
	guard.Go(ctx, &running, func() { o.times.Run(working) })
	stopped := make(chan time.Time, 1)
	context.AfterFunc(working, func() { stopped <- time.Now() })
	err := o.intake.Run(ctx)
	stopWorking()
	endDraining()
	running.Wait()
	s.flush(ctx, o, s.opt.Grace/2-time.Since(<-stopped))
	return err
}

// The grace period reserves flushTime for the last writes of the quarantine. That is little, because the
// quarantine may be incomplete. A stream that has drained early waits for up to longestFlush.
const (
	flushTime    = 2 * time.Second
	longestFlush = 10 * time.Second
)

// flush writes what the quarantine has not written yet, and records the end of a single load.
func (s *Stream) flush(ctx context.Context, o *openStream, spare time.Duration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(max(spare, flushTime), longestFlush))
	defer cancel()
	if err := o.dedup.flush(ctx); err != nil {
		s.log.Warn("the latest duplicate checks were not recorded before shutdown; the audit will list their offsets", "error", err)
	}
	if err := o.misfits.Close(ctx); err != nil {
		s.log.Warn("the latest misfit counts were not stored before shutdown", "error", err)
	}
	if err := o.quarantine.Flush(ctx); err != nil {
		s.log.Warn("the quarantine was not fully written before shutdown", "error", err)
	}
	if !s.opt.Once {
		return
	}
	o.times.Finish(ctx)
	if err := o.raw.Retire(ctx); err != nil {
		s.log.Warn("the end of this run was not recorded, so raw keeps a few small objects that fence it", "error", err)
	}
}

// startupPoll is the interval at which AwaitStart checks the stream.
const startupPoll = 10 * time.Millisecond

// AwaitStart waits until Run has opened the stream's stores. It returns an error if the stream has
// stopped, if an attempt to open them has failed, or if ctx ends first. It does not wait for
// connections to the source or the sinks.
func (s *Stream) AwaitStart(ctx context.Context) error {
	for {
		switch open, why := s.state(); {
		case why.state == "stopped":
			return errors.New(join("stopped", why.reason))
		case open != nil:
			return nil
		case why.reason != "":
			return errors.New(join("not started yet; retrying", why.reason))
		case ctx.Err() != nil:
			return errors.New("still starting")
		}
		_ = retry.Sleep(ctx, startupPoll) // the state is checked once more after ctx has ended
	}
}

// openPatience is how long a command waits for a stream that is starting.
const openPatience = 10 * time.Second

// openedSoon is opened, after waiting for a stream that is starting.
func (s *Stream) openedSoon(ctx context.Context) (*openStream, error) {
	ctx, cancel := context.WithTimeout(ctx, openPatience)
	defer cancel()
	_ = s.AwaitStart(ctx) // opened reports the reason
	return s.opened()
}
