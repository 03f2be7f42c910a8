// Package cluster runs this node as a member of its cluster. A node founds or joins the cluster,
// votes if the leader gives it a vote, and hands over what it holds before it stops.
//
// # The way of a command
//
// Leases, claims of content and settings are commands of the replicated tables:
//
//	lease.Client, dedupset.Filter, Node.Tune …
//	  Node.callLeader        repeats until the leader answers or refuses      leader_calls.go
//	    Node.tryLeader       this node if it leads, else Port.Call
//	      Node.answerOthers  what the port of the leader does with a call
//	    replica.answer       waits until the leader is open, then proposes
//	      quorum.Propose     a majority of the voters stores the entry
//	      fsm.FSM            each replica hands the command to its table
//	  the table's reply goes back the same way
//
// # The loops of a node
//
// Node.Run starts them. They share the fields under Node.mu, and wake each other through channels.
//
//	runLifecycle             decides what the node does next, and alone opens and closes Raft    lifecycle.go
//	peerProber.run           asks known addresses who they are                                   peers.go
//	listenToGossip           takes new addresses from gossip                                     peers.go
//	runCheckIn               sends this node's state to the leader each second                   checkin.go
//	replica.attend           runs while Raft is open: watches who leads                          replica.go
//	  leader.run             runs while this node leads: changes members and voters              leader.go
//	  leader.runBackups      makes backups while this node leads                                 backups.go
//
// What decides is pure and lies in package membership: NextStartupAction for runLifecycle,
// NextVoterChange for leader.run.
//
// # Time
//
// No decision reads the wall clock. Differences of two time.Now of one process are monotonic; times
// that nodes share are cluster time, which package fsm keeps.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/cluster/gossip"
	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/lease"
)

// ErrUnsafe marks what is refused because it could lose data. The text names the option that
// insists.
var ErrUnsafe = errors.New("refused")

// Node is this process as a member of its cluster. All methods are safe for concurrent use; Run is
// called once.
type Node struct {
	o           Options
	log         *slog.Logger
	port        *rpc.Port      // nil: a cluster of one that no node can join
	gossip      *gossip.Gossip // nil: gossip is off
	addresses   *addressBook
	prober      *peerProber
	backupState *backupState // nil: no backups
	alarms      *alarms
	leases      *lease.Client
	metrics     *metrics
	outbox      outbox
	nonce       uint64 // names this process
	started     time.Time

	end context.CancelCauseFunc // ends Run at once

	// These belong to runLifecycle.
	final   finalBackup
	halted  bool      // the log needs a later version, so Raft stays closed
	forceAt time.Time // when a forced candidacy may be tried again
	openAt  time.Time // when the Raft directory is tried again, after it failed; zero: it works
	rivalAt time.Time // since when another confirmed cluster has answered; zero: none does

	lifecycleWake chan struct{}
	checkInWake   chan struct{}
	host          atomic.Pointer[netip.Addr] // where other nodes reach this one, if the file does not say
	asking        atomic.Uint32              // counts through known addresses while no leader is known
	leaderChanged signal                     // who leads, or where, has changed

	mu struct {
		sync.Mutex
		id       string // name~disk id of the disk; empty while that cannot be read
		hasState bool   // the disk holds a log or a snapshot
		replica  *replica
		diskFull bool // the disk has no room for Raft
		parked   bool // a leader has no role for this node: Raft stays closed

		answer            *answer // newest of a leader
		answered          time.Time
		firstWords        bool              // a leader has answered since the process started
		stateAtStart      bool              // the disk held state when the process started
		renewed, rejoined bool              // the disk got a new id after its server was removed; a leader has a role for the new disk id
		dropped           members.ClusterID // the cluster that this node gave up
		newer             *answer           // of the leader of a newer incarnation of this cluster
		leaderSeen        time.Time         // when a leader was last known
		hint              leaderAt          // the leader that an answer named last
		recentHints       recentHints       // limits how often a hint wakes the calls

		move      membership.Action
		departure departure
		subs      []func(voter bool, budget float64)
		told      announced
	}
}

// announced is what subscribers were told last.
type announced struct {
	voter  bool
	budget float64
}

// New makes a node and listens. The node joins nothing before Run. A disk without state gets its
// disk id.
func New(o Options) (*Node, error) {
	if err := o.fill(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("cluster: data directory: %w", err)
	}
	n := &Node{o: o, log: o.Log, started: time.Now(), nonce: rand.Uint64() | 1,
		lifecycleWake: make(chan struct{}, 1), checkInWake: make(chan struct{}, 1)}
	n.alarms = newAlarms(n.log)
	n.addresses = openAddressBook(filepath.Join(o.Dir, "cluster.json"), n.log)
	n.prober = newPeerProber(n, o.Join)
	n.metrics = newMetrics(n)
	n.mu.leaderSeen = n.started
	if o.Backups != nil {
		n.backupState = newBackupState(n)
	}
	begun := time.Now()
	switch err := n.openDisk(); {
	case errors.Is(err, errOtherName):
		return nil, err
	case err != nil:
		n.diskFailed(err, begun)
	}
	n.mu.stateAtStart = n.mu.hasState
	if n.mu.hasState && o.Backups != nil && o.Backup.automatic() {
		n.log.Info("local state exists; skipping the restore from backup", "node", n.mu.id)
	}
	if err := n.listen(); err != nil {
		return nil, err
	}
	n.leases = lease.New(lease.Options{Proposer: leaseProposer{n}, Querier: leaseProposer{n}, Holder: o.holder(), Log: n.log})
	n.metrics.register(o.Registerer)
	return n, nil
}

// listen opens the port and gossip, unless this node can have no peers.
func (n *Node) listen() (err error) {
	if n.o.lonely() {
		return nil
	}
	keys := []rpc.Keys{rpc.Derive(n.o.Name, string(n.o.Secret))}
	gossipKeys := [][]byte{keys[0].Gossip()}
	if n.o.PreviousSecret != "" {
		keys = append(keys, rpc.Derive(n.o.Name, string(n.o.PreviousSecret)))
		gossipKeys = append(gossipKeys, keys[1].Gossip())
	}
	n.port, err = rpc.Open(rpc.Options{Network: n.o.Network, Listen: n.o.Listen.String(), Cluster: n.o.Name, Node: n.o.Node, Keys: keys,
		ServerID: n.id, ClusterID: n.clusterID, Addresses: n.addresses.find, Log: n.log})
	if err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	if n.o.unnamed() {
		n.joined(context.Background())
	}
	if _, err := n.o.advertised(n.port.Addr(), netip.Addr{}); err != nil {
		return errors.Join(err, n.port.Close())
	}
	n.handle()
	if n.o.Gossip == "" {
		return nil
	}
	host, _, err := net.SplitHostPort(n.address())
	if err != nil {
		return errors.Join(fmt.Errorf("cluster: advertise: %w", err), n.port.Close())
	}
	n.gossip, err = gossip.New(gossip.Options{Name: n.o.holder(), Bind: n.o.Gossip.String(), Advertise: host, Keys: gossipKeys, Self: n.self,
		Seeds: n.gossipSeeds, Transport: n.o.GossipTransport, Lookup: n.o.Lookup, Log: n.log})
	if err != nil {
		return errors.Join(fmt.Errorf("cluster: gossip: %w", err), n.port.Close())
	}
	return nil
}

// handle registers the methods that other nodes may call.
func (n *Node) handle() {
	n.port.HandleOpen(methodHello, answering(n.handleHello))
	n.port.Handle(methodCheckIn, answering(n.handleCheckIn))
	n.port.Handle(methodPresence, answering(n.handlePresence))
	n.port.Handle(methodAsk, answering(n.handleAsk))
	if n.o.Commit != nil {
		n.port.Handle(methodCommit, n.handleCommit)
	}
	for _, m := range leaderMethods {
		n.port.Handle(m, n.answerOthers(m))
	}
}

// Run takes part in the cluster until the node has stopped. When ctx ends the node announces that
// it stops, and goes on until the leader grants it or the grace period is nearly over. Leases work
// until drained is closed or the grace period is over. Run returns when all that it started has
// ended. It returns an error if this node had to make the final backup and could not.
func (n *Node) Run(ctx context.Context, drained <-chan struct{}) error {
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	n.mu.Lock()
	n.end = end
	n.mu.Unlock()
	var services sync.WaitGroup
	services.Go(func() {
		select {
		case <-ctx.Done():
			n.terminate(life)
		case <-life.Done():
		}
	})
	n.serve(life, end, &services)
	err := n.runLifecycle(life)
	if err == nil {
		n.awaitDrained(life, ctx, drained)
		n.sendPresence(life, true)
	}
	if cause := context.Cause(life); err == nil && cause != nil {
		err = cause
	}
	if err == nil {
		err = n.final.err
	}
	end(nil)
	services.Wait()
	n.addresses.save()
	return err
}

// serve starts the loops beside runLifecycle. If one of them fails, the node ends.
func (n *Node) serve(life context.Context, end context.CancelCauseFunc, services *sync.WaitGroup) {
	start := func(what string, run func(context.Context) error) {
		services.Go(func() {
			if err := run(life); err != nil && life.Err() == nil {
				end(fmt.Errorf("cluster: %s: %w", what, err))
			}
		})
	}
	start("leases", n.leases.Run)
	start("check-in", n.runCheckIn)
	if n.backupState != nil {
		start("backup store", n.backupState.run)
	}
	if n.port == nil {
		return
	}
	start("port", n.port.Run)
	start("peers", n.prober.run)
	if n.gossip == nil {
		return
	}
	start("gossip", n.gossip.Run)
	start("gossip members", n.listenToGossip)
}

// awaitDrained waits until the streams, which need leases, have ended, or the grace period is over.
func (n *Node) awaitDrained(life, ctx context.Context, drained <-chan struct{}) {
	if drained == nil {
		return
	}
	n.mu.Lock()
	d := n.mu.departure
	n.mu.Unlock()
	rest := n.o.Grace
	if !d.since.IsZero() {
		rest = n.o.Grace - time.Since(d.since)
	}
	t := time.NewTimer(max(rest, 0))
	defer t.Stop()
	if d.intent == members.Leaving && ctx.Err() == nil {
		// The node has left the cluster and has asked the process to end, which ends ctx.
		select {
		case <-ctx.Done():
		case <-life.Done():
			return
		}
		t.Reset(n.o.Grace)
	}
	select {
	case <-drained:
	case <-t.C:
		n.log.Warn("the streams did not stop within the grace period", "grace", n.o.Grace)
	case <-life.Done():
	}
}

// Leases is the client for leases and elections. It finds the leader by itself.
func (n *Node) Leases() *lease.Client { return n.leases }

func (n *Node) id() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.id
}

func (n *Node) clusterID() members.ClusterID { return n.facts().ClusterID }

// facts are those of the replica's table. Before Raft has applied them they are what the node knew
// last.
func (n *Node) facts() members.Facts {
	n.mu.Lock()
	r, id := n.mu.replica, n.mu.id
	n.mu.Unlock()
	if r != nil {
		if f := r.tables.facts(); f.ClusterID != (members.ClusterID{}) {
			// Until a leader commits the log, the tables are those of the last snapshot. One that
			// was taken right after a restore still has the previous incarnation, and an early one is provisional.
			if known := n.addresses.known(id); known.ClusterID == f.ClusterID {
				f.Incarnation = max(f.Incarnation, known.Incarnation)
				f.Confirmed = f.Confirmed || known.Confirmed
			}
			return f
		}
	}
	return n.addresses.known(id)
}

// current is the open replica; nil while Raft does not run.
func (n *Node) current() *replica {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.replica
}

// wakeLifecycle lets runLifecycle decide at once.
func (n *Node) wakeLifecycle() { wake(n.lifecycleWake) }

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// signal wakes all goroutines that wait for a change. The zero value is ready.
type signal struct {
	mu sync.Mutex
	c  chan struct{}
}

func (b *signal) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.c == nil {
		b.c = make(chan struct{})
	}
	return b.c
}

func (b *signal) tell() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.c != nil {
		close(b.c)
		b.c = nil
	}
}
