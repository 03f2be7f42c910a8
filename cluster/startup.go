package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
)

// answerFor is how long the answer of a leader counts as current.
const answerFor = 3 * time.Second

// view is what this node knows of itself and its peers, for membership.NextStartupAction.
func (n *Node) view() membership.StartView {
	v := membership.StartView{Name: n.o.Node, Ordinal: n.o.Ordinal, Facts: n.facts(),
		Asking: time.Since(n.started), FoundAfter: time.Duration(n.o.FoundAfter), Joining: n.o.Joining, Found: n.o.Found, Recovery: n.o.recoveryOnly()}
	if len(n.o.Join) > 0 {
		v.Expected = n.size()
	}
	n.viewReplica(&v)
	n.mu.Lock()
	v.Me, v.State, v.HadLeader = n.mu.id, n.mu.hasState, n.mu.firstWords
	v.Renewed = n.mu.renewed && n.mu.answer == nil
	if n.mu.answer != nil && time.Since(n.mu.answered) <= answerFor {
		v.Leader = &n.mu.answer.Answer
		n.mu.leaderSeen = n.mu.answered
	}
	if n.mu.newer != nil && n.mu.newer.Incarnation > v.Facts.Incarnation && v.State {
		v.Leader = &n.mu.newer.Answer
	}
	if !v.Leading {
		v.NoLeader = time.Since(n.mu.leaderSeen)
	}
	if v.NoLeader <= answerFor {
		v.NoLeader = 0
	}
	v.Departure = n.mu.departure.view(n.o.Grace, n.nonce)
	n.mu.Unlock()
	if l := n.leads(); l != nil && v.Departure.Last {
		v.Departure.Remaining = l.remaining()
	}
	v.Peers = n.peers(v.Me)
	if n.backupState != nil {
		v.Store = n.backupState.view()
	}
	return v
}

// size is cluster.size as the leader last reported it, or as the file has it.
func (n *Node) size() int {
	if size, err := strconv.Atoi(n.Settings()[settings.Size]); err == nil {
		return size
	}
	return n.o.Size
}

func (n *Node) viewReplica(v *membership.StartView) {
	r := n.current()
	if r == nil {
		return
	}
	st := r.q.State()
	for _, s := range st.Servers {
		if s.Voter {
			v.Voters = append(v.Voters, s.ID)
		}
	}
	slices.Sort(v.Voters) // they are named to people
	v.Unconfirmed = st.Role != membership.Voter && !st.ConfigCommitted && len(st.Servers) > 0
	v.Leading = st.Leader && st.Ready
	if l := r.leadership.Load(); l != nil {
		v.Solo = v.Leading && l.solo()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if st.LastIndex > 0 {
		n.mu.hasState = true
	}
	if st.LeaderID != "" {
		n.mu.leaderSeen = time.Now()
	}
}

// peers are all addresses that were asked, without this node's own.
func (n *Node) peers(me string) []membership.Peer {
	all := n.prober.all()
	n.mu.Lock()
	dropped := n.mu.dropped
	n.mu.Unlock()
	var out []membership.Peer
	if n.port != nil && !n.prober.enough() {
		out = append(out, membership.Peer{Process: members.Process{Addr: "cached peer addresses", Ordinal: -1}, Listed: true, Error: "not contacted yet"})
	}
	for _, h := range all {
		if h.hello.ID == me && h.answered() {
			continue
		}
		if dropped != (members.ClusterID{}) && h.hello.ClusterID == dropped {
			continue
		}
		out = append(out, h.peer())
	}
	return out
}

func (h *peerStatus) peer() membership.Peer {
	p := membership.Peer{Process: members.Process{Addr: h.address, Ordinal: -1}, Listed: h.join}
	if h.err != nil || h.last.IsZero() {
		p.Error = "not contacted yet"
		if h.err != nil {
			p.Error = h.err.Error()
		}
		if isForeign(h.err) {
			p.Says = membership.Foreign
		}
		return p
	}
	p.Process, p.Addr, p.Joining = h.hello.Process, h.address, h.hello.Joining
	p.HasLeader, p.Leads, p.Solo = h.hello.Leader.ID != "", h.hello.Leading, h.hello.Solo
	switch h.hello.Disk {
	case diskState:
		p.Says = membership.HasState
	case diskClaiming:
		p.Says = membership.Claiming
	default:
		p.Says = membership.Empty
	}
	return p
}

func isForeign(err error) bool {
	var foreign rpc.ErrForeignCluster
	var secret rpc.ErrSecret
	return errors.As(err, &foreign) || errors.As(err, &secret)
}

// hello is what this node sends to its peers.
func (n *Node) hello() hello {
	h := hello{Process: n.self(), Joining: n.o.Joining, Disk: diskEmpty, Level: fsm.HighestLevel()}
	if n.gossip != nil {
		h.Gossip = n.gossip.Addr()
	}
	if r := n.current(); r != nil {
		r.hello(&h)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.mu.hasState:
		h.Disk = diskState
	case n.mu.move.Kind == membership.Claim || n.mu.move.Kind == membership.Bootstrap || n.mu.move.Kind == membership.Restore:
		h.Disk = diskClaiming
	}
	if n.mu.answer != nil && time.Since(n.mu.answered) <= answerFor {
		h.Leader = leaderAt{cmp.Or(h.Leader.ID, n.mu.answer.ID), cmp.Or(h.Leader.Address, n.mu.answer.Addr)}
	}
	return h
}

// learnPeer keeps the addresses that a peer has sent.
func (n *Node) learnPeer(h hello) {
	if n.addresses.see(h.ID, h.Addr) {
		n.wakeLifecycle()
		if h.Disk == diskState && h.ClusterID != n.clusterID() {
			wake(n.prober.again) // two clusters of one name should not run for long
		}
	}
	if h.Leader.ID != "" {
		n.addresses.see(h.Leader.ID, h.Leader.Address)
		n.setLeaderHint(h.Leader)
	}
}

// hasRole reports whether a leader answers and has decided about this node, so that peers are asked
// less often.
func (n *Node) hasRole() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return (n.mu.move.Kind == membership.Serve || n.mu.move.Kind == membership.Park) && time.Since(n.mu.answered) <= answerFor
}

// repairHint says how to repair a cluster that has lost a majority of its voters, with the command.
// It is empty if a majority is up, or if no voters are known.
func repairHint(v membership.StartView, peers []peerStatus) string {
	latest := furthest(v, peers)
	if len(latest.Voters) > 0 { // this node may have stopped before the last change, or lost its disk
		v.Voters = slices.Sorted(slices.Values(latest.Voters))
	}
	up, silent, fresh := votersSeen(v, peers)
	if len(v.Voters) == 0 || len(up) > len(v.Voters)/2 {
		return ""
	}
	if i := slices.IndexFunc(peers, func(h peerStatus) bool { return isForeign(h.err) }); i >= 0 {
		return fmt.Sprintf("%d of %d voters sent a compatible response: %v", len(up), len(v.Voters), peers[i].err)
	}
	lost := slices.Concat(silent, fresh)
	slices.Sort(lost)
	text := fmt.Sprintf("%d of %d voters", len(up), len(v.Voters))
	if len(silent) > 0 {
		text += ", unreachable: " + strings.Join(silent, ", ")
	}
	if len(fresh) > 0 {
		text += ", disk lost: " + strings.Join(fresh, ", ")
	}
	start := "start " + strings.Join(lost, ", ") + " again"
	if len(silent) == 0 {
		start = "their disks are new, so they do not count"
	}
	where, cost := latest.Name, "commits held only by the lost voters will be lost"
	if len(v.Voters) == 2 && len(up) == 1 {
		cost = "no commits will be lost: each of two voters holds all of them"
	}
	return fmt.Sprintf("%s: %s; if those disks are lost, stop %s and run there: twgd restore -c FILE --from-disk --lost %s (%s)",
		text, start, where, strings.Join(lost, ","), cost)
}

// votersSeen sorts the voters: those that answer, those that are silent, and those whose name
// answers with another disk.
func votersSeen(v membership.StartView, peers []peerStatus) (up, silent, fresh []string) {
	for _, id := range v.Voters {
		name := members.NameOf(id)
		same := func(h peerStatus) bool { return h.answered() && h.hello.ID == id }
		other := func(h peerStatus) bool { return h.answered() && h.hello.Name == name }
		switch {
		case id == v.Me || slices.ContainsFunc(peers, same):
			up = append(up, name)
		case name == v.Name || slices.ContainsFunc(peers, other):
			fresh = append(fresh, name)
		default:
			silent = append(silent, name)
		}
	}
	return up, silent, fresh
}

// furthest is the node with the longest log among those that answer. What that log lacks is
// lost.
func furthest(v membership.StartView, peers []peerStatus) hello {
	best := hello{Process: members.Process{Name: v.Name}}
	for i := range peers {
		h := &peers[i]
		if !h.answered() || h.hello.Disk != diskState || v.State && h.hello.ID != v.Me && h.hello.ClusterID != v.Facts.ClusterID {
			continue
		}
		if h.hello.LastTerm > best.LastTerm || h.hello.LastTerm == best.LastTerm && h.hello.LastIndex > best.LastIndex {
			best = h.hello
		}
	}
	return best
}
