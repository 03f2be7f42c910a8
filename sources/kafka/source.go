// Package kafka is the source that reads topics of Apache Kafka and compatible brokers.
//
// The client library handles connections and group membership. This package decides what is
// fetched, and from which offset. Only raw determines a partition's position; nothing else may move
// it: no reset after an offset out of range, no rewind after a truncation, no new topic of the same
// name. Records must also arrive exactly as they are in the log. The library's own records hold
// time in nanoseconds, which overflows for absurd timestamps.
//
// The goroutines are:
//
//	watch    asks for leaders, topic ids and the cluster's id every few seconds
//	member   holds the membership in the group, and fetches nothing
//	evict    removes the members of nodes that have failed
//	tend     one per partition: finds the first offset, and compares the log with what was read
//	fetcher  one per broker: keeps one request in flight, and its results compressed
//	decode   one per four cores: decodes batches, a few ahead of the receiver; a partition has one at a time
//
// They share the state under Source.mu. None of them holds it while it waits.
package kafka

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/client/kafkaconn"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/vnet"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
)

// ErrClosed is returned by Next after Close.
var ErrClosed = errors.New("the source is closed")

// Intervals and timeouts that need no configuration.
const (
	refreshEvery   = 5 * time.Second        // maximum age of leaders, topic ids and lists of topics
	refreshAfter   = 100 * time.Millisecond // minimum pause between two requests for them
	recheckEvery   = 5 * time.Second        // interval at which a held partition is checked
	endsEvery      = time.Second            // interval at which the ends of the logs are reported
	leaderWithin   = 15 * time.Second       // maximum time for an election, after which a partition without a leader is held
	heartbeatEvery = time.Second            // a member learns of a rebalance from its next heartbeat
	admitWithin    = time.Minute            // maximum time to compare a cluster with raw
	revokeBound    = 10 * time.Second       // maximum time that a revocation waits for the receiver
)

// Source implements sources.Source.
type Source struct {
	o     Options
	wire  *wire
	gate  sources.Gate
	ctx   context.Context // ends with Close
	guard context.Context // context of Open, for guard.Go
	stop  context.CancelFunc
	nudge chan struct{} // wakes watch
	run   sync.WaitGroup

	accepted *string // the real cluster id that admit has last passed; only watch uses it

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at every change of the state below

	cluster string           // cluster id in record.Partition; empty until a broker has answered
	topics  map[string]topic // topics of the stream, as last seen
	missing map[key]int      // configured topics and partitions that do not exist: how often in a row
	fixed   map[record.Partition]int64

	subscription *subscription // nil if the source has no store

	hindered [obstacles]string // why nothing is read; empty where it is no reason
	failures int               // consecutive ones to reach the brokers
	reached  time.Time         // when the last outage ended
	refusals int               // consecutive errors of the group
	admitted *member           // the last one that the group has assigned partitions to, or none on purpose
	orphans  []key             // that the group has taken, until a broker answers

	unauthorized map[string]bool // topics that are reported as denied

	parts    map[key]*part
	order    []*part // parts by topic and number; nil if it has to be made again, see sorted
	epochs   uint64
	fetchers map[int32]*fetcher
	member   *member
	name     string         // of members that join, see sources.Deps.Member; empty if they have none
	commits  map[key]commit // committed offsets of the group, as of the last assignment

	pending []*chunk // fetched, in the order of arrival
	ready   []decoded
	waiting int64 // bytes of ready
	events  []sources.Event
	ends    bool // an end has moved since the last report
	endsAt  time.Time
	paused  bool
	closed  bool

	reserved  int64 // for the pieces that are being decoded
	receiving bool  // the last call of Next has found nothing to return
}

var _ sources.Source = (*Source)(nil)

type decoded struct {
	part  *part
	batch *record.Batch
}

// New creates a source. It reads the files named in the options, but does not connect.
func New(o Options) (*Source, error) {
	if err := o.complete(); err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	// An idle client refreshes its metadata after some minutes, which may be before Open has chosen the network.
	w, err := newWire(vnet.With(context.Background(), vnet.Undecided{}), &o)
	if err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	return &Source{
		o: o, wire: w, ctx: ctx, stop: stop, nudge: make(chan struct{}, 1), changed: make(chan struct{}),
		missing: map[key]int{}, unauthorized: map[string]bool{}, parts: map[key]*part{}, fetchers: map[int32]*fetcher{}, commits: map[key]commit{},
	}, nil
}

func newWire(ctx context.Context, o *Options) (*wire, error) {
	to := o.connection()
	to.ClientID, to.Log, to.Dial = o.Client, o.Log, o.Dial
	connector, err := kafkaconn.New(to)
	if err != nil {
		return nil, err
	}
	connector.UseNetworkOf(ctx)
	cl, err := connector.Client()
	if err != nil {
		return nil, err
	}
	w := &wire{Client: cl, connector: connector, noEpochs: !o.LeaderEpochs}
	if o.committed() {
		w.isolation = 1
	}
	return w, nil
}

// Traits implements sources.Source.
func (s *Source) Traits() sources.Traits { return sources.Traits{Kind: "kafka", Replayable: true} }

// Open starts connecting and returns at once. If a broker is unreachable, Next reports it, and the
// source keeps trying.
func (s *Source) Open(ctx context.Context, gate sources.Gate) error {
	s.gate, s.guard = gate, ctx
	s.wire.connector.UseNetworkOf(ctx)
	s.spawn(s.watch)
	for range s.o.decoders(runtime.GOMAXPROCS(0)) {
		s.spawn(s.decode)
	}
	s.spawn(s.begin)
	if s.o.Alone && s.o.Group != "" {
		s.spawn(s.watchAlone)
	}
	return nil
}

// spawn runs f in a goroutine that Close waits for.
func (s *Source) spawn(f func()) { guard.Go(s.guard, &s.run, f) }

// Next implements sources.Source. Events about assignments come first, in order, then records.
func (s *Source) Next(ctx context.Context) (sources.Event, error) {
	for {
		s.mu.Lock()
		e, wait := s.take(time.Now())
		if e == nil && !s.receiving && len(s.pending) > 0 {
			s.notify() // the decoder may be waiting for demand
		}
		s.receiving = e == nil
		changed, closed := s.changed, s.closed
		s.mu.Unlock()
		switch {
		case e != nil:
			return e, nil
		case closed:
			return nil, ErrClosed
		}
		if err := sleep(ctx, wait, changed); err != nil {
			return nil, err
		}
	}
}

// take returns the next event if there is one. Otherwise it returns how long to wait for it, with 0
// for until something changes.
func (s *Source) take(now time.Time) (sources.Event, time.Duration) {
	if len(s.events) > 0 {
		e := s.events[0]
		s.events = s.events[1:]
		return e, 0
	}
	if len(s.ready) > 0 && !s.paused {
		return s.takeReady(), 0
	}
	if !s.ends {
		return nil, 0
	}
	if wait := s.endsAt.Add(endsEvery).Sub(now); wait > 0 {
		return nil, wait
	}
	return s.takeEnds(now), 0
}

func (s *Source) takeReady() sources.Event {
	e := sources.Polled{Batches: make([]*record.Batch, len(s.ready))}
	for i, d := range s.ready {
		e.Batches[i] = d.batch
		d.part.next, d.part.nextEpoch = d.batch.Next, d.batch.LeaderEpoch
	}
	clear(s.ready)
	s.ready, s.waiting = s.ready[:0], 0
	s.notify()
	return e
}

func (s *Source) takeEnds(now time.Time) sources.Event {
	e := sources.Ends{Ends: map[record.Partition]int64{}}
	for _, p := range s.sorted() {
		if p.assigned && !p.leaving && p.end >= 0 {
			e.Ends[p.id] = p.end
		}
	}
	if len(s.o.Partitions) == 0 {
		e.Topics = make(map[string]int, len(s.topics))
		for name, t := range s.topics {
			e.Topics[name] = len(t.partitions)
		}
	}
	s.ends, s.endsAt = false, now
	return e
}

// Pause implements sources.Source. Fetching continues until the read-ahead is full, so that Resume
// is quick.
func (s *Source) Pause() { s.setPaused(true) }

// Resume ends Pause.
func (s *Source) Resume() { s.setPaused(false) }

func (s *Source) setPaused(v bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = v
	s.notify()
}

// Buffered implements sources.Source.
func (s *Source) Buffered() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.fetchers {
		bytes += f.buffered
	}
	return bytes + s.waiting + s.reserved
}

// Close implements sources.Source. It does not report revocations, because the caller has already
// flushed and committed.
func (s *Source) Close(ctx context.Context) error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	m := s.member
	s.notify()
	s.mu.Unlock()
	s.stop() // before leaving the group, so that no goroutine adopts partitions again
	var err error
	if m != nil {
		err = m.leave(ctx)
	}
	s.run.Wait()
	s.wire.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.discard(s.sorted()...)
	if err != nil {
		return fmt.Errorf("leaving group %s: %w", s.o.Group, err)
	}
	return nil
}

// notify wakes all goroutines that wait for a change.
func (s *Source) notify() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// tell queues an event. Consecutive assignments become one event.
func (s *Source) tell(e sources.Event) {
	if a, ok := e.(sources.Assigned); ok && len(s.events) > 0 {
		if last, ok := s.events[len(s.events)-1].(sources.Assigned); ok {
			last.Partitions = append(last.Partitions, a.Partitions...)
			s.events[len(s.events)-1] = last
			return
		}
	}
	s.events = append(s.events, e)
	s.notify()
}

// sleep waits until d has passed, if d is not 0, or until changed is closed. It returns the error
// of ctx.
func sleep(ctx context.Context, d time.Duration, changed <-chan struct{}) error {
	var due <-chan time.Time
	if d > 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		due = t.C
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changed:
	case <-due:
	}
	return nil
}
