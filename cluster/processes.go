package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/fsm/members"
)

// ProcessState says whether a process may still run streams.
type ProcessState string

// The states of a process.
const (
	ProcessRunning ProcessState = "running" // also while it stops its streams
	ProcessSilent  ProcessState = "silent"
	ProcessExited  ProcessState = "exited"
)

// ProcessStatus is what the leader knows of a member's process. Unlike MemberStatus it concerns
// streams, not votes: it lists workers that are out of contact, and a node that was released still
// runs until its streams have stopped.
type ProcessStatus struct {
	Node     string       `json:"node"`
	Instance string       `json:"instance,omitempty"` // empty if the process has not told this leader
	Nonce    uint64       `json:"nonce,omitempty"`
	State    ProcessState `json:"state"`
	Digest   string       `json:"digest,omitempty"` // from its Options.Digest; empty if unknown

	// Draining is set if the process runs, and has announced its stop. It only finishes the work of its streams.
	Draining bool `json:"draining,omitempty"`
}

// presence is the body of methodPresence.
type presence struct {
	ID       string `json:"id"`
	Instance string `json:"instance"`
	Nonce    uint64 `json:"nonce"`
	Exited   bool   `json:"exited,omitempty"`
	Digest   string `json:"digest,omitempty"` // see Options.Digest
}

// sighting is the latest check-in or presence of a server.
type sighting struct {
	presence
	at       time.Duration // by the leader's clock
	released bool          // it was a presence, which a node sends only after its release
}

// exitWithin bounds how long an exit waits for the leader to note it.
const exitWithin = 500 * time.Millisecond

// sendPresence tells the leader whether this node's streams still run. Check-ins end when the node is
// released, which is usually earlier. If the call fails, the node counts as silent.
func (n *Node) sendPresence(ctx context.Context, exited bool) {
	at := n.leaderOrAnyPeer()
	if at.Address == "" || at.ID == n.id() || n.port == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, exitWithin)
	defer cancel()
	_, err := call[struct{}](ctx, n, at.Address, methodPresence, presence{ID: n.id(), Instance: n.o.Instance, Nonce: n.nonce, Exited: exited, Digest: n.digest()})
	if !errors.Is(ctx.Err(), context.Canceled) {
		n.redirect(at, err)
	}
}

// digest returns the summary of this node's configuration, or "" if it has none.
func (n *Node) digest() string {
	if n.o.Digest == nil {
		return ""
	}
	return n.o.Digest()
}

func (n *Node) handlePresence(_ context.Context, peer rpc.Peer, p presence) (none struct{}, err error) {
	if members.NameOf(p.ID) != peer.Name {
		return none, &rpc.RemoteError{Code: codeRefused, Text: "presence of " + p.ID + " received on a connection from " + peer.Name}
	}
	l := n.leads()
	if l == nil {
		return none, n.notLeader()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sight(sighting{presence: p, released: true})
	if p.Exited {
		wake(l.wake)
	}
	return none, nil
}

// sight notes a message of a process. An exit is final. The caller holds mu.
func (l *leader) sight(s sighting) {
	if before := l.mu.sighted[s.ID]; !before.Exited || before.Nonce != s.Nonce {
		s.at = l.now()
		l.mu.sighted[s.ID] = s
	}
}

// processes lists the members' processes, and forgets former members. A member that has not had
// time to check in with this leader is left out. The caller holds mu.
func (l *leader) processes(rows members.Rows) (list []ProcessStatus) {
	now := l.now()
	maps.DeleteFunc(l.mu.sighted, func(id string, s sighting) bool {
		_, member := rows.Members[id]
		return !member && now-s.at > time.Minute
	})
	contact := map[string]bool{} // includes answers to Raft
	for i := range l.mu.view.Nodes {
		contact[l.mu.view.Nodes[i].ID] = l.mu.view.Nodes[i].Contact
	}
	for id, s := range l.mu.sighted {
		p := ProcessStatus{Node: members.NameOf(id), Instance: s.Instance, Nonce: s.Nonce, Digest: s.Digest, State: ProcessSilent}
		switch {
		case s.Exited:
			p.State = ProcessExited
		case contact[id] || now-s.at <= membership.ContactFor:
			p.State = ProcessRunning
			mark := rows.Marks[id] // a node that has left the cluster no longer has one
			p.Draining = s.released || mark.Intent != members.Stays && mark.Nonce == s.Nonce
		}
		list = append(list, p)
	}
	for id, m := range rows.Members {
		if _, sighted := l.mu.sighted[id]; !sighted && !contact[id] && now > membership.ContactFor {
			list = append(list, ProcessStatus{Node: m.Name, State: ProcessSilent})
		}
	}
	slices.SortFunc(list, func(a, b ProcessStatus) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.Nonce, b.Nonce), cmp.Compare(a.State, b.State))
	})
	return list
}

// drains reports whether a process of the named node is draining its streams.
func drains(processes []ProcessStatus, node string) bool {
	return slices.ContainsFunc(processes, func(p ProcessStatus) bool { return p.Node == node && p.Draining })
}
