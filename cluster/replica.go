package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/quorum"
	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
)

// replica is Raft running in this node, with the replicated tables. Its goroutine, attend, watches
// who leads, and runs the leader while this node does.
type replica struct {
	n          *Node
	q          *quorum.Quorum
	tables     tables
	leadership atomic.Pointer[leader] // nil: does not lead
	end        context.CancelFunc
	ended      chan struct{}
	opened     time.Time
	sent       atomic.Int64 // when sums were last sent, since the node's start

	// What follows belongs to attend.

	leader string    // the last known leader
	at     [2]uint64 // the last known configuration and last term
}

// openReplica starts Raft if it does not run.
func (n *Node) openReplica() error {
	if r := n.current(); r != nil {
		failed := r.q.State().Failed
		if time.Since(r.opened) < reopenAfter {
			return nil
		}
		return failed
	}
	f := fsm.New()
	o := quorum.Options{Dir: n.raftDir(), FSM: f, Log: n.log}
	if n.port != nil {
		o.Stream = n.port.Stream()
	} else {
		_, o.Transport = raft.NewInmemTransport(raft.ServerAddress(n.id()))
	}
	q, err := quorum.Open(o)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(context.Background())
	r := &replica{n: n, q: q, tables: tables{f}, end: end, ended: make(chan struct{}), opened: time.Now()}
	n.mu.Lock()
	n.mu.replica = r
	n.mu.Unlock()
	if st := q.State(); len(st.Servers) == 1 && st.Role == membership.Voter {
		if err := q.Campaign(); err != nil { // an election comes anyhow, only later
			n.log.Debug("immediate election failed", "error", err)
		}
	}
	go r.attend(ctx)
	n.wakeCheckIn()
	return nil
}

// closeReplica stops Raft if it runs, after the leader. If the disk does not answer, Raft ends
// later.
func (n *Node) closeReplica() {
	n.mu.Lock()
	r := n.mu.replica
	n.mu.Unlock()
	if r == nil {
		return
	}
	f := r.tables.facts()
	if f.ClusterID != (members.ClusterID{}) {
		n.addresses.know(n.id(), f)
	}
	r.end()
	<-r.ended
	n.mu.Lock()
	n.mu.replica = nil
	n.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), closeWithin)
	defer cancel()
	if err := r.q.Close(ctx); err != nil {
		n.log.Warn("Raft shutdown timed out", "directory", n.raftDir(), "error", err)
	}
	n.leaderChanged.tell()
}

// attend watches Raft until the replica is closed.
func (r *replica) attend(ctx context.Context) {
	defer close(r.ended)
	for ctx.Err() == nil {
		st := r.q.State()
		r.notice(st)
		if st.Leader && st.Ready {
			r.lead(ctx, st.Term)
			continue
		}
		select {
		case <-ctx.Done():
		case <-r.q.Changed():
		}
	}
}

// lead runs the leader until this node does not lead in this term any more.
func (r *replica) lead(ctx context.Context, term uint64) {
	ctx, cancel := context.WithCancel(ctx)
	var backups sync.WaitGroup
	defer backups.Wait()
	defer cancel()
	l := newLeader(r, term)
	r.leadership.Store(l)
	r.n.log.Info("elected as leader", "term", term, "event", true)
	l.changed()
	if l.store != nil {
		backups.Go(func() { l.runBackups(ctx) })
	}
	l.run(ctx)
	r.n.alarms.keep("leader")
	r.leadership.Store(nil)
	r.n.expireOwnAnswer()
}

// notice wakes the rest of the node if the leader, the configuration or the term has changed.
func (r *replica) notice(st quorum.State) {
	if f := r.tables.facts(); f.ClusterID != (members.ClusterID{}) {
		r.n.addresses.know(r.n.id(), f)
	}
	if at := [2]uint64{st.ConfigIndex, st.LastTerm}; at != r.at {
		r.at = at
		r.n.wakeCheckIn() // the leader waits until the voters hold its last change
	}
	if st.LeaderID == r.leader {
		return
	}
	r.leader = st.LeaderID
	if st.LeaderID != "" {
		r.n.log.Info("the leader is "+members.NameOf(st.LeaderID), "leader", st.LeaderID, "term", st.Term)
	} else {
		r.n.log.Info("no leader is known", "term", st.Term)
	}
	r.n.leaderChanged.tell()
	r.n.wakeCheckIn()
	r.n.wakeLifecycle()
	if r.n.gossip != nil {
		r.n.gossip.Update()
	}
}

// tables reads the replicated state as this replica has applied it.
type tables struct{ *fsm.FSM }

func (t tables) facts() (facts members.Facts) {
	t.Read(func(t *fsm.Tables, _ time.Duration, _ uint64) { facts = t.Members.Facts() })
	return facts
}

func (t tables) rows() (rows members.Rows) {
	t.Read(func(t *fsm.Tables, _ time.Duration, _ uint64) { rows = t.Members.Rows() })
	return rows
}

func (t tables) settings() (all map[string]string) {
	t.Read(func(t *fsm.Tables, _ time.Duration, _ uint64) { all = t.Settings.All() })
	return all
}

func (t tables) dedup() []dedupset.Stats {
	stats := []dedupset.Stats{}
	t.Read(func(t *fsm.Tables, now time.Duration, _ uint64) { stats = append(stats, t.Dedup.Stats(now)...) })
	return stats
}

// dedupKey is the key that contents are hashed with, once the tables show it.
func (t tables) dedupKey() (key [32]byte, known bool) {
	f := t.facts()
	return f.DedupKey, f.ClusterID != members.ClusterID{}
}

// hello adds to a hello what Raft knows.
func (r *replica) hello(h *hello) {
	st := r.q.State()
	h.LastIndex, h.LastTerm = st.LastIndex, st.LastTerm
	for _, s := range st.Servers {
		if s.Voter {
			h.Voters = append(h.Voters, s.ID)
		}
	}
	if l := r.leadership.Load(); l != nil {
		h.Leading, h.Solo = true, l.solo()
	}
	if st.LeaderID == "" {
		return
	}
	h.Leader.ID = st.LeaderID
	if st.LeaderID == st.ID {
		h.Leader.Address = r.n.address()
	} else if a, err := r.n.addresses.find(st.LeaderID); err == nil {
		h.Leader.Address = a
	}
}

// propose commits a command and returns the reply of its table.
func (r *replica) propose(ctx context.Context, route byte, cmd []byte) ([]byte, error) {
	start := time.Now()
	reply, err := r.q.Propose(ctx, route, cmd)
	if err == nil {
		r.n.metrics.commit.Observe(time.Since(start).Seconds())
	}
	return reply, err
}

// awaitOpen returns the leader if this node leads. A leader opens within a few commits of its
// election, and the caller waits for that: if it were sent away, it would try again after growing
// pauses.
func (r *replica) awaitOpen(ctx context.Context) (*leader, error) {
	for {
		changed := r.n.leaderChanged.next()
		st := r.q.State()
		if l := r.openLeader(); l != nil {
			return l, nil
		}
		if !st.Leader {
			return nil, quorum.ErrNotLeader{Leader: st.LeaderID}
		}
		select {
		case <-changed:
		case <-r.ended:
			return nil, quorum.ErrNotLeader{}
		case <-ctx.Done():
			return nil, fmt.Errorf("waiting for the leader to become ready: %w", errors.Join(quorum.ErrNotLeader{}, ctx.Err()))
		}
	}
}

// openLeader is the leader once it gives out leases; nil before that, and while this node does not
// lead.
func (r *replica) openLeader() *leader {
	if l := r.leadership.Load(); l != nil && l.open.Load() {
		return l
	}
	return nil
}

func isNotLeader(err error) bool {
	var e quorum.ErrNotLeader
	return errors.As(err, &e)
}
