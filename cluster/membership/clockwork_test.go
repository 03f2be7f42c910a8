package membership

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/fsm/members"
)

var modelFacts = members.Facts{Cluster: "prod", ClusterID: members.ClusterID{1, 2}, Incarnation: 1, DedupKey: [32]byte{9}}

// clockwork is a whole cluster in steps of a second: the raftModel, with everything of this package
// above it. Nodes check in each second with the leader's PeerHealth, and PeerHealth.Due and
// NextVoterChange decide for the leader. Commands go through the log into a members.Table, and
// NextStartupAction decides for each node with the leader's answer. Contact, marks and grants,
// which the other models assume, are computed here.
type clockwork struct {
	raftModel
	rng     *rand.Rand
	size    int // voters; the other nodes are standbys
	now     time.Duration
	cmds    []members.Command // entry.cmd-1 is an index
	nodes   [maxModel]cog
	changes int
	asked   map[string]int // rules that Decide has answered with
}

// cog is one node: its process and, while it leads, what it knows as leader.
type cog struct {
	depart   Departure
	nonce    uint64
	noLeader time.Duration
	watch    *PeerHealth
	term     uint16 // of the watch
	lastStep Step
	table    members.Table // what is applied
	applied  int           // entries of the log that are
}

const (
	failoverTime = 10 * time.Second
	settleTime   = 40 * time.Second
)

func newClockwork(seed uint64) *clockwork {
	c := &clockwork{rng: rand.New(rand.NewPCG(7, seed))}
	c.n = 5
	c.size = []int{5, 3}[seed%2]
	c.base.V = 1
	c.cmds = []members.Command{{Op: members.OpFound, Facts: modelFacts}}
	for i := range c.n {
		c.node[i] = disk{up: true, exists: i == 0, holds: i == 0}
		c.nodes[i].nonce = c.rng.Uint64() | 1
	}
	c.elect(0, ballot{})
	c.propose(0, c.cmds[0])
	return c
}

func (c *clockwork) propose(l int, cmd members.Command) {
	c.cmds = append(c.cmds, cmd)
	e := c.last(l)
	e.cmd = uint16(len(c.cmds))
	c.append(l, e)
}

// tables applies what is committed at i.
func (c *clockwork) apply(i int) *members.Table {
	n := &c.nodes[i]
	for k := c.committed(i); n.applied < k; n.applied++ {
		if cmd := c.node[i].log[n.applied].cmd; cmd != 0 {
			n.table.Apply(c.now, c.cmds[cmd-1].Encode())
		}
	}
	return &n.table
}

// second is one turn of the works.
func (c *clockwork) second() {
	c.now += time.Second
	for _, i := range c.rng.Perm(c.n) {
		c.vote(i)
	}
	for l := range c.n {
		if c.node[l].up && c.node[l].lead {
			c.govern(l)
		}
	}
	for i := range c.n {
		if c.node[i].up {
			c.move(i)
		}
	}
}

// vote starts an election if the node has no leader, and a forced one if NextStartupAction asks for
// it.
func (c *clockwork) vote(i int) {
	n := &c.nodes[i]
	if !c.node[i].up || c.hears(i, -1) {
		n.noLeader = 0
		return
	}
	n.noLeader += time.Second
	if n.noLeader > 2*time.Second {
		c.elect(i, ballot{forced: NextStartupAction(c.start(i)).Kind == Force})
	}
}

// govern is a leader's second.
func (c *clockwork) govern(l int) {
	if c.reach(l) < majority(size(c.last(l).V)) {
		c.node[l].lead = false
		return
	}
	n := &c.nodes[l]
	if n.watch == nil || n.term != c.node[l].term {
		n.watch, n.term, n.lastStep = NewPeerHealth(c.now), c.node[l].term, Step{}
	}
	for range 6 {
		c.spread(l)
		if !c.node[l].lead || !c.step(l) {
			return
		}
	}
}

// spread copies the log to the followers and passes on their next check-ins; one in ten is late.
func (c *clockwork) spread(l int) {
	for i := range c.n {
		if i == l || !c.node[i].up || !c.conn(i, l) || c.rng.IntN(10) == 0 {
			continue
		}
		if c.copyTo(l, i); !c.node[l].lead {
			return
		}
		d, o := &c.node[i], &c.nodes[i]
		c.nodes[l].watch.CheckIn(c.now, CheckIn{Process: members.Process{ID: modelIDs[i], Name: members.NameOf(modelIDs[i]), Ordinal: i, Addr: "n:1", Intent: o.depart.Intent, Nonce: o.nonce,
			Facts: members.Facts{Incarnation: uint64(one(d.holds))}}, LastTerm: uint64(c.last(i).T), LastIndex: uint64(len(d.log))}, uint64(len(c.node[l].log)))
	}
}

func (c *clockwork) leaderView(l int) LeaderView {
	d, n := &c.node[l], &c.nodes[l]
	o := LeaderView{Self: members.Process{ID: modelIDs[l], Intent: n.depart.Intent, Nonce: n.nonce, Ordinal: l, Addr: "n:1"}, Term: uint64(d.term), LastIndex: uint64(len(d.log)), Ready: c.ready(l), Size: c.size, ReplaceAfter: settleTime, FailoverAfter: failoverTime}
	before := c.base
	for k, e := range d.log {
		if e.V != before.V || e.N != before.N {
			o.ConfigIndex = uint64(k + 1)
		}
		before = e
	}
	for i := range c.n {
		if has(before.V|before.N, i) {
			o.Servers = append(o.Servers, Server{modelIDs[i], has(before.V, i)})
		}
	}
	o.Rows = c.apply(l).Rows()
	return o
}

// step does what is due, or what Decide says; it says whether there may be more.
func (c *clockwork) step(l int) bool {
	n, o := &c.nodes[l], c.leaderView(l)
	if cmd, due := n.watch.Due(c.now, o); due {
		c.propose(l, cmd)
		return true
	}
	s := NextVoterChange(n.watch.View(c.now, o))
	n.lastStep = s
	c.asked[s.Rule]++
	i := slices.Index(modelIDs[:], s.ID)
	mark := o.Rows.Marks[s.ID]
	e := c.last(l)
	switch s.Kind {
	case HandOver:
		if c.node[i].up && c.conn(l, i) && c.whole(l, i) {
			c.node[l].lead = false
			c.node[l].lead = !c.elect(i, ballot{handover: true})
		}
		return false
	case Clear:
		c.propose(l, members.Command{Op: members.OpClear, ID: s.ID})
	case Grant:
		c.propose(l, members.Command{Op: members.OpGrant, ID: s.ID, Mark: mark})
	case Refuse:
		c.propose(l, members.Command{Op: members.OpRefuse, ID: s.ID, Mark: mark})
	case MarkRemoved:
		c.propose(l, members.Command{Op: members.OpMarkRemoved, ID: s.ID})
	case AddNonvoter:
		e.N |= bit(i)
	case Promote:
		e.V, e.N = e.V|bit(i), e.N&^bit(i)
	case Demote:
		e.V, e.N = e.V&^bit(i), e.N|bit(i)
	case Remove:
		e.N &^= bit(i)
	default:
		return false
	}
	if e != c.last(l) && c.mayConfigure(l) && (s.Kind == AddNonvoter || s.Kind == Promote || s.Kind == Demote || s.Kind == Remove) {
		c.changes++
		e.cmd = 0
		c.append(l, e)
	}
	return true
}

// start is what i sees of itself.
func (c *clockwork) start(i int) StartView {
	d, n := &c.node[i], &c.nodes[i]
	v := StartView{Me: modelIDs[i], Name: members.NameOf(modelIDs[i]), Ordinal: i, State: d.holds, Facts: modelFacts, NoLeader: n.noLeader, Departure: n.depart}
	for j := range c.n {
		if has(c.last(i).V, j) {
			v.Voters = append(v.Voters, modelIDs[j])
		}
		if j != i && c.node[j].up && c.conn(i, j) {
			p := Peer{Process: members.Process{Addr: "n:1", ID: modelIDs[j], Name: members.NameOf(modelIDs[j]), Ordinal: j}, Listed: true, Says: Empty}
			if c.node[j].holds {
				p.Says, p.Facts = HasState, modelFacts
			}
			v.Peers = append(v.Peers, p)
		}
		if l := &c.node[j]; l.up && l.lead && c.conn(i, j) && c.ready(j) {
			r, role := c.apply(j).Rows(), Role(2*one(has(c.last(j).V, i))+one(has(c.last(j).N, i)))
			v.Leader = &Answer{ID: modelIDs[j], Facts: r.Facts, Role: role, Granted: r.Grants[v.Me], Refused: r.Refused[v.Me], Removed: r.Removed[v.Me]}
			v.Leading = v.Leading || i == j
		}
	}
	v.Departure.Nonce, v.Departure.Last = n.nonce, d.lead && n.lastStep.Kind == Stop
	return v
}

func (c *clockwork) move(i int) {
	n := &c.nodes[i]
	if n.depart.Intent == members.Terminating {
		n.depart.Left -= time.Second
	}
	switch m := NextStartupAction(c.start(i)); m.Kind {
	case StopNow:
		c.stop(i)
	case StopDrop:
		panic(broken{"no node leaves the cluster here"})
	case Yield, Renew, Bootstrap, Claim, Restore, Conflict, StayOut:
		panic(broken{fmt.Sprintf("%s at n%d: %s", m.Kind, i+1, m.Text)})
	}
}

func (c *clockwork) stop(i int) {
	c.node[i].up, c.node[i].lead = false, false
	old := c.nodes[i]
	c.nodes[i] = cog{nonce: c.rng.Uint64() | 1, table: old.table, applied: old.applied}
}

// fault is something that a cluster has to bear.
func (c *clockwork) fault() {
	i := c.rng.IntN(c.n)
	switch up := c.node[i].up; c.rng.IntN(6) {
	case 0:
		if up {
			c.stop(i)
		}
	case 1:
		c.cut = uint8(c.rng.IntN(1 << c.n))
	case 2:
		c.cut = 0
	case 3:
		if up && c.nodes[i].depart.Intent == members.Stays {
			c.nodes[i].depart = Departure{Intent: members.Terminating, Left: 25 * time.Second}
		}
	default:
		c.node[i].up = true
	}
}

// Faults for two minutes, then none: within four minutes the lowest nodes vote, no marks are left, and
// nothing changes any more.
func TestClockwork_Slow(t *testing.T) {
	until := time.Now().Add(modelTime(t))
	runs, asked := uint64(0), map[string]int{}
	for ; runs < 40 || time.Now().Before(until); runs++ {
		c := newClockwork(runs)
		c.asked = asked
		if what := guarded(c.story); what != "" {
			t.Fatalf("seed %d: %s\n  %v", runs, what, c.nodes)
		}
	}
	t.Log(runs, "stories, rules ", asked)
	for _, rule := range []string{"0", "1", "2a", "2b", "3b", "3c", "4a", "4d", "5", "7", "8", "9b", "-"} {
		if asked[rule] == 0 {
			t.Errorf("no story has come to rule %s", rule)
		}
	}
}

func (c *clockwork) story() string {
	for s := range 150 {
		if c.second(); s > 30 && c.rng.IntN(4) == 0 {
			c.fault()
		}
	}
	c.cut = 0
	for i := range c.n {
		if c.nodes[i].depart.Intent != members.Stays {
			c.stop(i)
		}
		c.node[i].up = true
	}
	for range 240 {
		c.second()
	}
	c.changes = 0
	for range 60 {
		c.second()
	}
	l := c.leader()
	if l < 0 {
		return "no node leads though all were started"
	}
	r := c.apply(l).Rows()
	switch {
	case c.last(l).V != 1<<c.size-1 || c.changes > 0:
		return fmt.Sprintf("voters %05b, %d changes in the last minute", c.last(l).V, c.changes)
	case len(r.Marks)+len(r.Grants)+len(r.Refused) > 0:
		return fmt.Sprintf("marks %v, grants %v, refusals %v are left", r.Marks, r.Grants, r.Refused)
	case len(r.Members) != c.n:
		return fmt.Sprintf("members %v", r.Members)
	}
	return ""
}
