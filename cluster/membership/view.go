// Package membership decides who has a vote, and how that changes.
//
// Everything here is pure. [NextVoterChange] looks at a [View] and answers with one [Step] for the
// leader. [NextStartupAction] looks at a [StartView] and answers with one [Action] for a node that
// starts, runs or stops. [PeerHealth] turns the check-ins that a leader gets into a View. None of
// them has a clock, a goroutine or I/O: times are readings of one process's monotonic clock.
package membership

import (
	"fmt"
	"time"
)

// View is what a leader knows of all nodes at one moment. NextVoterChange answers it with one Step.
//
// A node stays if it is in contact and carries no mark. It is away if it was granted or is out of
// contact. A candidate is a nonvoter that stays, is caught up, and is no recovery node.
type View struct {
	Me           string        // server id of the leader that looks
	Size         int           // how many voters the cluster wants: odd
	ReplaceAfter time.Duration // how long a silent voter is waited for; already counted into Lost and Seasoned
	Busy         bool          // a proposal of mine is not applied yet, or nothing of my term is committed
	NoPromotion  bool          // a promotion has just failed, so a stopping voter must not wait for one
	Unheard      bool          // the term has just begun, and a member without a role has not checked in yet
	OwesSeal     bool          // the log must be sealed before the whole cluster stops, and is not yet
	Nodes        []Node        // in any order, each id once; Me among them
}

// Node is one row of a View.
type Node struct {
	ID      string // name~disk id: an empty disk under an old name is another server
	Name    string
	Ordinal int    // -1: none; then the order of joining counts, after all ordinals
	Joined  uint64 // the order of joining, from 1; 0: not written down yet, after all others
	Addr    string // host:port where the node says it can be reached
	Role    Role   // in the leader's latest configuration, committed or not: an appended configuration is in force

	// Recovery: its mode is recovery, so it gets no role. False until it has checked in with this leader.
	Recovery bool

	// Contact: heard within 3 s, and not a voter that has lacked the configuration for 10 s. Of the
	// leader itself always true.
	Contact bool
	// Doubtful: in contact, but not heard since the last request to stop or leave that still waits.
	// Contact outlasts a failure, so the node may have failed before that request.
	Doubtful bool
	// HasConfig: its last entry is of this term and its log reaches the last configuration entry.
	// Peers refuse their vote to a server without a vote in the configuration they hold, so nothing
	// is changed before the voters in contact have it.
	HasConfig bool
	Stalled   bool // a voter that checks in, but counts as out of contact because its log does not advance
	Caught    bool // HasConfig, and at most 256 entries behind

	// Marks and grants are committed; about itself the leader believes its own process, never the
	// table.
	Going       bool // terminating: away for a while, its vote waits
	JustGoing   bool // this leader saw the mark less than 5 s ago: it may wait for a standby
	Leaving     bool // leaves the cluster: a promise that holds also while the node is away
	Granted     bool // may stop; counts as gone at once
	JustGranted bool // granted less than 5 s ago: a restart may be on its way back
	Returned    bool // a new process checks in without intent while a mark stands

	Absent     bool // out of contact for cluster.failover_after, or as long without a log: a ready node may take its place
	Lost       bool // out of contact for settle, or as long without a log, or superseded
	Superseded bool // out of contact, and the same name with another disk id has checked in since
	Steady     bool // in contact without a break for 10 s
	Seasoned   bool // in contact without a break for settle
	Stuck      bool // was added, and for 30 s neither caught up nor got on: its address is not to be reached
}

// Role is what a server is in a configuration.
type Role uint8

const (
	None     Role = iota // not in the configuration: works, and asks the leader
	Nonvoter             // is sent the log, has no vote
	Voter                // has a vote
)

// Server is one server of a Raft configuration.
type Server struct {
	ID    string
	Voter bool
}

// RoleIn is the role that a configuration gives to a server.
func RoleIn(servers []Server, id string) Role {
	for _, s := range servers {
		switch {
		case s.ID != id:
		case s.Voter:
			return Voter
		default:
			return Nonvoter
		}
	}
	return None
}

func (r Role) String() string { return [...]string{"none", "nonvoter", "voter"}[min(r, Voter)] }

// Step is one thing for the leader to do. One is under way at a time.
type Step struct {
	Kind Kind
	ID   string // of the node it is about; empty for Rest, Seal and Stop, and for Wait unless a node is waited for
	Rule string // the rule that asked for it: "3b"
	Why  string // a sentence for the log, with names

	// Successor is the standby that will get the vote after a Demote; empty if there is none.
	Successor string
}

// Kind is what a Step does.
type Kind uint8

const (
	Rest        Kind = iota // nothing is to be done
	Wait                    // something is to be done, not yet
	HandOver                // send TimeoutNow to a voter that holds the whole log
	Clear                   // members command: drop the marks, grant and refusal of ID
	Grant                   // members command: ID may stop
	Refuse                  // members command: ID may not leave, no other node would stay
	AddNonvoter             // configuration
	Promote                 // configuration: a nonvoter becomes a voter
	Demote                  // configuration: a voter becomes a nonvoter
	Remove                  // configuration: a nonvoter goes
	MarkRemoved             // members command: ID has left the cluster and is in no configuration any more
	Stop                    // the leader may stop: it is the last, once those it granted are gone or 3 s have passed
	Seal                    // settings command: no later leader may continue without a claim in the backup store
)

var kindNames = [...]string{"rest", "wait", "hand over", "clear", "grant", "refuse", "add nonvoter", "promote", "demote", "remove", "mark removed", "stop", "seal"}

func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

func (s Step) String() string {
	if s.ID == "" {
		return fmt.Sprintf("%s [%s]", s.Kind, s.Rule)
	}
	return fmt.Sprintf("%s %s [%s]", s.Kind, s.ID, s.Rule)
}
