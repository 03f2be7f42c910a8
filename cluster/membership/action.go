package membership

import (
	"strings"
	"time"

	"github.com/stream-arrow/twgd/fsm/members"
)

// StartView is what one node knows of itself and its peers. NextStartupAction is called with it at
// each change and each second as long as the node runs: the same rules hold while the node starts,
// runs, loses its leader and stops.
type StartView struct {
	Me      string // server id, written to disk before anything is asked
	Name    string
	Ordinal int // -1: none

	State bool // the disk holds a Raft log or snapshot
	// Facts: ClusterID and Incarnation are those that this disk belongs to. They are written beside
	// the disk id when the cluster is founded, joined or restored, since the applied table lags
	// after a start: Raft applies nothing before a leader sends the commit index. An Incarnation of
	// 0 is unknown. Confirmed is the applied table's, and counts only while Leading.
	Facts       members.Facts
	Voters      []string // ids with a vote in the latest configuration on this disk
	Unconfirmed bool     // this server has no vote in that configuration, and does not know it to be committed
	Leading     bool     // this node is a verified leader that has applied its whole log
	Solo        bool     // it leads a cluster that has never had a second member

	Asking     time.Duration // how long this process has asked its peers
	NoLeader   time.Duration // how long no leader was known, by Raft or check-in; 0 while one is
	HadLeader  bool          // a leader has answered this process
	Renewed    bool          // this process has discarded its state, and no leader has answered it since
	FoundAfter time.Duration // cluster.found_after
	Expected   int           // nodes that a new cluster needs before it is confirmed: cluster.size, or 0 without a join list
	NoRaft     bool          // the Raft directory is unusable
	Joining    bool          // never founds: twgd join, or a recovery node with a join list and without --found
	Recovery   bool          // node.mode is recovery
	Found      bool          // --found
	Peers      []Peer        // every other address of join, and those known from gossip or from before
	Leader     *Answer       // the newest answer of a verified leader to this node's check-in, its own while it leads; nil: none for three seconds
	Store      *StoreView    // nil: no backup store is configured
	Departure  Departure
}

// Peer is an address that was asked, and what it answered.
type Peer struct {
	members.Process      // what answered; Addr alone if nothing has
	Listed          bool // stands in join
	Says            Says
	Joining         bool // it never founds
	HasLeader       bool
	Leads           bool   // it is a verified leader itself
	Solo            bool   // it leads a cluster that has never had a second member
	Error           string // why it is silent or foreign, in words
}

// Says is the kind of a peer's answer.
type Says uint8

const (
	Silent   Says = iota // no answer (yet)
	Empty                // no state
	Claiming             // no state yet, but it is founding or restoring
	HasState             // it belongs to a cluster
	Foreign              // another cluster's name or another secret
)

// Answer is what a verified leader answers to a check-in. No other node can answer it.
type Answer struct {
	ID            string       `json:"leader_id,omitempty"`
	Addr          string       `json:"leader_address,omitempty"`
	Role          Role         `json:"role,omitempty"` // of the caller's server id in the latest configuration
	members.Facts              // of its table, all applied
	Removed       bool         `json:"removed,omitempty"`    // the server id was removed, and never comes back
	NameAlive     string       `json:"name_alive,omitempty"` // address at which the caller's name is in contact with another disk id; empty: it is not
	Granted       members.Mark `json:"granted,omitzero"`     // the committed grant for the server id; zero: none
	Refused       members.Mark `json:"refused,omitzero"`     // the committed refusal of its leave; zero: none
	Stuck         bool         `json:"stuck,omitempty"`      // it was removed because nothing could be sent to its address
}

// StoreView is what is known of the backup store.
type StoreView struct {
	Reached  bool      // was read by this process; what follows is the newest reading
	Error    string    // why not
	Latest   uint64    // newest claimed incarnation; 0: none
	Claimant string    // server id in that claim
	Note     []string  // names in the voters note: they may be too many, never too few
	Restore  bool      // restore: auto or sealed
	Seal     SealState // of incarnation Latest; always NoSeal without restore: sealed
}

// SealState is what the last graceful shutdown of the whole cluster has left in the store.
type SealState uint8

const (
	NoSeal    SealState = iota // there is none, its backup is unusable, or the cluster has resumed from its disks
	SealOpen                   // the cluster has not continued since the backup that the seal names
	SealTaken                  // it was claimed for a restore, so the former voters can never continue
)

// Departure is how far this process is with stopping; zero while it stays.
type Departure struct {
	Intent    members.Intent
	Nonce     uint64
	Left      time.Duration // of the grace period; counts for Terminating only
	Forced    bool          // a second signal
	Last      bool          // this node led, and NextVoterChange returned Stop
	Waited    time.Duration // since then
	Remaining []string      // names that have their grant and are still in contact
}

// Action is the next thing for the node to do.
type Action struct {
	Kind        ActionKind
	Addr        string            // Join: the node to check in with; StayOut: where the name is in use; Yield: a node of the other cluster
	ClusterID   members.ClusterID // Join, Yield, Conflict: the other cluster
	Provisional bool              // Bootstrap: the cluster yields to any confirmed one
	Incarnation uint64            // Claim, Bootstrap, Restore: the one to be founded or restored
	Text        string            // what is waited for, or why this is done: names and addresses filled in, an answer to "what now?"
	Mend        string            // Hold: why the cluster cannot be restored without an operator, and the command; empty if it can
}

// ActionKind is what an Action does. Each kind says whether Raft runs.
type ActionKind uint8

const (
	Hold      ActionKind = iota // wait for what Text says; Raft goes on where it runs, and starts where there is state
	Serve                       // a leader has a role for this node: Raft runs
	Park                        // a leader has no role for this node: Raft stops, the disk is kept, the node works
	Join                        // no state: check in with the cluster at Addr; Raft starts without bootstrap
	Claim                       // write the create-only claim of Incarnation into the store, read it back, ask again
	Bootstrap                   // found: bootstrap a configuration of this node alone, write the facts
	Restore                     // under this node's claim of Incarnation: load the newest backup that verifies (none: start empty), raise the fencing epoch
	Confirm                     // this node leads a provisional cluster and every listed address has answered: propose confirm; Raft runs
	Yield                       // stop Raft, remove the directory, start over: the cluster here gives way to ClusterID
	Renew                       // removed, or of an older incarnation: stop Raft, move its directory away, start over with a new disk id
	StayOut                     // this node's name is in use with another disk id: Raft does not run
	Conflict                    // two confirmed clusters: refuse the other, raise an alarm, go on as before
	Force                       // Raft runs; elections of forced candidacy, one at a time, until there is a leader
	Resume                      // the leave was refused: announce Stays again
	StopNow                     // close the transport, stop Raft; the process ends when ingest has drained
	StopDrop                    // the same, and drop the state: this node has left the cluster
	TakeSeal                    // verify the backup that the open seal names, claim the seal for a restore, ask again
)

var actionNames = [...]string{"hold", "serve", "park", "join", "claim", "bootstrap", "restore", "confirm", "yield", "renew", "stay out",
	"conflict", "force", "resume", "stop", "stop and drop", "take seal"}

func (k ActionKind) String() string { return actionNames[min(int(k), len(actionNames)-1)] }

// A node announces that it stops, and waits until the leader grants it. At the end of the grace
// period it stops without a grant: the log says so, and the other nodes see a failure.

func (v *StartView) deadline() (Action, bool) {
	d := v.Departure
	switch {
	case d.Intent == members.Stays:
		return no()
	case d.Forced:
		return Action{Kind: StopNow, Text: "handoff incomplete: stopped while leaving; " + v.whyNot()}, true
	case d.Intent == members.Terminating && d.Left <= LastGrace && !v.granted():
		return Action{Kind: StopNow, Text: "handoff incomplete: grace period expired; " + v.whyNot()}, true
	}
	return no()
}

func (v *StartView) whyNot() string {
	switch {
	case v.Leading:
		return "no other voter could take over"
	case v.Leader == nil:
		return "no leader reachable"
	}
	return v.Leader.ID + " has not released this node yet"
}

// granted reports whether the leader has granted this intent of this process. A grant for an
// earlier process does not count.
func (v *StartView) granted() bool {
	l, d := v.Leader, v.Departure
	return d.Intent != members.Stays && l != nil && l.Granted == members.Mark{Intent: d.Intent, Nonce: d.Nonce}
}

func (v *StartView) refused() (Action, bool) {
	l, d := v.Leader, v.Departure
	if d.Intent != members.Leaving || l == nil || l.Refused != (members.Mark{Intent: members.Leaving, Nonce: d.Nonce}) {
		return no()
	}
	return Action{Kind: Resume, Text: "cannot leave: no other node would remain; twgd leave --drop discards the cluster"}, true
}

func (v *StartView) letGo() (Action, bool) {
	l, d := v.Leader, v.Departure
	switch {
	case d.Intent == members.Stays || l == nil:
		return no()
	case l.Removed && d.Intent == members.Leaving:
		return Action{Kind: StopDrop, Text: "left permanently: " + l.ID + " has removed this node"}, true
	case l.Removed:
		return Action{Kind: StopNow, Text: "removed permanently by " + l.ID}, true
	case v.granted():
		return Action{Kind: StopNow, Text: l.ID + " has released this node"}, true
	}
	return no()
}

// goLast lets the last leader stop, after all others. It may lose its leadership while they stop,
// since the majority goes with them. If another node leads by now, the usual rules apply.
func (v *StartView) goLast() (Action, bool) {
	d := v.Departure
	another := !v.Leading && v.Leader != nil && v.Leader.ID != v.Me
	switch {
	case d.Intent == members.Stays || !d.Last || another:
		return no()
	case len(d.Remaining) > 0 && d.Waited < LastGrace:
		return Action{Kind: Hold, Text: "waiting for " + strings.Join(d.Remaining, ", ") + " to stop first"}, true
	}
	return Action{Kind: StopNow, Text: "stopping as the last node"}, true
}

// nothingToHandOver lets a node without usable state and without a leader stop at once. One that leaves the cluster
// waits instead, because only a leader can remove it, and nothing else would end its process.
func (v *StartView) nothingToHandOver() (Action, bool) {
	if v.Departure.Intent != members.Terminating || v.State && !v.NoRaft || v.Leader != nil {
		return no()
	}
	return Action{Kind: StopNow, Text: "nothing to hand over"}, true
}

func (v *StartView) announced() (Action, bool) {
	switch {
	case v.Departure.Intent == members.Stays:
		return no()
	case v.Leading:
		return Action{Kind: Hold, Text: "departure announced: waiting for another voter to take over leadership"}, true
	case v.Leader == nil:
		return Action{Kind: Hold, Text: "departure announced, but no leader reachable: " + v.votersHeard()}, true
	}
	return Action{Kind: Hold, Text: "departure announced: waiting for " + v.Leader.ID + " to release this node"}, true
}

// OwesBackup reports whether a node that stops now must back up its tables, because no other
// leader is known that could.
func (v *StartView) OwesBackup() bool {
	return v.State && v.Departure.Intent != members.Stays && (v.Leading || v.Leader == nil || v.Leader.ID == v.Me)
}
