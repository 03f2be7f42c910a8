package pipeline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/internal/avrofile"
	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/retry"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/internal/misfits"
	"github.com/stream-arrow/twgd/pipeline/internal/relay"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tracing"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/fileranges"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// Options is what a stream gets from its node.
type Options struct {
	Node     string // node.id
	Instance string // differs between processes with one node id
	Ordinal  int    // node.ordinal; -1 if the node has none
	SpoolDir string // for files that wait for their upload to object storage
	Grace    time.Duration
	Ingest   bool // read the source
	Recover  bool // write to the sinks what they have missed
	Once     bool // read only what the source has now

	Leases        *lease.Client  // for windows of recovery, and to elect the node that reports the backlog
	Shared        bool           // other nodes use the same leases, so any of them may recover any partition
	RecoveryShare func() float64 // the part of its time that recovery may use

	Dedup *DedupSet    // nil without a cluster
	Flow  *FlowControl // nil: the stream is never throttled

	Metrics *Metrics
	Traces  *tracing.Tracer // nil: none
	Log     *slog.Logger
}

// DedupSet gives access to the cluster's dedup set.
type DedupSet struct {
	Proposer dedupset.Proposer
	Key      func(context.Context) ([32]byte, error)
	Stats    func() []dedupset.Stats
	Starting func() bool // see DuplicateCheck.Starting; may be nil
}

// client returns the name of this process for brokers and other nodes.
func (o *Options) client() string { return o.Node + "~" + o.Instance }

// ErrRefused means that a stream cannot run with its configuration, so retries are useless.
var ErrRefused = errors.New("refused")

// Stream opens, runs, watches and closes one stream. Create it with New; Run may be called once.
type Stream struct {
	cfg *Config
	opt Options
	log *slog.Logger

	mu      sync.Mutex
	open    *openStream  // nil until all stores are open
	waiting cause        // why they are not open yet
	settled time.Time    // when raw returned the stream's first offsets
	ended   cause        // why Run has ended
	budget  int64        // as configured
	share   float64      // of it; 0 means all
	ahead   atomic.Int64 // bytes that the source may read ahead; safe for concurrent use
	sinks   []SinkConfig // as last tuned
	scale   float64      // of the budget and the queues, to fit the memory limit
	flow    flowState
	silence silence
	lags    lags

	finishing bool // with Options.Once: raw has everything
}

// openStream holds the parts of an open stream.
type openStream struct {
	name    string
	raw     *raw.Store
	relay   *relay.Relay      // nil unless raw is only the state of a stream without records
	bucket  objstore.Bucket   // raw's
	source  sources.Source    // nil if the node only recovers
	chains  *recovery.Scanner // nil if recovery covers only the assigned partitions
	intake  *Intake
	lanes   []*lane.Lane
	agents  []*recovery.Agent
	sinks   []sinks.Sink
	rejects *rejectLog
	misfits *misfits.Ledger
	dedup   *deduplication // nil without dedup
	tables  *derivation    // nil without derived tables
	schemas *schema.Keeper // nil if records name no schema
	pausing sync.Mutex     // held while pause markers are applied
	dropped sync.Map       // partitions of which raw has nothing left that this process has to delete
	shared  bool           // other nodes recover too, under leases that they share
}

// aheadPart is the part of the budget that a source may read ahead: one in so many bytes.
const aheadPart = 4

// New does no I/O.
func New(cfg *Config, opt Options) *Stream {
	s := &Stream{cfg: cfg, opt: opt, log: opt.Log.With("stream", cfg.Name), budget: int64(cfg.Budget), sinks: cfg.Sinks, scale: 1}
	s.applyShare()
	return s
}

// Name returns the stream's name in the configuration.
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
			s.ended = cause{"stopped", p.Error(), time.Now()}
		}
		end()
	})
	err := s.work(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err = errors.Join(fault, err); err != nil {
		s.ended = cause{"stopped", err.Error(), time.Now()}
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

// move runs the intake with its lanes, and concurrently recovery, the quarantine, the keeping of raw,
// and copies of schemas.
func (s *Stream) move(ctx context.Context, o *openStream) error {
	beside, stop := context.WithCancel(context.WithoutCancel(ctx)) // ends later than ctx, because draining lanes still report rejects and coverage
	defer stop()
	recovering, stopRecovery := context.WithCancel(ctx)
	defer stopRecovery()
	var running sync.WaitGroup
	guard.Go(ctx, &running, func() { s.recover(recovering, o) })
	guard.Go(ctx, &running, func() { s.followPauses(recovering, o) })
	guard.Go(ctx, &running, func() { o.rejects.quarantine.Run(beside) })
	guard.Go(ctx, &running, func() { o.rejects.follow(beside, o.covered) })
	guard.Go(ctx, &running, func() { o.raw.Run(beside) })
	guard.Go(ctx, &running, func() { o.raw.Duplicates().Run(beside) })
	if s.opt.Ingest {
		guard.Go(ctx, &running, func() { s.adopt(recovering, o) })
		guard.Go(ctx, &running, func() { s.retain(recovering, o) })
		guard.Go(ctx, &running, func() { s.expire(recovering, o) })
		guard.Go(ctx, &running, func() { s.forgetter(o).Run(recovering) })
	}
	if s.opt.Ingest && s.opt.Flow != nil {
		guard.Go(ctx, &running, func() { s.regulate(recovering, o) })
	}
	if slices.ContainsFunc(s.cfg.Sinks, func(c SinkConfig) bool { return c.Options.Typed() }) {
		guard.Go(ctx, &running, func() { o.misfits.Run(beside) })
	}
	if o.schemas != nil {
		guard.Go(ctx, &running, func() { o.schemas.Run(beside) })
	}
	err := o.intake.Run(ctx)
	stopRecovery()
	stop()
	running.Wait()
	s.flush(ctx, o)
	return err
}

// flushTime limits the last writes of the quarantine. It is short, because the quarantine may be
// incomplete.
const flushTime = 2 * time.Second

// flush writes what the quarantine has not written yet.
func (s *Stream) flush(ctx context.Context, o *openStream) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTime)
	defer cancel()
	if err := o.misfits.Flush(ctx); err != nil {
		s.log.Warn("the latest misfit counts were not stored before shutdown", "error", err)
	}
	if err := o.rejects.quarantine.Flush(ctx); err != nil {
		s.log.Warn("the quarantine was not fully written before shutdown", "error", err)
	}
}

// openStores opens raw, the source and the sinks. It retries until it succeeds, is refused, or ctx
// ends.
func (s *Stream) openStores(ctx context.Context) (*openStream, error) {
	wait := retry.Backoff{Base: 500 * time.Millisecond, Max: 15 * time.Second}
	for {
		o, err := s.tryOpen(ctx)
		switch {
		case err == nil:
			return o, nil
		case ctx.Err() != nil:
			return nil, nil
		case errors.Is(err, avrofile.ErrDamaged):
			return nil, fmt.Errorf("stream %s %w to start: %w; `twgd raw verify` lists the corrupt data", s.cfg.Name, ErrRefused, err)
		case errors.Is(err, ErrRefused):
			return nil, err
		case errors.Is(err, objstore.ErrPermission) || errors.Is(err, objstore.ErrLocked):
			return nil, fmt.Errorf("stream %s %w to start: %w", s.cfg.Name, ErrRefused, err)
		}
		s.mu.Lock()
		first := s.waiting.reason == ""
		if first {
			s.waiting.since = time.Now()
		}
		s.waiting.state, s.waiting.reason = "waiting", objstore.Describe(err)
		s.mu.Unlock()
		if first {
			s.log.Error("the stream cannot start yet; retrying", "error", err)
		}
		if sleep(ctx, wait.Next(rand.Float64())) != nil {
			return nil, nil
		}
	}
}

func (s *Stream) tryOpen(ctx context.Context) (_ *openStream, err error) {
	o := &openStream{name: s.cfg.Name}
	defer func() {
		if err == nil {
			return
		}
		if o.source != nil {
			err = errors.Join(err, o.source.Close(ctx))
		}
		err = errors.Join(err, o.close())
	}()
	if o.bucket, err = objstore.Open(ctx, string(s.cfg.Raw.To), objstore.Options{SpoolDir: s.opt.SpoolDir}); err != nil {
		return nil, fmt.Errorf("opening raw: %w", err)
	}
	_, exclusive := o.bucket.Local()
	exclusive = exclusive && !s.cfg.Raw.Shared
	o.shared = !exclusive && (s.opt.Shared || !s.opt.Ingest)
	if err := s.openRaw(ctx, o, exclusive); err != nil {
		return nil, err
	}
	if o.rejects, err = s.openRejects(ctx, o.bucket, o.raw.Duplicates()); err != nil {
		return nil, err
	}
	if o.dedup, err = s.openDedup(o); err != nil {
		return nil, err
	}
	o.misfits = misfits.NewLedger(misfits.Store{Bucket: o.bucket, Stream: s.cfg.Name}, s.opt.client(), s.log)
	if err := s.cfg.checkFormerTables(ctx, o.bucket); err != nil {
		return nil, err
	}
	if o.tables, err = s.cfg.openTables(o.bucket, o.raw, false); err != nil {
		return nil, fmt.Errorf("stream %s %w to start: %w", s.cfg.Name, ErrRefused, err)
	}
	if s.cfg.Sole() {
		if err := s.openRelay(o); err != nil {
			return nil, err
		}
	}
	for i := range s.cfg.Sinks {
		if err := s.openLane(ctx, o, &s.cfg.Sinks[i]); err != nil {
			return nil, err
		}
	}
	if err := s.applyPauses(ctx, o); err != nil {
		return nil, err
	}
	o.schemas = s.schemaKeeper(o.bucket)
	o.intake = NewIntake(IntakeOptions{
		Stream: s.cfg.Name, Source: o.source, Raw: o.records(), Lanes: o.lanes, Duplicates: o.dedup.check(o.rejects), Schemas: o.schemas,
		Flush: s.cfg.flush(), Together: !exclusive && o.relay == nil, HandOver: o.handOver(), Started: s.switchPlans(o), Gate: o.gate(), Prompt: s.cfg.perRecord(),
		Budget: int64(s.cfg.Budget), Grace: max(s.opt.Grace-flushTime, s.opt.Grace/2), Metrics: s.opt.Metrics, Traces: s.opt.Traces, Log: s.log,
	})
	s.openRecovery(o, exclusive)
	return o, nil
}

// schemaKeeper returns what keeps the schemas that records name, or nil if they name none. Records do
// not wait for a registry that cannot be used.
func (s *Stream) schemaKeeper(bucket objstore.Bucket) *schema.Keeper {
	keeper, err := s.cfg.Decode.Keeper(bucket, s.cfg.Name, s.log)
	if err != nil {
		s.log.Error("schemas are not being copied to raw; fix the registry configuration and restart the node", "error", err)
	}
	return keeper
}

// gather is how long a commit waits for those that began with it: little beside the time of a request.
const gather = 10 * time.Millisecond

// openRaw opens raw and, if the node ingests, the source. A node that only recovers writes no records,
// but it takes over partitions that no node reads any more.
func (s *Stream) openRaw(ctx context.Context, o *openStream, exclusive bool) (err error) {
	if !s.opt.Ingest && exclusive {
		return fmt.Errorf("stream %s %w to start: a node in recovery mode needs a shared raw store, and only one process can use %s",
			s.cfg.Name, ErrRefused, s.cfg.Raw.To)
	}
	options := s.cfg.RawOptions(o.bucket)
	options.Node, options.SpoolDir, options.Log = s.opt.Node, s.opt.SpoolDir, s.log
	if o.raw, err = openCurrent(ctx, options); err == nil {
		err = relay.CheckStore(ctx, o.bucket, s.cfg.Name, s.cfg.Sole(), true)
	}
	if err != nil || !s.opt.Ingest {
		return err
	}
	o.source, err = s.cfg.Source.Options.New(s.sourceDeps(o, exclusive))
	return err
}

// firstStart asks raw for the stream's first offsets. The source retries slowly, and reports the error.
func (s *Stream) firstStart(r *raw.Store) func(context.Context, string, map[record.Partition]int64) (map[record.Partition]int64, error) {
	return func(ctx context.Context, cluster string, starts map[record.Partition]int64) (map[record.Partition]int64, error) {
		stored, err := r.Found(ctx, cluster, starts)
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil && s.settled.IsZero() {
			s.settled = time.Now()
		}
		return stored, err
	}
}

// openLane makes a sink and its lane. It does not connect, so a sink that is down delays nothing
// else.
func (s *Stream) openLane(ctx context.Context, o *openStream, c *SinkConfig) error {
	sink, err := s.cfg.newSink(ctx, o.bucket, c, sinkUse{spoolDir: s.opt.SpoolDir, queue: s.scaled(c.Queue), log: s.log, notDurable: c.relaxed, resumes: s.resumes(o, c.Name)})
	if err != nil {
		return fmt.Errorf("sink %s: %w", c.Name, err)
	}
	o.sinks = append(o.sinks, sink)
	count := sinks.Rows(sink.Count)
	ranges := s.cfg.ranges(o.bucket, o.raw, sink, c.Name)
	writeOnly, shared := sink.Traits().WriteOnly, s.sharing(o)
	if ranges != nil || writeOnly {
		count = nil
	}
	if writeOnly { // only the owner of a partition can note its coverage
		shared = nil
	}
	var values *schema.Values
	if c.Options.Typed() {
		values = s.cfg.valuesFor(o.bucket, c)
		values.Log = s.log
	}
	options := lane.Options{
		Stream: s.cfg.Name, Name: c.Name, Sink: sink, Raw: o.records(), Ranges: ranges, Roll: c.Options.CommitAt(),
		Deadline: time.Duration(c.Deadline), Shared: shared, WriteOnly: writeOnly, Queue: s.scaled(c.Queue), MaxRecord: int64(c.MaxRecord),
		Report:     func(ctx context.Context, list []sinks.Reject) error { return o.rejects.report(ctx, c.Name, list) },
		Accepts:    s.cfg.acceptRejects(o.bucket, c, sink),
		Admit:      s.cfg.admits(o.bucket, c.Name, sink),
		Covered:    func(p record.Partition, set record.SpanSet) { o.raw.NoteCoverage(p, c.Name, set) },
		Noted:      o.noted(c.Name),
		Duplicates: recovery.LeaveOut(o.raw.Duplicates(), o.rejects.index, c.Name, count, s.log),
		Values:     values, Table: o.tables.tap(c.Name), NotDurable: c.relaxed, Misfits: o.misfits, Traces: s.opt.Traces,
		Metrics: s.opt.Metrics.Lanes, Log: s.log,
	}
	if o.relay != nil {
		options.Moved, options.Prompt = o.relay.Notify, s.cfg.perRecord()
	}
	l := lane.New(options)
	if o.lanes = append(o.lanes, l); o.relay != nil {
		o.relay.Attach(l)
	}
	return nil
}

// noted returns what reads the coverage of a table that the owner of a partition has noted.
func (o *openStream) noted(sink string) func(context.Context, record.Partition) (record.SpanSet, error) {
	return func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
		return o.raw.NotedCoverage(ctx, p, sink)
	}
}

// covered returns what a lane knows to be in its sink.
func (o *openStream) covered(sink string, p record.Partition) (set record.SpanSet) {
	for _, l := range o.lanes {
		if l.Name() == sink {
			set, _ = l.Coverage(p)
		}
	}
	return set
}

// ranges returns the reservations of offsets for the files of a sink, or nil if it writes no files.
func (c *Config) ranges(bucket objstore.Bucket, r *raw.Store, sink sinks.Sink, name string) sinks.FileRanges {
	if !sink.Traits().Files {
		return nil
	}
	return fileranges.New(fileranges.Options{Raw: r, Bucket: bucket, Stream: c.Name, Sink: name, Cell: int64(c.Recovery.Window)})
}

func (o *openStream) close() (err error) {
	for _, s := range o.sinks {
		err = errors.Join(err, s.Close())
	}
	if o.raw != nil {
		err = errors.Join(err, o.raw.Close())
	}
	err = errors.Join(err, o.rejects.close(), o.tables.close())
	if o.bucket != nil {
		err = errors.Join(err, o.bucket.Close())
	}
	return err
}

// SetShare sets the part of its byte budget that the stream may use, above 0 and at most 1. It may
// be called at any time.
func (s *Stream) SetShare(share float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.share = share
	s.applyShare()
}

// applyShare passes the share to the source and to the intake, if there is one. The caller holds mu.
func (s *Stream) applyShare() {
	budget := s.allowedBudget()
	s.ahead.Store(budget / aheadPart)
	if s.open != nil {
		s.open.intake.Budget(budget)
		s.limitLanes()
	}
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
