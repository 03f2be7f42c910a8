package quorum

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/stream-arrow/twgd/cluster/membership"
)

// deadEnd checks that no server is elected within 30 seconds, though all are up.
func deadEnd(t *testing.T, nodes ...*node) {
	t.Helper()
	time.Sleep(30 * time.Second)
	for _, n := range nodes {
		if n.q.State().Leader {
			t.Fatalf("%s leads: this is no dead end, and the test shows nothing", n.id)
		}
	}
}

func force(t *testing.T, nodes ...*node) *node {
	t.Helper()
	for range 10 {
		for _, n := range nodes {
			n.q.ForceCampaign(t.Context())
			for _, l := range nodes {
				if l.q.State().Leader {
					return leaderOf(t, nodes...)
				}
			}
		}
	}
	t.Fatal("no server is elected by a forced candidacy")
	return nil
}

// The leader of two demotes itself and goes down before the other receives the entry. The other
// needs its vote to win. It does not start an election itself, since the configuration that it
// holds gives it no vote.
func TestForceRecoversFromSelfDemotion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m, nodes := three(t)
		nodes = nodes[:2]
		grow(t, 2, nodes...)
		m.cut(nodes[0], nodes[1])
		go nodes[0].q.raft.DemoteVoter(raft.ServerID(nodes[0].id), 0, 0).Error()
		time.Sleep(100 * time.Millisecond)
		nodes[0].stop()
		m.heal()
		nodes[0].start()
		if nodes[0].q.State().Role != membership.Nonvoter || nodes[0].q.State().ConfigCommitted {
			t.Fatalf("the demotion is not what it should be: %+v", nodes[0].q.State())
		}
		deadEnd(t, nodes...)
		force(t, nodes...).mustSet("a", "1")
	})
}

// The leader of three appends the demotion of another server and goes down before the entry is
// sent. The demoted one leads the rest, loses the third, and meets the old leader, which refuses
// its vote.
func TestForceWhereAPeerHoldsAnotherConfiguration(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m, nodes := three(t)
		grow(t, 3, nodes...)
		l, next, third := nodes[0], nodes[1], nodes[2]
		m.cut(l, next)
		m.cut(l, third)
		go l.q.raft.DemoteVoter(raft.ServerID(next.id), 0, 0).Error()
		time.Sleep(100 * time.Millisecond)
		l.stop()
		m.heal()
		w := leaderOf(t, next, third)
		if w != next {
			ok(t, w.q.TransferLeadership(t.Context(), next.id))
		}
		leaderOf(t, next).mustSet("a", "1")
		third.stop()
		time.Sleep(3 * time.Second)
		l.start()
		deadEnd(t, l, next)
		w = force(t, l, next)
		w.mustSet("b", "2")
		if w.get("a") != "1" {
			t.Fatal("what was committed is lost")
		}
		within(t, 5*time.Second, "the old leader has it", func() bool { return l.get("b") == "2" })
	})
}

// Growth from two to three is committed by the leader and the newcomer, and the leader is lost
// before the third server receives it. The third refuses its vote to the newcomer, which has no
// vote in the configuration that it holds.
func TestForceWhereTheThirdDoesNotKnowTheNewcomer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m, nodes := three(t)
		grow(t, 2, nodes...)
		l, third, newcomer := nodes[0], nodes[1], nodes[2]
		m.cut(l, third)
		ok(t, l.q.Promote(t.Context(), newcomer.id))
		l.stop()
		m.heal()
		deadEnd(t, third, newcomer)
		force(t, third, newcomer).mustSet("a", "1")
	})
}

// A server that reaches no other forces no election: its term would grow, and end the leader's when
// it comes back.
func TestForceIsRefusedToWhoIsAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m, nodes := three(t)
		grow(t, 3, nodes...)
		m.isolate(nodes[2], nodes...)
		time.Sleep(15 * time.Second)
		term := nodes[2].q.State().Term
		for range 5 {
			refused(t, nodes[2].q.ForceCampaign(t.Context()), ErrRefused)
		}
		m.heal()
		time.Sleep(10 * time.Second)
		if s := nodes[0].q.State(); s.Term != term || !s.Leader {
			t.Fatalf("the leader was disturbed: %+v", s)
		}
	})
}

// Who has a leader refuses also a forced candidate.
func TestForceDoesNotEndALeadersTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m, nodes := three(t)
		grow(t, 3, nodes...)
		m.cut(nodes[0], nodes[2])
		m.cut(nodes[2], nodes[0])
		time.Sleep(15 * time.Second)
		for range 3 {
			nodes[2].q.ForceCampaign(t.Context())
		}
		if s := nodes[0].q.State(); !s.Leader {
			t.Fatalf("the leader was unseated: %+v", s)
		}
		nodes[0].mustSet("a", "1")
	})
}

// The only voter restarts, and a standby forces an election before the voter has started its own. A standby that has
// restarted too does not know that its configuration is committed, so it may win, and must then step down.
func TestAStandbyDoesNotRemainLeaderAfterAForcedElection(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			_, nodes := three(t)
			voter, standby := nodes[0], nodes[1]
			grow(t, 1, voter, standby)
			voter.mustSet("a", "1")
			time.Sleep(time.Second) // the standby learns of the commit
			voter.stop()
			if restarts {
				standby.stop()
				standby.start()
			}
			time.Sleep(30 * time.Second)
			voter.start()
			err := standby.q.ForceCampaign(t.Context())
			if errors.Is(err, ErrRefused) == restarts {
				t.Errorf("restarts is %t, and the forced election ends with %v", restarts, err)
			}
			time.Sleep(30 * time.Second)
			if leaderOf(t, voter, standby) != voter {
				t.Fatalf("restarts is %t, and the standby leads without a vote", restarts)
			}
			ok(t, voter.q.Promote(t.Context(), standby.id))
		})
	}
}
