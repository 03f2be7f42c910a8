package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/quorum"
)

const (
	decideEvery = 250 * time.Millisecond
	// conflictAfter is how long two confirmed clusters must coexist before the alarm advises dropping
	// one. A first node that has lost its disk founds a cluster too, and yields once it finds the leader.
	conflictAfter = 30 * time.Second
	// forcePause is the least time between two forced candidacies of this server; the most is twice
	// that.
	forcePause = 2 * time.Second
	// closeWithin bounds how long Raft may take to stop. After that the end of the process stops
	// it.
	closeWithin = 5 * time.Second
)

// errDone ends runLifecycle: Raft has stopped and will not start again.
var errDone = errors.New("done")

// runLifecycle carries out one membership.NextStartupAction after the other until the node has
// stopped. It alone opens and closes Raft. If the Raft directory fails, the node goes on without a
// vote.
func (n *Node) runLifecycle(life context.Context) error {
	defer n.closeReplica()
	say := onceLogger{log: n.log}
	tick := time.NewTicker(decideEvery)
	defer tick.Stop()
	for life.Err() == nil {
		begun := time.Now()
		err := n.giveUp()
		if err == nil {
			err = n.turn(life, &say)
		}
		switch {
		case errors.Is(err, errDone):
			return nil
		case errors.Is(err, errNotDropped):
			return err
		case err != nil:
			n.final.keep(n.current())
			n.closeReplica()
			n.diskFailed(err, begun)
		}
		n.watchHalt()
		n.watchDisk()
		n.notifySubscribers()
		select {
		case <-life.Done():
		case <-n.lifecycleWake:
		case <-tick.C:
		}
	}
	return nil
}

// turn carries out one action. While the Raft directory fails, the node can only stop, since it can
// neither read nor change its state.
func (n *Node) turn(life context.Context, say *onceLogger) error {
	works := !n.halted && n.diskWorks()
	v := n.view()
	v.NoRaft = !works
	if !v.OwesBackup() && v.Leader != nil {
		n.final.tables = nil // the leader has the state
	}
	m := membership.NextStartupAction(v)
	if !works && m.Kind != membership.StopNow && m.Kind != membership.StopDrop && m.Kind != membership.Resume {
		text := "waiting for " + n.raftDir() + " to become usable"
		if n.halted {
			text = "waiting for an upgrade of twgd on this node"
		}
		n.note(membership.Action{Kind: membership.Hold, Text: text}, say)
		return nil
	}
	n.note(m, say)
	n.addresses.save()
	return n.do(life, v, m)
}

// note keeps the action for the status, and logs what the node waits for.
func (n *Node) note(m membership.Action, say *onceLogger) {
	if m.Kind == membership.Conflict && n.rivalAt.IsZero() {
		n.rivalAt = time.Now()
	}
	switch {
	case m.Kind != membership.Conflict:
		n.rivalAt = time.Time{}
		n.alarms.clear("conflict")
	case time.Since(n.rivalAt) < conflictAfter:
		m.Text = "waiting: another cluster with this name answers at " + m.Addr + ", and one of the two may yield"
	default:
		n.alarms.raise("conflict", m.Text)
	}
	n.mu.Lock()
	n.mu.move = m
	n.mu.Unlock()
	switch m.Kind {
	case membership.Hold, membership.Join, membership.Park, membership.StayOut, membership.Force:
		say.say(m.Text)
	default:
		say.say("")
	}
}

// do carries out one action.
func (n *Node) do(life context.Context, v membership.StartView, m membership.Action) error {
	switch m.Kind {
	case membership.Hold, membership.Conflict:
		n.backUpEarly(life, v)
		return n.hold(v)
	case membership.Serve:
		n.unpark()
		return n.openReplica()
	case membership.Park:
		n.park()
	case membership.Join:
		n.suggestLeader(m.Addr)
		if v.Leader != nil && v.Leader.Role != membership.None {
			n.unpark()
			return n.openReplica()
		}
	case membership.Claim:
		n.claim(life, m)
	case membership.TakeSeal:
		n.takeSeal(life, m)
	case membership.Bootstrap:
		return n.found(life, m)
	case membership.Restore:
		return n.restore(life, m)
	case membership.Confirm:
		n.confirm()
	case membership.Yield, membership.Renew:
		return n.startFresh(m)
	case membership.StayOut:
		n.closeReplica()
	case membership.Force:
		n.backUpEarly(life, v)
		return n.force(life)
	case membership.Resume:
		n.resume(m)
	case membership.StopNow:
		n.stop(life, v, m)
		return errDone
	case membership.StopDrop:
		return n.leaveForGood()
	}
	return nil
}

// stop ends the check-ins, and makes the final backup if it is due.
func (n *Node) stop(life context.Context, v membership.StartView, m membership.Action) {
	n.mu.Lock()
	n.mu.departure.stopped = true
	n.mu.Unlock()
	n.log.Info(m.Text)
	n.backUpLast(life, v)
}

// giveUp removes the state of the cluster if an operator has asked for it.
func (n *Node) giveUp() error {
	f := n.facts()
	n.mu.Lock()
	drop := n.mu.departure.drop
	if drop != nil {
		n.mu.departure.drop, n.mu.dropped = nil, f.ClusterID
	}
	n.mu.Unlock()
	if drop == nil {
		return nil
	}
	err := n.startFresh(membership.Action{Text: "an operator dropped the state of cluster " + f.ClusterID.String()})
	drop <- err
	return err
}

// hold keeps Raft open if the disk has state, unless a leader has answered that this node has no
// role.
func (n *Node) hold(v membership.StartView) error {
	n.mu.Lock()
	parked := n.mu.parked
	n.mu.Unlock()
	if v.State && !parked {
		return n.openReplica()
	}
	return nil
}

func (n *Node) unpark() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.parked = false
}

func (n *Node) park() {
	n.mu.Lock()
	n.mu.parked = true
	n.mu.Unlock()
	n.closeReplica()
}

// force starts one election, though the configurations of its peers give this server no vote. It
// takes as long as an election.
func (n *Node) force(life context.Context) error {
	r := n.current()
	if r == nil {
		return n.openReplica()
	}
	if time.Now().Before(n.forceAt) {
		return nil
	}
	defer func() { n.forceAt = time.Now().Add(forcePause + rand.N(forcePause)) }()
	ctx, cancel := context.WithTimeout(life, 5*time.Second)
	defer cancel()
	if err := r.q.ForceCampaign(ctx); err != nil && life.Err() == nil {
		n.log.Debug("forced election failed", "error", err)
	}
	return nil
}

// resume takes back the intent to leave, which the leader has refused.
func (n *Node) resume(m membership.Action) {
	n.mu.Lock()
	d := n.mu.departure
	n.mu.departure = departure{}
	n.mu.Unlock()
	n.log.Warn(m.Text)
	if d.outcome != nil {
		d.outcome <- fmt.Errorf("%w: %s", ErrUnsafe, m.Text)
	}
	n.wakeCheckIn()
}

// startFresh moves the Raft directory away and gives this node a new disk id. The old state belongs
// to a removed server, or to a cluster or an incarnation that was given up.
func (n *Node) startFresh(m membership.Action) error {
	n.log.Warn(m.Text, "aside", n.raftDir()+asideSuffix)
	n.closeReplica()
	if err := moveAside(n.raftDir()); err != nil {
		return err
	}
	n.final.tables, n.halted = nil, false
	n.alarms.clear("halted")
	n.mu.Lock()
	n.mu.renewed, n.mu.rejoined, n.mu.newer = true, false, nil
	n.mu.Unlock()
	return n.openDisk()
}

// Drop removes the state of the cluster from the data directory of a stopped node, which then joins
// as a new one. The streams keep their data.
func Drop(dir string) error { return drop(dir) }

func drop(dir string) error {
	for _, name := range []string{"raft", planName, "cluster.json"} {
		if err := os.RemoveAll(dir + string(os.PathSeparator) + name); err != nil {
			return fmt.Errorf("cluster: removing the state: %w", err)
		}
	}
	return syncDir(dir)
}

// The Raft directory holds this node's vote and no data of streams. If the directory fails, the
// node goes on without Raft: streams run, leases come from the leader, and the node tries the
// directory again.

const (
	// reopenAfter is how soon a directory that failed is tried again.
	reopenAfter = 5 * time.Second
	// restAfter times the duration of a try is the least pause: reading a long log takes time.
	restAfter = 10
)

func (n *Node) raftDir() string { return filepath.Join(n.o.Dir, "raft") }

// errOtherName says that the directory belongs to another node: a mistake in the configuration.
var errOtherName = errors.New("node.id has changed")

// openDisk reads the identity of the disk, and creates one on an empty disk.
func (n *Node) openDisk() error {
	d, err := quorum.Inspect(n.raftDir())
	if err != nil {
		return fmt.Errorf("reading %s: %w", n.raftDir(), err)
	}
	if d.ID != "" && d.Name != n.o.Node {
		return fmt.Errorf("cluster: %s belongs to node %q, but this node is %q: restore the previous node.id, or move the directory away: %w",
			n.raftDir(), d.Name, n.o.Node, errOtherName)
	}
	if d.Broken != "" {
		n.alarms.raise("damage", "disk_damaged: the log in "+n.raftDir()+" cannot be read ("+d.Broken+"), so this node joins as a new member; the old files are kept in "+
			quorum.Aside(n.raftDir())+": check the disk for errors")
	}
	id := d.ID
	if id == "" {
		if id, err = quorum.Create(n.raftDir(), n.o.Node); err != nil {
			return fmt.Errorf("creating %s: %w", n.raftDir(), err)
		}
	}
	n.be(id, d.HasState)
	return nil
}

// be takes the identity of the disk. If it changes while the node runs, the other nodes see a new
// server.
func (n *Node) be(id string, hasState bool) {
	n.mu.Lock()
	was := n.mu.id
	n.mu.id, n.mu.hasState = id, hasState
	if was != id {
		n.mu.parked, n.mu.answer, n.mu.answered = false, nil, time.Time{}
	}
	n.mu.Unlock()
	if was == id || n.port == nil {
		return
	}
	n.prober.reset()
	if n.gossip != nil {
		n.gossip.Update()
	}
	n.wakeCheckIn()
	n.wakeLifecycle()
}

// diskFailed raises the alarm for a directory that failed, and sets when it is tried again.
func (n *Node) diskFailed(err error, begun time.Time) {
	full := errors.Is(err, quorum.ErrDiskFull)
	n.mu.Lock()
	n.mu.diskFull = full
	n.mu.Unlock()
	n.openAt = time.Now().Add(max(reopenAfter, restAfter*time.Since(begun)))
	text := "disk_failed: " + n.raftDir() + " is unusable, so this node cannot vote: " + err.Error() +
		"; check the disk and the directory's permissions (retrying automatically)"
	if full {
		text = "disk_full: " + n.raftDir() + " has no space for the log, so this node cannot vote: free some space, and Raft restarts automatically"
	}
	n.alarms.raise("disk", text)
}

// diskWorks reports whether the Raft directory can be used. After a failure it tries again when the
// pause is over.
func (n *Node) diskWorks() bool {
	if n.openAt.IsZero() {
		return true
	}
	begun := time.Now()
	if begun.Before(n.openAt) {
		return false
	}
	if err := n.openDisk(); err != nil {
		n.diskFailed(err, begun)
		return false
	}
	n.openAt = time.Time{}
	return true
}

// watchDisk clears the alarms of a directory that works again, and raises one while a write hangs.
func (n *Node) watchDisk() {
	if n.openAt.IsZero() {
		n.mu.Lock()
		n.mu.diskFull = false
		n.mu.Unlock()
		n.alarms.clear("disk")
	}
	if r := n.current(); r == nil || !r.q.State().DiskHangs {
		n.alarms.clear("disk hangs")
		return
	}
	n.alarms.raise("disk hangs", "disk_hangs: "+n.raftDir()+" has not completed a write for several seconds, so this node cannot lead or vote: check its disk")
}

const asideSuffix = ".aside"

// moveAside keeps the last directory that was given up, and removes an older one.
func moveAside(dir string) error {
	if err := os.RemoveAll(dir + asideSuffix); err != nil {
		return fmt.Errorf("clearing %s: %w", dir+asideSuffix, err)
	}
	if err := os.Rename(dir, dir+asideSuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("moving %s away: %w", dir, err)
	}
	return nil
}
