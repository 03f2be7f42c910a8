package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
)

const (
	checkInEvery  = time.Second
	checkInWithin = time.Second
	checkInAgain  = 50 * time.Millisecond  // first pause if no leader answers; it doubles up to checkInEvery
	checkInGoing  = 100 * time.Millisecond // while this node waits for permission to stop
	sumsEvery     = 10 * time.Second
)

// runCheckIn checks in with the leader each second and at each change, until the context ends.
func (n *Node) runCheckIn(ctx context.Context) error {
	pause := checkInAgain
	for ctx.Err() == nil {
		if n.checkIn(ctx) {
			pause = n.untilNext()
		} else if pause *= 2; pause > checkInEvery {
			pause = checkInEvery
		}
		t := time.NewTimer(pause)
		select {
		case <-ctx.Done():
		case <-n.checkInWake:
			pause = checkInAgain
		case <-t.C:
		}
		t.Stop()
	}
	return nil
}

// untilNext is the pause before the next check-in. It is short while this node waits for the
// leader's permission to stop, and while this replica lacks the first entry of the leader's term,
// since the leader waits for that.
func (n *Node) untilNext() time.Duration {
	r := n.current()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.departure.intent != members.Stays {
		return checkInGoing
	}
	if r != nil && n.mu.answer != nil && n.mu.answer.Role == membership.Voter && r.q.State().LastTerm < n.mu.answer.Term {
		return checkInAgain
	}
	return checkInEvery
}

// wakeCheckIn asks for a check-in at once.
func (n *Node) wakeCheckIn() { wake(n.checkInWake) }

// checkIn sends this node's state to the leader and keeps the answer. It reports whether a leader
// answered.
func (n *Node) checkIn(ctx context.Context) (answered bool) {
	if n.stopped() {
		n.sendPresence(ctx, false)
		return true
	}
	if n.id() == "" {
		return false // this node does not know which server it is
	}
	c := n.present()
	c.Notices = n.outbox.take()
	defer func() {
		if !answered {
			n.outbox.putBack(c.Notices)
		}
	}()
	if l := n.leads(); l != nil {
		a, err := l.checkIn(ctx, c)
		if err != nil || !a.Leading {
			return false
		}
		n.takeIn(c.ID, a)
		return true
	}
	at := n.leaderOrAnyPeer()
	if at.Address == "" || n.port == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, checkInWithin)
	defer cancel()
	a, err := call[answer](ctx, n, at.Address, methodCheckIn, c)
	switch {
	case err != nil:
		n.clearLeaderHint(at)
	case a.Leading:
		n.takeIn(c.ID, a)
		return true
	case a.Addr != "" && a.Addr != at.Address:
		n.setLeaderHint(a.leader())
	default:
		n.clearLeaderHint(at)
	}
	return false
}

// self is who this node is and what it intends.
func (n *Node) self() members.Process {
	// The id is read first, so that a new server never reports the facts of its predecessor.
	p := members.Process{ID: n.id(), Name: n.o.Node, Ordinal: n.o.Ordinal, Addr: n.address(), Nonce: n.nonce, Facts: n.facts()}
	n.mu.Lock()
	defer n.mu.Unlock()
	p.Intent = n.mu.departure.intent
	return p
}

// present is this node's check-in: who it is and how far its log reaches.
func (n *Node) present() checkIn {
	c, r := checkIn{Mode: n.o.Mode, Instance: n.o.Instance, Level: fsm.HighestLevel()}, n.current()
	c.Process = n.self()
	c.Digest = n.digest()
	n.mu.Lock()
	if n.mu.answer != nil {
		c.MembersVersion = n.mu.answer.MembersVersion
	}
	n.mu.Unlock()
	if r == nil {
		return c
	}
	st := r.q.State()
	c.LastIndex, c.LastTerm = st.LastIndex, st.LastTerm
	if now := time.Since(n.started); now-time.Duration(r.sent.Load()) >= sumsEvery {
		r.sent.Store(int64(now))
		for _, m := range r.tables.Sums() {
			c.Sums = append(c.Sums, mark{m.Index, m.Sum[:]})
		}
	}
	return c
}

// takeIn keeps a leader's answer to the server id. If the node has since become another server, the
// answer is dropped: it would tie the empty disk to the cluster that the node has left.
func (n *Node) takeIn(id string, a answer) {
	for _, m := range a.Members {
		n.addresses.see(m.ServerID, m.Address)
	}
	n.mu.Lock()
	if n.mu.id != id {
		n.mu.Unlock()
		return
	}
	before := n.mu.answer
	a.inheritMembers(before)
	happened := a.updateRoster(before)
	n.mu.answer, n.mu.answered, n.mu.firstWords = &a, time.Now(), true
	n.mu.hint = a.leader()
	n.mu.rejoined = n.mu.rejoined || a.Role != membership.None
	n.mu.Unlock()
	if a.Confirmed { // a provisional cluster still needs the addresses to find the one that it yields to
		n.addresses.expire(a.Members)
	}
	if n.o.Observe != nil && a.Processes != nil {
		n.o.Observe(a.Processes)
	}
	n.takeNotices(a.Notices)
	n.warnOfFile(a.Settings)
	n.warnOfLevel(&a)
	if a.Stuck {
		n.alarms.raise("stuck", "the leader "+members.NameOf(a.ID)+" cannot reach this node at "+n.address()+", so it cannot replicate or vote: open that port, or set cluster.advertise to an address that the other nodes can reach")
	} else {
		n.alarms.clear("stuck")
	}
	if a.ClusterID != (members.ClusterID{}) && a.Role != membership.None {
		n.addresses.know(id, a.Facts)
	}
	n.roleChanged(before, &a)
	if a.ID == id {
		n.logMemberEvents(happened)
	}
	n.wakeLifecycle()
}

// expireOwnAnswer makes the answer that this node gave itself as the leader count as old.
func (n *Node) expireOwnAnswer() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.answer != nil && n.mu.answer.ID == n.mu.id {
		n.mu.answered = time.Time{}
	}
}

// roleChanged logs whether this node has a vote now.
func (n *Node) roleChanged(before, now *answer) {
	was := membership.None
	if before != nil {
		was = before.Role
	}
	if was == now.Role {
		return
	}
	switch now.Role {
	case membership.Voter:
		n.log.Info("this node is a voter", "leader", now.ID)
	case membership.Nonvoter:
		n.log.Info("this node is a standby: it replicates the log but does not vote", "leader", now.ID)
	default:
		n.log.Info("this node is not a voter; it runs its streams and requests leases from the leader", "leader", now.ID)
	}
}

// handleHello answers any node that has the secret with this node's identity.
func (n *Node) handleHello(_ context.Context, _ rpc.Peer, h hello) (hello, error) {
	me := n.id()
	if h.ID != me {
		n.learnPeer(h)
	}
	if me == "" {
		// An answer would make this disk count as empty, and the peers could found or restore a
		// cluster.
		return hello{}, &rpc.RemoteError{Code: codeUnknown, Text: n.o.Node + " cannot read its raft directory"}
	}
	return n.hello(), nil
}

// handleCheckIn answers as the leader, or says where the leader is.
func (n *Node) handleCheckIn(ctx context.Context, peer rpc.Peer, c checkIn) (answer, error) {
	if c.Name != peer.Name || members.NameOf(c.ID) != peer.Name {
		return answer{}, &rpc.RemoteError{Code: codeRefused, Text: "check-in for " + c.ID + " received on a connection from " + peer.Name}
	}
	n.addresses.see(c.ID, c.Addr)
	if l := n.leads(); l != nil {
		return l.checkIn(ctx, c)
	}
	at := n.otherLeader()
	return answer{Answer: membership.Answer{ID: at.ID, Addr: at.Address}}, nil
}

// marks turns the sums of a check-in into those of the tables.
func (c *checkIn) marks() []fsm.Mark {
	var out []fsm.Mark
	for _, m := range c.Sums {
		f := fsm.Mark{Index: m.Index}
		if copy(f.Sum[:], m.Sum) == len(f.Sum) {
			out = append(out, f)
		}
	}
	return out
}

// The methods that nodes answer on their port. Bodies are JSON, and unknown fields are ignored, so
// that versions can differ. propose and query carry binary: one byte of route, then the command or
// question of that table; the answer is the reply of the table.
const (
	methodHello   = "hello"   // hello → hello: who are you? Every node answers, also to another cluster id
	methodCheckIn = "checkin" // checkIn → answer: what is my role? The leader answers, other nodes name it
	methodPropose = "propose" // route, command → reply. Leader only
	methodQuery   = "query"   // route, question → reply. Leader only
	methodLeave   = "leave"   // leaveCall → nothing: remove a dead node. Leader only
	methodTune    = "tune"    // tuneCall → nothing. Leader only
	methodKey     = "key"     // nothing → 32 bytes: the key of content hashes. Leader only
	methodBackup  = "backup"  // nothing → backup.Info. Leader only
	methodAsk     = "ask"     // text → bytes, with gzip: what Options.Answer answers. Every node

	methodPresence = "presence" // presence → nothing: do the streams of a released node still run? Leader only
)

// Codes of errors that cross the port.
const (
	codeNotLeader = "not_leader" // text: a leaderAt as JSON
	codeUnknown   = "unknown"    // the outcome is unknown: ask again, commands are idempotent
	codeRefused   = "refused"    // the text says why; asking again does not help
	codeUnsafe    = "unsafe"     // refused, and the text names the option that insists
)

// What a node's disk holds, as it says in its hello.
const (
	diskEmpty    = "empty"    // no state
	diskClaiming = "claiming" // no state yet, about to found
	diskState    = "state"
)

// hello is what a node sends to a peer of which it knows only the address.
type hello struct {
	members.Process
	Gossip    string   `json:"gossip"`
	Disk      string   `json:"disk"`
	Level     int      `json:"level,omitempty"`   // highest supported feature level
	Joining   bool     `json:"joining,omitempty"` // never founds
	Leader    leaderAt `json:"leader"`
	Leading   bool     `json:"leading,omitempty"`
	Solo      bool     `json:"solo,omitempty"` // it leads a cluster that has never had a second member
	LastIndex uint64   `json:"last_index,omitempty"`
	LastTerm  uint64   `json:"last_term,omitempty"`
	Voters    []string `json:"voters,omitempty"` // of the configuration it holds
}

// leaderAt is where the leader is, as far as the speaker knows. Empty: it knows of none.
type leaderAt struct {
	ID      string `json:"id,omitempty"`
	Address string `json:"address,omitempty"`
}

// checkIn is what a node sends to the leader each second and at each change.
type checkIn struct {
	membership.CheckIn
	Mode string `json:"mode"`
	Sums []mark `json:"sums,omitempty"` // now and then, where Raft runs

	Instance       string `json:"instance,omitempty"`
	Level          int    `json:"level,omitempty"`           // highest supported feature level
	MembersVersion uint64 `json:"members_version,omitempty"` // of the list that the node has
	Digest         string `json:"digest,omitempty"`          // see Options.Digest

	Notices *noticeReport `json:"notices,omitempty"`
}

// mark is an fsm.Mark on the port.
type mark struct {
	Index uint64 `json:"index"`
	Sum   []byte `json:"sum"`
}

// answer is what the leader says to a check-in. A node that does not lead says where the leader is,
// and no more. A leader has made sure that it still leads before it says anything by which a node
// could stop.
type answer struct {
	membership.Answer
	Leading   bool              `json:"leading"`
	Term      uint64            `json:"term,omitempty"`
	Members   []MemberStatus    `json:"members,omitempty"`
	Settings  map[string]string `json:"settings,omitempty"`
	Tolerance int               `json:"tolerance"`
	Voters    int               `json:"voters"`
	Leases    int               `json:"leases"`
	Dedup     []byte            `json:"dedup,omitempty"` // the dedup table's answer to a question
	Alarms    []string          `json:"alarms,omitempty"`
	Backup    *BackupStatus     `json:"backup,omitempty"` // how the leader's last backup went

	Level int `json:"level,omitempty"` // highest feature level that the leader supports
	// MembersVersion identifies Members. If they are omitted, the caller keeps its list.
	MembersVersion uint64 `json:"members_version,omitempty"`
	// Processes are sent and omitted together with Members.
	Processes []ProcessStatus `json:"processes,omitempty"`
	// Failed has the members without a role that have failed or are draining, and is also sent together with Members.
	// They are only shown. Nodes call everyone in Members, and would wait for these in vain.
	Failed []MemberStatus `json:"failed,omitempty"`

	Notices *noticeAnswer `json:"notices,omitempty"`

	roster roster // is not sent: the receiver derives it from this answer and the earlier ones
}

// inheritMembers completes an answer that omits the members. If the node no longer has that list,
// its next check-in asks for it.
func (a *answer) inheritMembers(before *answer) {
	switch {
	case a.Members != nil:
	case before != nil && before.MembersVersion == a.MembersVersion:
		a.Members, a.Processes = before.Members, before.Processes
		a.Failed = before.Failed
	default:
		a.MembersVersion = 0
	}
}

func (a *answer) leader() leaderAt { return leaderAt{a.ID, a.Addr} }

type leaveCall struct {
	Node string `json:"node"`
}

type tuneCall struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// call asks a method of an address, with JSON both ways.
func call[A, Q any](ctx context.Context, n *Node, address, method string, q Q) (A, error) {
	var a A
	if n.port == nil {
		return a, errors.New("a single-node cluster has no cluster port")
	}
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	reply, err := n.port.Call(ctx, address, method, body)
	if err != nil {
		return a, err
	}
	if len(reply) == 0 {
		return a, nil
	}
	if err := json.Unmarshal(reply, &a); err != nil {
		return a, fmt.Errorf("%s from %s: invalid response: %w", method, address, err)
	}
	return a, nil
}

// answering makes a handler of h, with JSON both ways.
func answering[Q, A any](h func(context.Context, rpc.Peer, Q) (A, error)) rpc.Handler {
	return func(ctx context.Context, peer rpc.Peer, body []byte) ([]byte, error) {
		return answerJSON(ctx, body, func(ctx context.Context, q Q) (A, error) { return h(ctx, peer, q) })
	}
}

func answerJSON[Q, A any](ctx context.Context, body []byte, h func(context.Context, Q) (A, error)) ([]byte, error) {
	var q Q
	if len(body) > 0 {
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, &rpc.RemoteError{Code: codeRefused, Text: "invalid request: " + err.Error()}
		}
	}
	a, err := h(ctx, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}
