package membership

import (
	"cmp"
	"slices"
	"strings"
)

// NextVoterChange returns the one step that is due. It is pure: the same view gives the same step.
//
// It reads a table of rules from top to bottom and takes the first that has an answer. Changes that
// are under way end before others begin (0); the leader hands over before it is treated like any
// other node (1); the members table is brought up to date, and recovery nodes give up their votes (2);
// an even number of voters is made odd (3); nodes that want to stop are served (4); only then the
// voters are improved (5 to 8) and the standbys are looked after (9).
// From any view that does not change, at most 20 steps lead to rest.
func NextVoterChange(v View) Step {
	s := viewVoters(v)
	for _, r := range rules {
		if !r.when(s) {
			continue
		}
		if step, due := r.ask(s); due {
			step.Rule = r.no
			return step
		}
	}
	return Step{Kind: Rest, Rule: "-", Why: "no voter change needed"}
}

// rule is a row of the table. Where when holds, ask gives a step or passes on.
type rule struct {
	no   string
	when func(*voters) bool
	ask  func(*voters) (Step, bool)
}

var rules = [...]rule{
	{"0", always, (*voters).finishFirst},

	{"1", always, (*voters).handOver},

	{"2a", always, (*voters).clearReturned},
	{"2b", always, (*voters).grantNonvoter},
	{"2c", always, (*voters).removeLeaving},
	{"2d", always, (*voters).reclaimVote},

	{"3a", even, (*voters).demoteGone},
	{"3b", even, (*voters).promoteToOdd},
	{"3c", even, (*voters).demoteAway},
	{"3d", even, (*voters).demoteDeparting},
	{"3e", even, (*voters).demoteHighest},

	{"4.0", departing, (*voters).hearQuorum},
	{"4.1", departing, (*voters).handOffVote},
	{"4.2", departing, (*voters).shrinkForDepartures},
	{"4a", departing, (*voters).grantVoter},
	{"4b", departing, (*voters).endTogether},
	{"4c", departing, (*voters).fetchSuccessor},
	{"4d", departing, (*voters).demoteAwayForSuccessor},
	{"4e", departing, (*voters).promoteSuccessor},
	{"4f", departing, (*voters).demoteTerminating},

	{"5", always, (*voters).demoteDead},
	{"6", always, (*voters).shrink},
	{"7", always, (*voters).grow},
	{"8", always, (*voters).putInOrder},
	{"9.0", always, (*voters).removeRecovery},
	{"9a", always, (*voters).removeLost},
	{"9b", always, (*voters).keepStandbys},
}

func always(*voters) bool      { return true }
func even(s *voters) bool      { return s.voters%2 == 0 }
func departing(s *voters) bool { return s.any(waitsForLeave) }

// finishFirst waits until the last change has reached the voters in contact: a server answers
// requests for votes by the configuration that it holds.
func (s *voters) finishFirst() (Step, bool) {
	switch n := s.best(func(n *Node) bool { return isVoter(n) && !away(n) && !n.HasConfig }); {
	case s.me == nil:
		return wait(nil, "the leader is not in the member list yet")
	case s.Busy:
		return wait(nil, "a membership change is in progress")
	case n != nil:
		return wait(n, n.Name+" has not received the latest configuration yet")
	}
	return pass()
}

// handOver transfers leadership if the leader stops or is a recovery node, since a leader never
// demotes itself. A recovery node takes over only if rule 2d cannot take its vote.
func (s *voters) handOver() (Step, bool) {
	ready := func(n *Node) bool { return isVoter(n) && stays(n) && n.Caught && n != s.me }
	to := s.best(func(n *Node) bool { return ready(n) && !n.Recovery })
	if s.me.Recovery && to != nil {
		return step(HandOver, to, s.me.Name+" is a recovery node and %s is up to date")
	}
	if !departs(s.me) {
		return pass()
	}
	if _, due := s.reclaimVote(); !due && to == nil {
		to = s.best(ready)
	}
	return step(HandOver, to, s.me.Name+" is stopping and %s is up to date")
}

func (s *voters) clearReturned() (Step, bool) {
	n := s.best(func(n *Node) bool { return n.Returned })
	return step(Clear, n, "%s has restarted and is active again")
}

func (s *voters) grantNonvoter() (Step, bool) {
	if n := s.best(func(n *Node) bool { return n.Going && !n.Granted && n.Stalled }); n != nil {
		return step(Grant, n, "%s is terminating and cannot write its Raft log, so the quorum does not depend on it")
	}
	n := s.best(func(n *Node) bool { return !isVoter(n) && n.Going && !n.Granted && n.Contact })
	return step(Grant, n, "%s is terminating and is not a voter")
}

// removeLeaving also holds while the node is away: leaving is a promise. The node is removed from
// the configuration first: the members table drops its mark, and after a crash between the two no
// rule would remove the server.
func (s *voters) removeLeaving() (Step, bool) {
	n := s.best(func(n *Node) bool { return !isVoter(n) && n.Leaving })
	if n != nil && n.Role == None {
		return step(MarkRemoved, n, "%s has left and is no longer in the Raft configuration")
	}
	return step(Remove, n, "%s is leaving and is not a voter")
}

// An even number of voters tolerates no more than one voter less, and is never rested at.

func (s *voters) demoteGone() (Step, bool) {
	return s.demote(s.worst(func(n *Node) bool { return isVoter(n) && away(n) && (n.Lost || n.Leaving) }),
		"%s is unreachable and will not return")
}

func (s *voters) promoteToOdd() (Step, bool) {
	n := s.best(candidate)
	if n == nil || s.voters+1 > s.Size || s.staying+1 < majority(s.voters+1) {
		return pass()
	}
	return step(Promote, n, "%s makes the number of voters odd")
}

func (s *voters) demoteAway() (Step, bool) {
	return s.demote(s.worst(func(n *Node) bool { return isVoter(n) && away(n) }), "%s is unreachable and the number of voters is even")
}

func (s *voters) demoteDeparting() (Step, bool) {
	n := s.highest(func(n *Node) bool { return isVoter(n) && departs(n) && n != s.me })
	if n == nil && departs(s.me) {
		return wait(s.me, s.me.Name+" is stopping and must transfer leadership first")
	}
	return s.demote(n, "%s is stopping and the number of voters is even")
}

func (s *voters) demoteHighest() (Step, bool) {
	return s.demote(s.highest(func(n *Node) bool { return isVoter(n) && n != s.me }), "%s ranks last and the number of voters is even")
}

// A voter waits to stop, and the number of voters is odd.

// hearQuorum waits until the quorum that is to remain has answered after the request. A voter that has
// just failed then goes out of contact, and rule 4d shrinks the quorum while that is still possible.
func (s *voters) hearQuorum() (Step, bool) {
	doubtful := func(n *Node) bool { return isVoter(n) && stays(n) && n.Doubtful }
	if need := majority(s.voters); s.staying < need || s.staying-s.count(doubtful) >= need {
		return pass()
	}
	n := s.best(doubtful)
	return wait(n, n.Name+" has not answered since a voter asked to stop")
}

// handOffVote promotes a ready standby while the stopping voter can still acknowledge the change.
// Rule 3d then demotes that voter, so the cluster tolerates as many failures after it has exited as
// before. If the other voters are no quorum, rules 4d to 4f make room first.
func (s *voters) handOffVote() (Step, bool) {
	if s.NoPromotion || s.staying < majority(s.voters) || !s.any(func(n *Node) bool { return waitsForLeave(n) && n.Contact && n != s.me }) {
		return pass()
	}
	// After an election, a standby is not known to be ready until it has checked in with the new leader.
	soon := s.best(func(n *Node) bool { return n.Role == Nonvoter && s.couldServe(n) })
	if !s.any(candidate) && soon != nil && s.any(func(n *Node) bool { return waitsForLeave(n) && n.JustGoing }) {
		return wait(soon, soon.Name+" can take over a vote once it has caught up")
	}
	return step(Promote, s.best(candidate), "%s takes over the vote of a node that is stopping")
}

// shrinkForDepartures drops the votes of two nodes that stop without a successor, because three
// running voters of three tolerate a failure, and three of five do not. Rule 3 drops the second.
func (s *voters) shrinkForDepartures() (Step, bool) {
	stopping := func(n *Node) bool { return isVoter(n) && n != s.me && (n.Granted || n.Going && n.Contact) }
	if s.voters < 5 || s.staying < majority(s.voters) || s.count(stopping) < 2 {
		return pass()
	}
	return s.demote(cmp.Or(s.highest(func(n *Node) bool { return stopping(n) && n.Granted }), s.highest(stopping)),
		"%s is one of two voters that stop, and fewer voters tolerate more failures")
}

// grantVoter lets a voter stop that has no successor. It keeps its vote, so a rolling restart of a
// cluster without standbys changes no voters.
func (s *voters) grantVoter() (Step, bool) {
	switch n := s.highest(func(n *Node) bool { return waitsForLeave(n) && n != s.me }); {
	case s.staying < majority(s.voters) || s.any(func(n *Node) bool { return waitsForLeave(n) && n.Leaving }):
		return pass()
	case n == nil:
		return wait(s.me, s.me.Name+" is stopping and must transfer leadership first")
	default:
		return step(Grant, n, "%s may stop: the remaining voters form a quorum, and it stays a voter")
	}
}

// endTogether lets all nodes stop, if none stays. No voter is demoted, so any majority of them
// brings the cluster back. The seal comes before the grants, while a majority can still commit it.
func (s *voters) endTogether() (Step, bool) {
	if s.staying > 0 || s.any(candidate) || s.any(s.couldServe) {
		return pass()
	}
	if s.Unheard {
		return wait(nil, "a node that may stay has not checked in with the new leader yet")
	}
	if n := s.best(func(n *Node) bool { return waitsForLeave(n) && n.Leaving }); n != nil {
		return step(Refuse, n, "%s cannot leave permanently: no other node would remain")
	}
	if s.OwesSeal {
		return Step{Kind: Seal, Why: "the whole cluster is shutting down, so its log is sealed"}, true
	}
	if n := s.highest(func(n *Node) bool { return waitsForLeave(n) && n != s.me }); n != nil {
		return step(Grant, n, "%s may stop: the whole cluster is shutting down")
	}
	return Step{Kind: Stop, Why: "the whole cluster is shutting down, and " + s.me.Name + " stops last"}, true
}

// fetchSuccessor adds the only node that stays, if no voter does. It must go on alone.
func (s *voters) fetchSuccessor() (Step, bool) {
	if s.staying > 0 || s.any(candidate) {
		return pass()
	}
	if n := s.best(func(n *Node) bool { return n.Role == Nonvoter && s.couldServe(n) }); n != nil {
		return wait(n, n.Name+" will be the only node and is still catching up")
	}
	n := s.best(func(n *Node) bool { return n.Role == None && s.couldServe(n) })
	return step(AddNonvoter, n, "%s is the only remaining node")
}

// demoteAwayForSuccessor makes room for a replacement, or the quorum smaller. A node that got its
// grant a moment ago may be on its way back.
func (s *voters) demoteAwayForSuccessor() (Step, bool) {
	gone := func(n *Node) bool { return isVoter(n) && away(n) }
	if n := s.worst(func(n *Node) bool { return gone(n) && !n.JustGranted }); n != nil {
		return s.demote(n, "%s is unreachable and other nodes are waiting to stop")
	}
	n := s.worst(gone)
	if n == nil {
		return pass()
	}
	return wait(n, n.Name+" stopped recently and may be restarting")
}

func (s *voters) promoteSuccessor() (Step, bool) {
	return step(Promote, s.best(candidate), "%s is promoted to replace a voter that is stopping")
}

func (s *voters) demoteTerminating() (Step, bool) {
	n := s.highest(func(n *Node) bool { return waitsForLeave(n) && n.Leaving && n != s.me })
	if n == nil {
		n = s.highest(func(n *Node) bool { return waitsForLeave(n) && n != s.me })
	}
	if n == nil {
		return wait(s.me, s.me.Name+" is stopping and must transfer leadership first")
	}
	return s.demote(n, "%s is stopping and the remaining voters do not form a quorum")
}

// No voter waits to stop, and the number of voters is odd.

// demoteDead demotes a lost or stopped voter before its replacement is promoted: otherwise three of
// four votes would be needed. With two of five gone, the three others alone tolerate more.
// A voter that is only absent loses its vote to a successor, and keeps it otherwise.
func (s *voters) demoteDead() (Step, bool) {
	dead := func(n *Node) bool { return isVoter(n) && away(n) && (n.Lost || n.Granted && !n.JustGranted) }
	if s.voters >= 5 && s.count(dead) >= 2 {
		return s.demote(s.worst(dead), "%s is one of two voters that are gone, and fewer voters tolerate more failures")
	}
	successor := s.best(steadyCandidate)
	if successor == nil {
		return pass()
	}
	replaceable := func(n *Node) bool { return dead(n) || isVoter(n) && n.Absent }
	next, due := s.demote(s.worst(replaceable), "%s is gone, and "+successor.Name+" can replace it")
	if next.Kind == Demote {
		next.Successor = successor.ID
	}
	return next, due
}

func (s *voters) shrink() (Step, bool) {
	if s.voters <= s.Size {
		return pass()
	}
	n := s.worst(func(n *Node) bool { return isVoter(n) && away(n) })
	if n == nil {
		n = s.highest(func(n *Node) bool { return isVoter(n) && n != s.me })
	}
	return s.demote(n, "%s is demoted: there are more voters than cluster.size")
}

// grow promotes the first of two candidates; rule 3b promotes the second.
func (s *voters) grow() (Step, bool) {
	if s.voters+2 > s.Size || s.staying < s.voters || s.count(steadyCandidate) < 2 {
		return pass()
	}
	return step(Promote, s.best(steadyCandidate), "%s is promoted, and another node is ready to follow")
}

// putInOrder moves a vote to a lower ordinal; rule 3e takes the highest. A sole voter is never
// replaced, since that needs two voters for a while.
func (s *voters) putInOrder() (Step, bool) {
	if s.voters < 3 || s.staying < s.voters {
		return pass()
	}
	top := s.highest(isVoter)
	n := s.best(func(n *Node) bool { return steadyCandidate(n) && n.Seasoned && before(n, top) < 0 })
	switch {
	case n == nil:
		return pass()
	case top == s.me:
		to := s.best(func(n *Node) bool { return isVoter(n) && eligible(n) && n.Caught && n != s.me })
		return step(HandOver, to, "%s takes over leadership, so that "+s.me.Name+" can be replaced as a voter by "+n.Name)
	}
	return step(Promote, n, "%s ranks above "+top.Name+", which will be demoted")
}

func (s *voters) removeLost() (Step, bool) {
	n := s.highest(func(n *Node) bool { return n.Role == Nonvoter && away(n) && n.Lost })
	return step(Remove, n, "%s is lost and is not a voter")
}

// twin reports whether the same name has a role on another disk at another address. One of the two
// is a mistake, and the newer one waits. At the same address it is one node with a new disk.
func (s *voters) twin(n *Node) bool {
	return s.any(func(o *Node) bool {
		return o.Name == n.Name && o.ID != n.ID && o.Addr != n.Addr && o.Contact && o.Role != None
	})
}

// keepStandbys keeps two servers more than voters are wanted. One that cannot be reached makes room
// for the next.
func (s *voters) keepStandbys() (Step, bool) {
	if n := s.highest(func(n *Node) bool { return n.Role == Nonvoter && n.Stuck }); n != nil {
		return step(Remove, n, "%s is not catching up: cannot reach "+n.Addr)
	}
	n := s.best(func(n *Node) bool { return n.Role == None && eligible(n) && !n.Stuck && !s.twin(n) })
	switch {
	case n == nil:
		return pass()
	case s.count(func(n *Node) bool { return n.Role != None }) < s.Size+2:
		return step(AddNonvoter, n, "%s is added as a standby")
	}
	gone := s.highest(func(n *Node) bool { return n.Role == Nonvoter && !n.Contact && (n.Granted || n.Absent) })
	return step(Remove, gone, "%s is gone, and "+n.Name+" can replace it as a standby")
}

// voters is a View as the rules look at it: its nodes in order and its voters counted.
type voters struct {
	View
	me      *Node   // nil where the view lacks it; rule 0 then waits
	order   []*Node // lowest ordinal first; those without behind, in the order of joining
	voters  int     // n
	staying int     // H: voters that stay
	present int     // P: voters that are not away, and so can acknowledge
}

func viewVoters(v View) *voters {
	v.Nodes = withoutModeIfAlone(v.Nodes)
	s := &voters{View: v, order: make([]*Node, len(v.Nodes))}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		s.order[i] = n
		if n.ID == v.Me {
			s.me = n
		}
		s.voters += one(isVoter(n))
		s.staying += one(isVoter(n) && stays(n))
		s.present += one(isVoter(n) && !away(n))
	}
	slices.SortFunc(s.order, before)
	return s
}

func one(is bool) int {
	if is {
		return 1
	}
	return 0
}

// majority is how many of n voters must agree.
func majority(n int) int { return n/2 + 1 }

// before orders nodes: lowest ordinal first, then the order of joining, then the id.
func before(a, b *Node) int {
	return cmp.Or(cmp.Compare(uint(a.Ordinal), uint(b.Ordinal)), // -1 becomes the greatest
		cmp.Compare(a.Joined-1, b.Joined-1), // 0, not known yet, becomes the greatest
		strings.Compare(a.ID, b.ID))
}

func isVoter(n *Node) bool { return n.Role == Voter }
func departs(n *Node) bool { return n.Going || n.Leaving }
func stays(n *Node) bool   { return n.Contact && !departs(n) && !n.Granted }
func away(n *Node) bool    { return n.Granted || !n.Contact }

func eligible(n *Node) bool        { return stays(n) && !n.Recovery }
func candidate(n *Node) bool       { return n.Role == Nonvoter && eligible(n) && n.Caught }
func steadyCandidate(n *Node) bool { return candidate(n) && n.Steady }

// waitsForLeave reports whether a voter leaves the cluster, or is in contact and waits for a grant
// to stop.
func waitsForLeave(n *Node) bool {
	return isVoter(n) && (n.Going && !n.Granted && n.Contact || n.Leaving)
}

// couldServe reports whether another node stays, may vote and can receive the log.
func (s *voters) couldServe(n *Node) bool { return n != s.me && eligible(n) && !n.Stuck }

type is = func(*Node) bool

// best is the first in order, highest the last.
func (s *voters) best(ok is) *Node {
	if i := slices.IndexFunc(s.order, ok); i >= 0 {
		return s.order[i]
	}
	return nil
}

func (s *voters) highest(ok is) *Node {
	for _, n := range slices.Backward(s.order) {
		if ok(n) {
			return n
		}
	}
	return nil
}

// worst is a lost one if there is any, else the highest.
func (s *voters) worst(ok is) *Node {
	if n := s.highest(func(n *Node) bool { return ok(n) && n.Lost }); n != nil {
		return n
	}
	return s.highest(ok)
}

func (s *voters) any(ok is) bool { return slices.ContainsFunc(s.order, ok) }

func (s *voters) count(ok is) (c int) {
	for _, n := range s.order {
		c += one(ok(n))
	}
	return c
}

// demote proposes to take a vote away if the other voters can commit that by themselves, since the
// smaller configuration counts as soon as it is appended. The only voter is never demoted.
func (s *voters) demote(n *Node, why string) (Step, bool) {
	if n == nil {
		return pass()
	}
	if !s.mayDemote(n) {
		return wait(n, n.Name+" cannot be demoted: the other reachable voters do not form a quorum")
	}
	return step(Demote, n, why)
}

func (s *voters) mayDemote(n *Node) bool {
	return s.voters >= 2 && s.present-one(!away(n)) >= majority(s.voters-1)
}

func pass() (Step, bool) { return Step{}, false }

// step is due if there is a node for it. Of why, %s is the node's name.
func step(k Kind, n *Node, why string) (Step, bool) {
	if n == nil {
		return pass()
	}
	return Step{Kind: k, ID: n.ID, Why: strings.Replace(why, "%s", n.Name, 1)}, true
}

func wait(n *Node, why string) (Step, bool) {
	if n == nil {
		return Step{Kind: Wait, Why: why}, true
	}
	return Step{Kind: Wait, ID: n.ID, Why: why}, true
}
