// Package quorum runs Raft: one server that holds the replicated tables. It corrects defaults of
// the library that could lose data or stop the cluster; docs/internals/adr/0014-raft-as-we-use-it.md lists
// them. Package cluster decides which server has a vote, and this package carries the change out.
package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm"
)

var (
	// ErrUnknown says that a command may have been committed, or may be later. The caller repeats
	// it: commands are idempotent by the id of their request.
	ErrUnknown = errors.New("the outcome is unknown")
	// ErrTooLarge says that a command exceeds what one entry of the log holds. It was not proposed.
	ErrTooLarge = fsm.ErrTooLarge
	// ErrDiskFull says that this server's disk has no room. Nothing was proposed.
	ErrDiskFull = errors.New("the raft disk is full")
	// ErrDiskHangs says that a write to this server's disk does not end, so another server should
	// lead. Nothing was proposed, unless the error is ErrUnknown too.
	ErrDiskHangs = errors.New("the raft disk is unresponsive")
	// ErrClosed says that the server has been closed. Nothing was proposed.
	ErrClosed = errors.New("the raft server is closed")
	// ErrRefused says that a change would break a rule that keeps the quorum alive. It was not
	// proposed.
	ErrRefused = errors.New("membership change refused")
)

// ErrNotLeader means that this server does not lead, and names the leader if it is known. Nothing
// was proposed.
type ErrNotLeader struct{ Leader string } // a server id, empty where unknown

func (e ErrNotLeader) Error() string {
	if e.Leader == "" {
		return "not the leader; leader unknown"
	}
	return "not the leader; the leader is " + e.Leader
}

// Options of one server.
type Options struct {
	Dir       string           // <data_dir>/raft, where Create has made an id
	FSM       *fsm.FSM         // fresh
	Stream    raft.StreamLayer // connections between servers: the addresses that it dials are server ids. Closed by Close
	Transport raft.Transport   // instead of Stream: a whole transport, its addresses are server ids
	Log       *slog.Logger     // nil: slog.Default
	Limits    Limits
}

// Limits bound what Raft keeps. Zero values mean the defaults. If the last snapshot is larger than
// Snapshot, its size counts instead, and a quarter of it instead of Trailing, if that is more. So
// the log is at most one and a quarter times as large as the tables, and twice while a server
// catches up.
type Limits struct {
	Snapshot int64 // bytes of log after which a snapshot is taken; default 8 MiB
	Trailing int64 // bytes of log kept behind a snapshot for servers that lag; default 8 MiB
	Cache    int64 // bytes of recent entries kept in memory; default 8 MiB
}

// State is what a server knows of itself and of its quorum at one moment.
type State struct {
	ID              string
	Role            membership.Role // in the latest configuration
	Leader          bool            // leads, as far as it knows
	Ready           bool            // leads, and has applied all that it held when it was elected
	LeaderID        string          // empty where unknown
	Term            uint64
	LastIndex       uint64 // of the last entry held
	LastTerm        uint64
	Applied         uint64
	Servers         []membership.Server // the latest configuration
	ConfigIndex     uint64              // of the latest configuration
	ConfigCommitted bool
	DiskFull        bool
	DiskHangs       bool  // a write has not ended for some time: it neither leads nor follows
	Failed          error // the disk failed otherwise: the server is of no use until it is opened again
}

// Follower is what a leader knows of another server.
type Follower struct {
	Contact   time.Time // when it last answered; zero: never. Of this process's monotonic clock
	LastIndex uint64    // the end of its log then
}

// Meta describes a snapshot.
type Meta struct {
	Index, Term uint64
	Size        int64 // bytes
}

// Disk is what lies in a raft directory.
type Disk struct {
	ID           string // name~disk id; empty where nothing was made yet
	Name, DiskID string
	HasState     bool // has a term, a log or snapshots; false where snapshots do not reach the log's first entry
	LastIndex    uint64
	LastTerm     uint64
	Servers      []membership.Server // the latest configuration that it holds
	Broken       string              // why what lies there counts as an empty disk; nothing else is set then
}

const (
	heartbeat = time.Second // without a message of the leader for one to two of these, a server stands for election
	maxBatch  = 256         // entries in one request, one commit to disk, one call of the tables
	never     = 10 * 365 * 24 * time.Hour
)

// config is raft's configuration. docs/internals/adr/0014-raft-as-we-use-it.md gives the reasons.
func config(id string, log hclog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(id)
	c.Logger = log
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = heartbeat, heartbeat, heartbeat
	c.MaxAppendEntries = maxBatch
	c.BatchApplyCh = true
	c.ShutdownOnRemove = false
	c.SnapshotInterval, c.SnapshotThreshold = never, math.MaxUint64
	c.TrailingLogs = 0
	c.NoLegacyTelemetry = true
	return c
}

// Quorum is one running server. All methods are safe for concurrent use.
//
// Raft's futures know no context, and answer only while its main loop runs. So a goroutine waits
// for each of them, and Close waits for those goroutines: it first refuses new calls, then lets
// every write fail, so that a leader steps down and all open futures are answered, and then stops
// Raft.
type Quorum struct {
	id         string
	began      time.Time // of uptime
	limits     Limits
	log        *logger
	disk       *disk
	health     *diskHealth
	logs       *logStore
	transport  *transport
	machine    *stateMachine
	raft       *raft.Raft
	bell       *notifier
	gate       *proposalGate
	leaderTerm atomic.Pointer[leaderTerm] // while this server leads and has applied all that it held when it began to
	changes    chan struct{}              // holds a token while a change of the configuration, a handover or a restore is open

	open    sync.WaitGroup // futures that are waited for
	running sync.WaitGroup // goroutines of our own
	stop    context.CancelFunc
	ctx     context.Context
	closing sync.Once
	closed  chan struct{}
	err     error // of Close; read once closed is
}

// Open starts the server that Create has made in the directory. A server without state waits for a
// leader or for Bootstrap.
func Open(o Options) (*Quorum, error) {
	log := newLogger(o.Log)
	d, err := openDisk(o.Dir, log)
	if err != nil {
		return nil, err
	}
	return start(o, d, log)
}

func (o Options) wire(log *logger) (wire, error) {
	if o.Transport == nil {
		return overStream(o.Stream, log), nil
	}
	if w, ok := o.Transport.(wire); ok {
		return w, nil
	}
	return nil, errors.New("the transport does not support pre-vote or closing")
}

func (l Limits) filled() Limits {
	set := func(n *int64) {
		if *n == 0 {
			*n = 8 << 20
		}
	}
	set(&l.Snapshot)
	set(&l.Trailing)
	set(&l.Cache)
	return l
}

// start takes over the disk, and closes it if the server cannot start.
func start(o Options, d *disk, log *logger) (*Quorum, error) {
	q := &Quorum{began: time.Now(), limits: o.Limits.filled(), log: log, disk: d, bell: newNotifier(), gate: newProposalGate(),
		changes: make(chan struct{}, 1), closed: make(chan struct{})}
	q.ctx, q.stop = context.WithCancel(context.Background())
	q.health = newDiskHealth(q.bell.ring)
	if err := q.assemble(o); err != nil {
		q.stop()
		return nil, errors.Join(fmt.Errorf("starting raft: %w", naming(err)), d.close())
	}
	q.running.Go(q.watch)
	q.running.Go(q.takeSnapshots)
	q.running.Go(q.watchRoom)
	return q, nil
}

func (q *Quorum) assemble(o Options) error {
	found, l, err := q.disk.inspect()
	if err != nil {
		return err
	}
	if q.id = found.ID; q.id == "" {
		return fmt.Errorf("%s has no server id %s", q.disk.dir, l.broken)
	}
	if q.logs, err = newLogStore(q.disk.logs, q.health, q.limits, l, q.bell.ring); err != nil {
		return err
	}
	inner, err := o.wire(q.log)
	if err != nil {
		return err
	}
	q.machine = &stateMachine{FSM: o.FSM, ring: q.bell.ring, moved: make(chan struct{}, 1)}
	q.transport = newTransport(inner, q.id, q.health, q.logs, q.leader)
	return q.startRaft()
}

// startRaft starts Raft with its stores and its transport.
func (q *Quorum) startRaft() (err error) {
	started := make(chan struct{})
	votes := newVoteStore(q.disk.kv, q.health)
	votes.sole = func() bool { <-started; return q.onlyVoter() } // not called before: NewRaft does not change the term
	snapshots := &snapshotStore{SnapshotStore: q.disk.snaps, dir: q.disk.dir, logs: q.logs, health: q.health}
	q.raft, err = raft.NewRaft(config(q.id, q.log), q.machine, q.logs, votes, snapshots, q.transport)
	if err != nil {
		return errors.Join(err, q.disk.verify(), q.transport.Close())
	}
	close(started)
	q.logs.loaded()
	q.raft.RegisterObserver(raft.NewObserver(nil, false, q.observe))
	q.transport.start()
	return nil
}

// observe is called by Raft at an event, and must not block.
func (q *Quorum) observe(o *raft.Observation) bool {
	switch o.Data.(type) {
	case raft.RaftState, raft.LeaderObservation, raft.PeerObservation:
		q.bell.ring()
	}
	return false
}

func (q *Quorum) leader() raft.ServerID {
	_, id := q.raft.LeaderWithID()
	return id
}

// onlyVoter reports whether this server is the only voter.
func (q *Quorum) onlyVoter() bool {
	voters := 0
	for _, s := range q.servers() {
		if s.Voter {
			voters++
		}
	}
	return voters == 1 && q.role() == membership.Voter
}

// Close stops the server after it has answered all open calls. If ctx ends first, Close returns and
// the rest ends later.
func (q *Quorum) Close(ctx context.Context) error {
	q.closing.Do(func() { go q.shut() })
	select {
	case <-q.closed:
		return q.err
	case <-ctx.Done():
		return fmt.Errorf("closing the raft server: %w", ctx.Err())
	}
}

func (q *Quorum) shut() {
	q.gate.shut()
	q.health.halt()
	err := q.transport.Close()
	q.stop()
	// A leader steps down if it cannot store an entry.
	q.open.Go(func() { q.raft.Apply(nil, 0).Error() })
	q.running.Wait()
	q.gate.drain()
	q.open.Wait()
	err = errors.Join(err, q.raft.Shutdown().Error(), q.disk.close())
	q.err = err
	close(q.closed)
}

// notifier signals a change to waiting calls, and to the listener of Changed.
type notifier struct {
	out chan struct{}
	mu  struct {
		sync.Mutex
		next chan struct{} // closed at the next ring
	}
}

func newNotifier() *notifier {
	b := &notifier{out: make(chan struct{}, 1)}
	b.mu.next = make(chan struct{})
	return b
}

func (b *notifier) ring() {
	b.mu.Lock()
	close(b.mu.next)
	b.mu.next = make(chan struct{})
	b.mu.Unlock()
	select {
	case b.out <- struct{}{}:
	default:
	}
}

// wait returns a channel that the next ring closes.
func (b *notifier) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.next
}

// State is cheap enough for each check-in and each answer.
func (q *Quorum) State() State {
	last := q.logs.lastEntry()
	config := q.logs.config()
	o := q.readyTerm()
	full, failed := q.health.look()
	leads, leader, hangs := q.raft.State() == raft.Leader, string(q.leader()), q.health.hangs()
	if hangs { // raft's main loop waits for the disk: what it says of leaders is of before
		leads, leader = false, ""
	}
	return State{
		ID:              q.id,
		Role:            q.role(),
		Leader:          leads,
		Ready:           o != nil && leads,
		LeaderID:        leader,
		Term:            q.raft.CurrentTerm(),
		LastIndex:       last.index,
		LastTerm:        last.term,
		Applied:         q.raft.AppliedIndex(),
		Servers:         q.servers(),
		ConfigIndex:     config,
		ConfigCommitted: config <= max(q.raft.CommitIndex(), q.logs.boundary().index),
		DiskFull:        full,
		DiskHangs:       hangs,
		Failed:          failed,
	}
}

// Changed receives a token after a change of leadership, readiness, configuration or disk. Changes
// of indexes alone send none. It is for one listener.
func (q *Quorum) Changed() <-chan struct{} { return q.bell.out }

// Follower is the last contact with another server. A leader has contact with each one within a
// fraction of a second.
func (q *Quorum) Follower(id string) Follower { return q.transport.follower(id) }

// servers is the latest configuration. Raft uses it as soon as it is appended, before it is
// committed.
func (q *Quorum) servers() []membership.Server {
	return servers(q.raft.GetConfiguration().Configuration())
}

func (q *Quorum) role() membership.Role { return q.roleOf(q.id) }

func (q *Quorum) roleOf(id string) membership.Role { return membership.RoleIn(q.servers(), id) }
