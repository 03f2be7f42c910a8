package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/quorum"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
)

// operatorChange is an operator's request that leader.run carries out between its own changes.
type operatorChange struct {
	do   func(ctx context.Context) error
	done chan error
}

// runInOrder lets leader.run call do, and returns its error.
func (l *leader) runInOrder(ctx context.Context, do func(context.Context) error) error {
	x := operatorChange{do, make(chan error, 1)}
	select {
	case l.changes <- x:
	case <-l.ended:
		return fmt.Errorf("this node lost leadership: %w", quorum.ErrNotLeader{})
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-x.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// leads is the leader in this process; nil if this node does not lead.
func (n *Node) leads() *leader {
	if r := n.current(); r != nil {
		return r.leadership.Load()
	}
	return nil
}

// leading is leads once it is open, that is, gives out leases.
func (n *Node) leading() *leader {
	if r := n.current(); r != nil {
		return r.openLeader()
	}
	return nil
}

// Tune changes a setting that the whole cluster shares. The error for a wrong value names those
// that are allowed.
func (n *Node) Tune(ctx context.Context, key, value string) error {
	if err := settings.Check(key, value); err != nil {
		return err
	}
	if key == settings.FeatureLevel {
		if err := n.checkLeaderLevel(settings.LevelOf(map[string]string{key: value})); err != nil {
			return err
		}
	}
	_, err := askLeader[struct{}](ctx, n, methodTune, tuneCall{settings.Canonical(key), value})
	return err
}

func (l *leader) tune(ctx context.Context, c tuneCall) (none struct{}, err error) {
	if err := settings.Check(c.Key, c.Value); err != nil {
		return none, err
	}
	c.Key = settings.Canonical(c.Key)
	before := l.tables.settings()[c.Key]
	if c.Key == settings.FeatureLevel {
		level := settings.LevelOf(map[string]string{c.Key: c.Value})
		err = l.runInOrder(ctx, func(ctx context.Context) error { return l.raiseLevel(ctx, level) })
	} else {
		err = l.set(ctx, c.Key, c.Value)
	}
	if err != nil {
		return none, err
	}
	if before != c.Value {
		l.log.Info("cluster setting changed", "key", c.Key, "from", before, "to", c.Value, "event", true)
	}
	wake(l.wake)
	return none, nil
}

// leaveFor removes a dead node from the cluster.
func (n *Node) leaveFor(ctx context.Context, name string) error {
	_, err := askLeader[struct{}](ctx, n, methodLeave, leaveCall{name})
	return err
}

func (l *leader) leaveFor(ctx context.Context, c leaveCall) (struct{}, error) {
	return struct{}{}, l.runInOrder(ctx, func(ctx context.Context) error { return l.markDead(ctx, c.Node) })
}

// markDead marks the servers of a name as leaving. It is refused while one of them is in contact.
func (l *leader) markDead(ctx context.Context, name string) error {
	l.look(l.q.State())
	l.mu.Lock()
	nodes := slices.Clone(l.mu.view.Nodes)
	for _, m := range l.mu.summary.failed {
		nodes = append(nodes, membership.Node{ID: m.ServerID, Name: m.ID})
	}
	l.mu.Unlock()
	found := false
	for i := range nodes {
		x := &nodes[i]
		if x.Name != name {
			continue
		}
		if x.Contact {
			return fmt.Errorf("%w: %s is running at %s; run twgd leave there", ErrUnsafe, name, x.Addr)
		}
		found = true
		if err := l.markLeaving(ctx, x); err != nil {
			return err
		}
	}
	if !found {
		return fmt.Errorf("unknown node %s: twgd members lists the nodes of this cluster", name)
	}
	wake(l.wake)
	return nil
}

func (l *leader) markLeaving(ctx context.Context, x *membership.Node) error {
	if _, known := l.tables.rows().Members[x.ID]; !known {
		if err := l.change(ctx, members.Command{Op: members.OpSeen, ID: x.ID, Member: members.Member{Ordinal: x.Ordinal, Addr: x.Addr}}); err != nil {
			return err
		}
	}
	l.mu.Lock()
	nonce := l.mu.watch.Nonce(x.ID)
	l.mu.Unlock()
	l.log.Warn("removing a node that an operator declared dead", "node", x.ID)
	return l.change(ctx, members.Command{Op: members.OpMark, ID: x.ID, Mark: members.Mark{Intent: members.Leaving, Nonce: nonce}})
}

// Members are the nodes of the cluster as the leader last reported them; this node alone if no
// leader has answered yet.
func (n *Node) Members() []MemberStatus {
	n.mu.Lock()
	a := n.mu.answer
	n.mu.Unlock()
	if a != nil {
		return a.Members
	}
	m := MemberStatus{ID: n.o.Node, ServerID: n.id(), State: "joining", Address: n.address(), Roles: n.Roles()}
	if n.o.Ordinal >= 0 {
		m.Ordinal = &n.o.Ordinal
	}
	return []MemberStatus{m}
}

// Settings are those that the cluster shares, as the leader last reported them; empty if no leader
// has answered yet.
func (n *Node) Settings() map[string]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.answer == nil {
		return map[string]string{}
	}
	all := maps.Clone(n.mu.answer.Settings)
	if _, ok := all[settings.Settle]; ok { // a cluster of format 1 has it; only its successor is updated
		all[settings.Settle] = cmp.Or(all[settings.ReplaceAfter], all[settings.Settle])
	}
	return all
}

// departure is how far this process is with stopping.
type departure struct {
	intent  members.Intent
	since   time.Time  // when the grace period began
	last    time.Time  // when the leader found that no other node is left; zero: it did not
	stopped bool       // Raft has stopped and does not start again
	signal  bool       // the process was told to end: the grace period counts, also if the node leaves the cluster
	drop    chan error // an operator gives up this node's cluster; told when that is done
	outcome chan error // gets the result of a leave
}

func (d *departure) view(grace time.Duration, nonce uint64) membership.Departure {
	v := membership.Departure{Intent: d.intent, Nonce: nonce}
	if d.intent == members.Stays {
		return v
	}
	v.Left = max(grace-time.Since(d.since), 0)
	v.Forced = d.signal && d.intent == members.Leaving && v.Left <= membership.LastGrace
	if !d.last.IsZero() {
		v.Last, v.Waited = true, time.Since(d.last)
	}
	return v
}

// announce makes check-ins and gossip say that this process stops. A node that leaves the cluster
// keeps that intent when a signal arrives; the signal only limits the time.
func (n *Node) announce(intent members.Intent, since time.Time) {
	n.mu.Lock()
	d := &n.mu.departure
	if d.intent == members.Stays {
		d.intent = intent
	}
	d.since, d.signal = since, d.signal || intent == members.Terminating
	n.mu.Unlock()
	n.log.Info("this node is "+intent.String(), "grace", n.o.Grace)
	n.wakeCheckIn()
	n.wakeLifecycle()
	if n.gossip != nil {
		n.gossip.Update()
	}
	if l := n.leads(); l != nil {
		wake(l.wake)
	}
}

// lastStop notes that no other node needs this leader, so it may stop.
func (n *Node) lastStop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.departure.last.IsZero() {
		n.mu.departure.last = time.Now()
		wake(n.lifecycleWake)
	}
}

// remaining names the nodes that may stop and still check in.
func (l *leader) remaining() (names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.mu.view.Nodes {
		x := &l.mu.view.Nodes[i]
		if x.Granted && x.Contact && x.ID != l.mu.view.Me {
			names = append(names, x.Name)
		}
	}
	return names
}

func (n *Node) stopped() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.departure.stopped
}

// leaveForGood removes the state of this node, which the leader has removed, and asks the process
// to end.
func (n *Node) leaveForGood() error {
	n.closeReplica()
	if err := drop(n.o.Dir); err != nil {
		return fmt.Errorf("%w: %w", errNotDropped, err)
	}
	n.mu.Lock()
	n.mu.departure.stopped = true
	outcome := n.mu.departure.outcome
	n.mu.Unlock()
	if outcome != nil {
		outcome <- nil
	}
	n.log.Info("this node has left the cluster; state removed, exiting")
	n.o.Stop(ErrLeft)
	return errDone
}

// errNotDropped ends the process with an error: the node has left, and its state must not come
// back.
var errNotDropped = errors.New("cluster: this node has left, and its state could not be removed")

// ErrLeft is the reason given to Options.Stop: this node has left its cluster and will not come
// back.
var ErrLeft = errors.New("the node has left the cluster")

// refusedWithin is how long Leave waits for a refusal if it does not wait for the end. The leader
// refuses at once.
const refusedWithin = time.Second

// Leave removes a node from the cluster. This node announces it and hands over what it holds; when
// the leader has marked it as removed, the node removes its state and asks the process to end.
// Another node must be dead: the leader takes its vote away and marks its id as removed. With Drop
// this node gives up its cluster without asking the leader.
func (n *Node) Leave(ctx context.Context, l LeaveOptions) error {
	switch {
	case l.Drop && l.Node != "":
		return errors.New("a node can only drop its own state: run the command on that node")
	case l.Drop:
		return n.dropCluster(ctx)
	case l.Node != "" && l.Node != n.o.Node:
		return n.leaveFor(ctx, l.Node)
	}
	outcome := make(chan error, 1)
	n.mu.Lock()
	n.mu.departure.outcome = outcome
	n.mu.Unlock()
	n.announce(members.Leaving, time.Now())
	var announced <-chan time.Time
	if !l.Wait {
		announced = time.After(refusedWithin)
	}
	select {
	case err := <-outcome:
		return err
	case <-announced:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// dropCluster gives up the state of this node's cluster, so that the node can join another. It is
// refused while the cluster works and no other cluster of its name was met: the node's vote would
// remain, unused.
func (n *Node) dropCluster(ctx context.Context) error {
	if s := n.Status(); s.Tolerance != nil && !n.alarms.raised("conflict") {
		return fmt.Errorf("%w: the cluster is healthy (leader %s) and has no name conflict: use `twgd leave` to remove this node; --drop is for two clusters with the same name",
			ErrUnsafe, s.Leader)
	}
	done := make(chan error, 1)
	n.mu.Lock()
	n.mu.departure.drop = done
	n.mu.Unlock()
	n.wakeLifecycle()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
