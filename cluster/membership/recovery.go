package membership

import "slices"

// Recovery nodes come and go with the backlog, usually without a lasting name or disk, so they get no
// role. One can still have a vote: from a leader of release 0.3.0 or earlier, as the founder, or from
// before its mode was changed.

// withoutModeIfAlone treats recovery nodes like any other while no other node runs. One of them then
// leads, and passing its vote to the next is the only way to keep the quorum.
func withoutModeIfAlone(nodes []Node) []Node {
	if slices.ContainsFunc(nodes, func(n Node) bool { return !n.Recovery && !away(&n) && !n.Stuck }) {
		return nodes
	}
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Recovery = false
	}
	return nodes
}

func recoveryVoter(n *Node) bool { return isVoter(n) && n.Recovery }

// reclaimVote takes the vote of a recovery node, after promoting a successor if there is one. It
// precedes the rules for departures, which could leave that node as the only voter.
func (s *voters) reclaimVote() (Step, bool) {
	n := s.worst(recoveryVoter)
	if n == nil {
		return pass()
	}
	if s.me.Recovery && s.any(func(n *Node) bool { return isVoter(n) && eligible(n) }) {
		return wait(s.me, s.me.Name+" is a recovery node and must transfer leadership first")
	}
	successor := func(n *Node) bool { return !isVoter(n) && s.couldServe(n) && !s.twin(n) }
	if !even(s) && s.any(successor) {
		return s.prepareSuccessor(successor)
	}
	if s.me.Recovery {
		return pass()
	}
	if !s.mayDemote(n) {
		return s.demote(s.worst(func(n *Node) bool { return isVoter(n) && away(n) }),
			"%s is unreachable, and the quorum must not depend on a recovery node")
	}
	return s.demote(n, "%s is a recovery node and gives up its vote")
}

// prepareSuccessor does not hold up other rules while a successor catches up or promotions fail.
func (s *voters) prepareSuccessor(successor is) (Step, bool) {
	switch {
	case s.NoPromotion:
		return pass()
	case s.any(candidate):
		return step(Promote, s.best(candidate), "%s takes over the vote of a recovery node")
	case s.any(func(n *Node) bool { return successor(n) && n.Role == Nonvoter }):
		return pass()
	}
	return step(AddNonvoter, s.best(successor), "%s is added to take over the vote of a recovery node")
}

// removeRecovery frees the place of a standby that can never be promoted.
func (s *voters) removeRecovery() (Step, bool) {
	n := s.highest(func(n *Node) bool { return n.Role == Nonvoter && n.Recovery })
	return step(Remove, n, "%s is a recovery node and needs no replica")
}
