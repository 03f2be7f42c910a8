package membership

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/fsm/members"
)

// How long a leader waits before it counts a node as in contact, or as out of contact.
const (
	ContactFor  = 3 * time.Second  // silent for longer: out of contact
	ConfigGrace = 10 * time.Second // a voter in contact that lacks the configuration for longer counts as out of contact
	SteadyAfter = 10 * time.Second // in contact without a break
	StuckAfter  = 30 * time.Second // a server that is added and gets no further
	StuckPause  = 5 * time.Minute  // how long one that was removed as stuck is left alone, unless its address changes
	GrantGrace  = 5 * time.Second  // how long a granted voter is not demoted by 4d or 5
	HandoffWait = 5 * time.Second  // how long a stopping voter waits for a standby to catch up
	CaughtLag   = 256              // entries
)

// maxWatched bounds how many server ids a leader keeps. Check-ins of further ones are ignored.
const maxWatched = 2 * members.MaxMembers

// PeerHealth keeps what a leader knows of its peers, and makes a View of it. Each term starts a new
// one, since the check-ins that an earlier leader got are unknown. So every server counts as heard
// at the start of the term, and as lacking the configuration until it has checked in; rule 0 waits
// for that, three seconds at most.
//
// Times are readings of the leader's monotonic clock. Not safe for concurrent use.
type PeerHealth struct {
	since time.Duration
	nodes map[string]*peerRecord
}

// NewPeerHealth starts with a term.
func NewPeerHealth(now time.Duration) *PeerHealth {
	return &PeerHealth{since: now, nodes: map[string]*peerRecord{}}
}

// peerRecord is what the leader keeps of one server id.
type peerRecord struct {
	at       time.Duration // last heard, by check-in or Raft
	unbroken time.Duration // in contact without a break since

	last    CheckIn       // zero before the first
	checked time.Duration // when it came; 0 with a zero last
	lag     uint64        // entries behind the leader when it came
	retired uint64        // nonce of the process before the present one: what still arrives of it is late

	moved   time.Duration // its log or its incoming snapshot last grew, or it became a nonvoter
	role    Role          // at the last look
	lacks   bool          // a voter in contact that lacked the configuration at the last look
	lacking time.Duration // since when

	mark    members.Mark  // at the last look
	marked  time.Duration // since when
	grant   members.Mark  // at the last look
	granted time.Duration // since when

	stuckAddr string // address under which it was stuck
	stuckAt   time.Duration
}

// CheckIn notes a check-in. lastIndex is the leader's own at that moment, against which the lag is
// measured.
func (w *PeerHealth) CheckIn(now time.Duration, c CheckIn, lastIndex uint64) {
	h := w.of(c.ID, now)
	if h == nil || c.Nonce == h.retired && c.Nonce != 0 && now-h.checked <= ContactFor {
		return // late news of a process that another has followed
	}
	h.hear(now)
	if h.last.Nonce != c.Nonce {
		h.retired = h.last.Nonce
	}
	if h.last.LastTerm != c.LastTerm || h.last.LastIndex != c.LastIndex || h.last.Received != c.Received {
		h.moved = now
	}
	h.last, h.checked = c, now
	h.lag = lastIndex - min(lastIndex, c.LastIndex)
}

// Heard notes an answer of a server to Raft.
func (w *PeerHealth) Heard(now time.Duration, id string) {
	if h := w.nodes[id]; h != nil && now > h.at {
		h.hear(now)
	}
}

// Nonce is that of the process that last checked in under id; 0 if none has. A mark that an
// operator puts on a node carries it.
func (w *PeerHealth) Nonce(id string) uint64 {
	if h := w.nodes[id]; h != nil {
		return h.last.Nonce
	}
	return 0
}

func (w *PeerHealth) of(id string, now time.Duration) *peerRecord {
	h := w.nodes[id]
	if h == nil && len(w.nodes) < maxWatched {
		h = &peerRecord{at: now, unbroken: now, moved: now}
		w.nodes[id] = h
	}
	return h
}

func (h *peerRecord) hear(now time.Duration) {
	if !h.contact(now) {
		h.unbroken, h.moved = now, now // a node that was away has had no time to catch up
	}
	h.at = now
}

func (h *peerRecord) contact(now time.Duration) bool { return now-h.at <= ContactFor }

// CheckIn is what a node sends to the leader, each second and at each change.
type CheckIn struct {
	members.Process
	LastTerm  uint64 `json:"last_term,omitempty"`  // of its log, or of its snapshot if the log is empty; 0: Raft does not run
	LastIndex uint64 `json:"last_index,omitempty"` // likewise
	Received  uint64 `json:"received,omitempty"`   // any number that grows while a snapshot comes in
	Recovery  bool   `json:"-"`                    // set by the leader, from the mode that is sent beside these fields
}

// LeaderView is what the leader knows of itself at the moment it looks.
type LeaderView struct {
	Self                         members.Process
	Term, LastIndex, ConfigIndex uint64   // ConfigIndex: of the last configuration entry, committed or not
	Servers                      []Server // the latest configuration, committed or not
	Ready                        bool     // has applied all it held when it was elected, and the latest configuration is committed
	Proposing                    bool     // a proposal of its own is not applied
	NoPromotion                  bool     // see View
	Recovery                     bool     // the leader is a recovery node
	Size                         int
	ReplaceAfter                 time.Duration
	FailoverAfter                time.Duration // see Node.Absent; 0 means ReplaceAfter
	Rows                         members.Rows  // of the table
}

// View puts together check-ins, configuration and members table. Call it at each event and each
// second: some durations count from the first call that saw the condition.
func (w *PeerHealth) View(now time.Duration, o LeaderView) View {
	v := View{Me: o.Self.ID, Size: o.Size, ReplaceAfter: o.ReplaceAfter, Busy: o.Proposing || !o.Ready, NoPromotion: o.NoPromotion}
	for id, role := range w.whoCounts(now, o) {
		if id == o.Self.ID {
			v.Nodes = append(v.Nodes, o.self(role))
			continue
		}
		v.Nodes = append(v.Nodes, w.node(now, o, id, role))
	}
	slices.SortFunc(v.Nodes, func(a, b Node) int { return before(&a, &b) })
	w.markDoubtful(&v)
	v.Unheard = w.awaitsMember(now, o)
	return v
}

// awaitsMember reports whether a member without a role may still be running although this leader has not heard it.
// Such a member is not in the View until its first check-in of the term.
func (w *PeerHealth) awaitsMember(now time.Duration, o LeaderView) bool {
	if now-w.since > ContactFor {
		return false
	}
	roles := o.roles()
	for id := range o.Rows.Members {
		_, hasRole := roles[id]
		if !hasRole && w.nodes[id] == nil && o.Rows.Marks[id].Intent == members.Stays && !o.Rows.Removed[id] {
			return true
		}
	}
	return false
}

// markDoubtful marks the nodes that were not heard after each waiting voter had asked to depart.
func (w *PeerHealth) markDoubtful(v *View) {
	asked := time.Duration(-1)
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.ID != v.Me && waitsForLeave(n) {
			asked = max(asked, w.nodes[n.ID].marked)
		}
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		n.Doubtful = n.ID != v.Me && n.Contact && w.nodes[n.ID].at <= asked
	}
}

// whoCounts returns the roles of the servers in the configuration, of those in contact, and of
// those that leave the cluster. Others are forgotten after the time of ReplaceAfter.
func (w *PeerHealth) whoCounts(now time.Duration, o LeaderView) map[string]Role {
	roles := o.roles()
	for _, s := range o.Servers {
		w.remember(s.ID)
	}
	for id, m := range o.Rows.Marks {
		if _, has := roles[id]; !has && m.Intent == members.Leaving {
			roles[id] = None
			w.remember(id)
		}
	}
	for id, h := range w.nodes {
		_, has := roles[id]
		switch {
		case has:
		case h.contact(now) && !h.older(o) && !o.Rows.Removed[id]:
			roles[id] = None
		case now-h.at > max(o.ReplaceAfter, StuckPause):
			delete(w.nodes, id)
		}
	}
	return roles
}

// remember adds a server that has not checked in yet. It counts as heard when the term began.
func (w *PeerHealth) remember(id string) {
	if w.nodes[id] == nil {
		w.nodes[id] = &peerRecord{at: w.since, unbroken: w.since, moved: w.since}
	}
}

// older reports whether the disk of the server belongs to an incarnation that was given up. Its log
// is another one with the same indexes.
func (h *peerRecord) older(o LeaderView) bool {
	return h.last.Incarnation != 0 && h.last.Incarnation < o.Rows.Facts.Incarnation
}

func (o LeaderView) roles() map[string]Role {
	roles := map[string]Role{o.Self.ID: None}
	for _, s := range o.Servers {
		roles[s.ID] = Nonvoter
		if s.Voter {
			roles[s.ID] = Voter
		}
	}
	return roles
}

// self describes the leader itself, by what its own process says and not by the table.
func (o LeaderView) self(role Role) Node {
	n := o.named(o.Self.ID, role)
	n.Ordinal, n.Addr, n.Recovery = o.Self.Ordinal, o.Self.Addr, o.Recovery
	n.Contact, n.HasConfig, n.Caught, n.Steady, n.Seasoned = true, true, true, true, true
	n.Going, n.Leaving = o.Self.Intent == members.Terminating, o.Self.Intent == members.Leaving
	n.Returned = o.Self.Intent == members.Stays && o.Rows.Marks[o.Self.ID].Foreign(o.Self.Nonce)
	return n
}

func (o LeaderView) named(id string, role Role) Node {
	m, known := o.Rows.Members[id]
	if !known {
		m = members.MemberOf(id)
	}
	return Node{ID: id, Name: m.Name, Ordinal: m.Ordinal, Joined: m.Joined, Addr: m.Addr, Role: role}
}

func (w *PeerHealth) node(now time.Duration, o LeaderView, id string, role Role) Node {
	n, h := o.named(id, role), w.nodes[id]
	if h.last.ID != "" {
		n.Ordinal, n.Addr, n.Recovery = h.last.Ordinal, h.last.Addr, h.last.Recovery
	}
	w.marks(now, o, h, &n)
	n.Contact = h.contact(now)
	n.HasConfig = h.last.LastTerm == o.Term && h.last.LastIndex >= o.ConfigIndex
	n.Caught = n.HasConfig && h.lag <= CaughtLag
	n.Returned = n.Contact && h.last.ID != "" && h.last.Intent == members.Stays && o.Rows.Marks[id].Foreign(h.last.Nonce)
	n.Superseded = !n.Contact && w.superseded(o.Self.ID, id, n.Name, h)
	failoverAfter := cmp.Or(o.FailoverAfter, o.ReplaceAfter)
	n.Absent = !n.Contact && now-h.at >= failoverAfter
	n.Lost = !n.Contact && (now-h.at >= o.ReplaceAfter || n.Superseded)
	n.Steady = n.Contact && now-h.unbroken >= SteadyAfter
	n.Seasoned = n.Contact && now-h.unbroken >= o.ReplaceAfter
	n.Stuck = h.stuck(now, &n)
	noRaft := role == Voter && n.Contact && h.last.ID != "" && h.last.LastIndex == 0
	if h.lacksTooLong(now, &n) || noRaft && n.Going {
		n.Contact, n.Stalled = false, true
		// It is heard, so it is not lost, unless it runs no Raft: then its directory fails.
		n.Absent = noRaft && now-h.moved >= failoverAfter
		n.Lost = noRaft && now-h.moved >= o.ReplaceAfter
	}
	h.role = role
	return n
}

func (w *PeerHealth) marks(now time.Duration, o LeaderView, h *peerRecord, n *Node) {
	m := o.Rows.Marks[n.ID]
	if h.mark != m {
		h.mark, h.marked = m, now
	}
	n.Going = m.Intent == members.Terminating
	n.JustGoing = n.Going && now-h.marked < HandoffWait
	n.Leaving = m.Intent == members.Leaving || o.Rows.Removed[n.ID]
	g := o.Rows.Grants[n.ID]
	if h.grant != g {
		h.grant, h.granted = g, now
	}
	n.Granted = g.Intent != members.Stays
	n.JustGranted = n.Granted && now-h.granted < GrantGrace
}

// superseded reports whether the same name has checked in with another disk id since this server
// was last heard.
func (w *PeerHealth) superseded(me, id, name string, h *peerRecord) bool {
	if members.NameOf(me) == name {
		return true
	}
	for other, o := range w.nodes {
		if other != id && o.last.ID != "" && o.checked > h.at && members.NameOf(other) == name {
			return true
		}
	}
	return false
}

// lacksTooLong reports whether a voter in contact has lacked the configuration for too long. The
// time goes on across changes of the configuration, so that a server that never catches up is not
// waited for again at each change.
func (h *peerRecord) lacksTooLong(now time.Duration, n *Node) bool {
	lacks := n.Role == Voter && n.Contact && !n.HasConfig
	if lacks && !h.lacks {
		h.lacking = now
	}
	h.lacks = lacks
	return lacks && now-h.lacking >= ConfigGrace
}

// stuck reports whether a nonvoter is in contact and makes no progress. After its removal it is
// left alone for a while, unless its address changes.
func (h *peerRecord) stuck(now time.Duration, n *Node) bool {
	if n.Role == None {
		return h.stuckAddr != "" && h.stuckAddr == n.Addr && now-h.stuckAt < StuckPause
	}
	if h.role == None {
		h.moved = max(h.moved, now)
	}
	if n.Role == Voter || n.Caught || !n.Contact || now-h.moved < StuckAfter {
		if n.Caught {
			h.stuckAddr = ""
		}
		return false
	}
	h.stuckAddr, h.stuckAt = n.Addr, now
	return true
}

// Due returns the next members command that follows from check-ins; ok is false if there is none.
// It goes before the steps of NextVoterChange, which must see announced intents.
func (w *PeerHealth) Due(now time.Duration, o LeaderView) (c members.Command, ok bool) {
	if o.Proposing || !o.Ready {
		return members.Command{}, false
	}
	if c, ok := o.unwritten(o.Self); ok {
		return c, true
	}
	for _, id := range slices.Sorted(maps.Keys(w.nodes)) {
		h := w.nodes[id]
		if id == o.Self.ID || h.last.ID == "" || !h.contact(now) || h.older(o) || o.Rows.Removed[id] {
			continue
		}
		if c, ok := o.unwritten(h.last.Process); ok {
			return c, true
		}
	}
	return w.forgettable(now, o)
}

// unwritten compares a check-in with the table.
func (o LeaderView) unwritten(c members.Process) (members.Command, bool) {
	member, known := o.Rows.Members[c.ID]
	said, mark := members.Mark{Intent: c.Intent, Nonce: c.Nonce}, o.Rows.Marks[c.ID]
	promised := mark == members.Mark{Intent: members.Leaving, Nonce: c.Nonce} // not taken back by a SIGTERM of the same process
	switch {
	case !known && len(o.Rows.Members) >= members.MaxMembers:
		return members.Command{}, false
	case !known || member.Ordinal != c.Ordinal || member.Addr != c.Addr:
		return members.Command{Op: members.OpSeen, ID: c.ID, Member: members.Member{Ordinal: c.Ordinal, Addr: c.Addr}}, true
	case c.Intent != members.Stays && mark != said && !promised && o.Rows.Refused[c.ID] != said:
		return members.Command{Op: members.OpMark, ID: c.ID, Mark: said}, true
	case c.Intent == members.Stays && o.Rows.Refused[c.ID] != members.Mark{}:
		return members.Command{Op: members.OpClear, ID: c.ID}, true
	}
	return members.Command{}, false
}

// forgettable finds a member without a role or a promise that was silent for the time of
// ReplaceAfter.
func (w *PeerHealth) forgettable(now time.Duration, o LeaderView) (members.Command, bool) {
	roles := o.roles()
	for _, id := range slices.Sorted(maps.Keys(o.Rows.Members)) {
		_, has := roles[id]
		if has || o.Rows.Marks[id].Intent == members.Leaving || now-w.lastHeard(id) < max(o.ReplaceAfter, StuckPause) {
			continue
		}
		return members.Command{Op: members.OpForget, ID: id}, true
	}
	return members.Command{}, false
}

func (w *PeerHealth) lastHeard(id string) time.Duration {
	if h := w.nodes[id]; h != nil {
		return h.at
	}
	return w.since
}
