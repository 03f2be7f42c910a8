package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/stream-arrow/twgd/cluster/membership"
)

// The leader changes the configuration, one change at a time. The next one waits until Raft has
// answered the last, also if the context of the caller ended before. (Raft could compare the
// previous index instead, but does not return it.)

// AddNonvoter makes a server receive the log, without a vote. The server need not be reachable.
func (q *Quorum) AddNonvoter(ctx context.Context, id string) error {
	return q.change(ctx, "adding", id, func(role membership.Role) error {
		if role != membership.None {
			return fmt.Errorf("%w: %s is already a member", ErrRefused, id)
		}
		return nil
	}, func() raft.Future { return q.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(id), 0, 0) })
}

// Promote gives a vote to a server that holds the log. It refuses one that is silent or behind: the
// vote counts at once, and a leader that needs it could commit nothing more.
func (q *Quorum) Promote(ctx context.Context, id string) error {
	return q.change(ctx, "promoting", id, func(role membership.Role) error {
		if role != membership.Nonvoter {
			return fmt.Errorf("%w: %s is not a standby", ErrRefused, id)
		}
		if err := q.caught(id); err != nil {
			return err
		}
		return q.responds(ctx, raft.ServerID(id))
	}, func() raft.Future { return q.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(id), 0, 0) })
}

// responds asks a server right now. One that was cut off a moment ago still counts as in contact,
// and promoting it while a voter stops would leave four voters without a majority.
func (q *Quorum) responds(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := context.WithTimeout(ctx, heartbeat)
	defer cancel()
	last := q.logs.lastEntry()
	req := &raft.RequestPreVoteRequest{RPCHeader: q.transport.header(), Term: q.raft.CurrentTerm(), LastLogIndex: last.index, LastLogTerm: last.term}
	err := q.wait(ctx, func() error {
		return q.transport.RequestPreVote(id, raft.ServerAddress(id), req, &raft.RequestPreVoteResponse{})
	})
	if err != nil {
		return fmt.Errorf("%w: %s does not respond: %v", ErrRefused, id, err)
	}
	return nil
}

func (q *Quorum) caught(id string) error {
	f := q.Follower(id)
	if f.Contact.IsZero() || time.Since(f.Contact) > outOfContact {
		return fmt.Errorf("%w: no contact with %s for %v", ErrRefused, id, outOfContact)
	}
	if last := q.logs.lastEntry().index; f.LastIndex+caughtUp < last {
		return fmt.Errorf("%w: %s has replicated the log up to %d of %d", ErrRefused, id, f.LastIndex, last)
	}
	return nil
}

// Demote takes a vote away; the server goes on receiving the log. A leader cannot demote itself: it
// transfers leadership first.
func (q *Quorum) Demote(ctx context.Context, id string) error {
	return q.change(ctx, "demoting", id, func(role membership.Role) error {
		if id == q.id {
			return fmt.Errorf("%w: a leader cannot demote itself", ErrRefused)
		}
		if role != membership.Voter {
			return fmt.Errorf("%w: %s is not a voter", ErrRefused, id)
		}
		return nil
	}, func() raft.Future { return q.raft.DemoteVoter(raft.ServerID(id), 0, 0) })
}

// Remove removes a server without a vote from the configuration.
func (q *Quorum) Remove(ctx context.Context, id string) error {
	return q.change(ctx, "removing", id, func(role membership.Role) error {
		if role != membership.Nonvoter {
			return fmt.Errorf("%w: %s is not a standby", ErrRefused, id)
		}
		return nil
	}, func() raft.Future { return q.raft.RemoveServer(raft.ServerID(id), 0, 0) })
}

func (q *Quorum) change(ctx context.Context, what, id string, allow func(membership.Role) error, do func() raft.Future) error {
	wrap := func(err error) error {
		if err == nil {
			return nil
		}
		return fmt.Errorf("%s %s: %w", what, id, err)
	}
	if err := q.gate.enter(ctx); err != nil {
		return wrap(err)
	}
	defer q.gate.leave()
	if err := q.begin(ctx); err != nil {
		return wrap(err)
	}
	if _, err := q.leading(ctx); err != nil {
		q.end()
		return wrap(err)
	}
	if err := allow(q.roleOf(id)); err != nil {
		q.end()
		return wrap(err)
	}
	err := q.answer(ctx, func() error {
		defer q.end()
		return do().Error()
	})
	if err != nil {
		return wrap(q.outcome(err))
	}
	return nil
}

// begin waits for its turn to change the configuration; end gives it back.
func (q *Quorum) begin(ctx context.Context) error {
	select {
	case q.changes <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("another membership change is in progress: %w", ctx.Err())
	}
}

func (q *Quorum) end() { <-q.changes }

// Bootstrap makes this server the only voter of a new quorum, and returns when it leads. It is
// refused if there is state.
func (q *Quorum) Bootstrap(ctx context.Context) error {
	if err := q.gate.enter(ctx); err != nil {
		return err
	}
	defer q.gate.leave()
	err := q.wait(ctx, func() error { return q.raft.BootstrapCluster(alone(q.id)).Error() })
	if errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("%w: state already exists", ErrRefused)
	}
	if err != nil {
		return fmt.Errorf("bootstrapping raft: %w", err)
	}
	if err := q.Campaign(); err != nil {
		return err
	}
	return q.installed(ctx)
}

// installed waits until this server may propose.
func (q *Quorum) installed(ctx context.Context) error {
	for {
		rung := q.bell.wait()
		if q.readyTerm() != nil {
			return nil
		}
		if err := q.health.refuses(); err != nil {
			return err
		}
		select {
		case <-rung:
		case <-ctx.Done():
			return fmt.Errorf("waiting for this server's election: %w", ctx.Err())
		}
	}
}

const (
	probeAgain = 5 * time.Millisecond // between two questions whether a successor holds the log
	takeover   = 2 * heartbeat        // a successor that has not taken over by then will not
	election   = 3 * heartbeat        // the time of one forced election: a candidate starts the next one within two heartbeats
)

// TransferLeadership makes another voter the leader. It holds new proposals back, waits for the
// open ones, makes sure that the successor holds the whole log, and asks it to start an election.
// If that fails, this server still leads and may try again. (Raft's own transfer refuses every
// proposal forever if a second one follows one that timed out.)
func (q *Quorum) TransferLeadership(ctx context.Context, id string) error {
	if err := q.transferLeadership(ctx, raft.ServerID(id)); err != nil {
		return fmt.Errorf("transferring leadership to %s: %w", id, err)
	}
	return nil
}

func (q *Quorum) transferLeadership(ctx context.Context, id raft.ServerID) error {
	if err := q.begin(ctx); err != nil {
		return err
	}
	defer q.end()
	if string(id) == q.id || q.roleOf(string(id)) != membership.Voter {
		return fmt.Errorf("%w: the successor must be another voter", ErrRefused)
	}
	if err := q.gate.close(ctx); err != nil {
		return err
	}
	defer q.gate.reopen()
	o := q.readyTerm()
	if o == nil {
		return q.notLeader()
	}
	if err := q.holds(ctx, o, id); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // a slow answer must not start an election that the caller has given up on
		return err
	}
	o.strict.Store(true)
	req := &raft.TimeoutNowRequest{RPCHeader: q.transport.header()}
	if err := q.transport.TimeoutNow(id, raft.ServerAddress(id), req, &raft.TimeoutNowResponse{}); err != nil {
		return err
	}
	return q.replaced(ctx, id)
}

// holds asks the server until it holds the last entry of this one: it accepts an append without
// entries behind that one only then.
func (q *Quorum) holds(ctx context.Context, o *leaderTerm, id raft.ServerID) error {
	for {
		last := q.logs.lastEntry()
		req := &raft.AppendEntriesRequest{RPCHeader: q.transport.header(), Term: o.term,
			PrevLogEntry: last.index, PrevLogTerm: last.term}
		var resp raft.AppendEntriesResponse
		err := q.transport.AppendEntries(id, raft.ServerAddress(id), req, &resp)
		if err == nil && resp.Success {
			return nil
		}
		select {
		case <-time.After(probeAgain):
		case <-o.left:
			return q.notLeader()
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("the successor is not up to date: %w", ctx.Err()), err)
		}
	}
}

// replaced waits until the successor leads, as far as this server knows.
func (q *Quorum) replaced(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := context.WithTimeout(ctx, takeover)
	defer cancel()
	for {
		rung := q.bell.wait()
		switch leader := q.leader(); {
		case leader == id:
			return nil
		case leader != "" && string(leader) != q.id:
			return fmt.Errorf("%s became leader instead", leader)
		}
		select {
		case <-rung:
		case <-q.ctx.Done():
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("the successor did not take over: %w", ctx.Err())
		}
	}
}

// Campaign makes the only voter of a quorum its leader at once, instead of after a heartbeat
// timeout.
func (q *Quorum) Campaign() error {
	if !q.onlyVoter() {
		return fmt.Errorf("%w: only a sole voter can start an election immediately", ErrRefused)
	}
	return q.campaign()
}

func (q *Quorum) campaign() error {
	if err := q.health.unfit(); err != nil {
		return err
	}
	if err := q.transport.inject(&raft.TimeoutNowRequest{RPCHeader: q.transport.header()}); err != nil {
		return fmt.Errorf("starting an election: %w", err)
	}
	return nil
}

// ForceCampaign starts one election that Raft itself would not allow. It is needed when servers
// hold different configurations: a server refuses its vote to a candidate without a vote in the
// configuration that it holds, and a server that its own uncommitted configuration demoted starts
// no election. Then a majority is up and no server is ever elected.
//
// While an election is forced, each answer to a pre-vote counts as granted, and the request for
// votes does not name the candidate, so that peers do not look it up in their configuration. Terms
// and logs are compared as always, and a server that has a leader refuses, so Raft stays safe. The
// result is nil if there is a leader afterwards, this server or another.
//
// It is refused if no majority of the voters answers: the term would grow in vain, and end the term
// of a leader that is met later. It is also refused if a configuration that this server knows to be
// committed gives it no vote. Raft makes a leader without a vote step down only when it learns of that
// commit, so this server would keep leading, and could never be promoted.
func (q *Quorum) ForceCampaign(ctx context.Context) error {
	if err := q.gate.enter(ctx); err != nil {
		return err
	}
	defer q.gate.leave()
	if q.leader() != "" {
		return nil
	}
	state := q.State()
	if state.Role != membership.Voter && state.ConfigCommitted {
		return fmt.Errorf("%w: the committed configuration gives this server no vote", ErrRefused)
	}
	if err := q.reachable(ctx); err != nil {
		return err
	}
	q.transport.forcing.Store(true)
	defer q.transport.forcing.Store(false)
	if q.raft.State() == raft.Follower { // it would wait, or does not stand by itself at all
		if err := q.campaign(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, election)
	defer cancel()
	return q.elected(ctx)
}

// elected waits for a leader.
func (q *Quorum) elected(ctx context.Context) error {
	for {
		rung := q.bell.wait()
		if q.leader() != "" {
			return nil
		}
		select {
		case <-rung:
		case <-q.ctx.Done():
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("no leader was elected: %w", ctx.Err())
		}
	}
}

// reachable reports whether a majority of the voters answers, with whatever answer.
func (q *Quorum) reachable(ctx context.Context) error {
	term, last := q.raft.CurrentTerm(), q.logs.lastEntry()
	var mu sync.Mutex
	var silent []string
	var asked sync.WaitGroup
	voters := 0
	for _, s := range q.servers() {
		if !s.Voter {
			continue
		}
		if voters++; s.ID == q.id {
			continue
		}
		asked.Go(func() {
			req := &raft.RequestPreVoteRequest{RPCHeader: q.transport.header(), Term: term + 1, LastLogIndex: last.index, LastLogTerm: last.term}
			to := raft.ServerID(s.ID)
			if err := q.transport.RequestPreVote(to, raft.ServerAddress(to), req, &raft.RequestPreVoteResponse{}); err != nil {
				mu.Lock()
				defer mu.Unlock()
				silent = append(silent, s.ID)
			}
		})
	}
	err := q.wait(ctx, func() error { asked.Wait(); return nil })
	if err == nil && voters-len(silent) < voters/2+1 {
		err = fmt.Errorf("%w: too few of %d voters respond; unreachable: %v", ErrRefused, voters, silent)
	}
	return err
}
