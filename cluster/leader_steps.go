package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
)

// applyStep carries out a step of membership.NextVoterChange, and reports whether it changed
// anything.
func (l *leader) applyStep(ctx context.Context, v membership.View, s membership.Step) bool {
	switch s.Kind {
	case membership.Rest:
		l.rest(ctx, v)
		return false
	case membership.Wait:
		if s.Why != "" {
			l.log.Debug("waiting: "+s.Why, "node", s.ID, "rule", s.Rule)
		}
		return false
	case membership.Stop:
		l.last()
		return false
	case membership.Promote:
		// After an election, a standby's check-in can overtake its first answer to Raft. A promotion
		// would be refused, and the stopping voter released without a successor.
		if l.q.Follower(s.ID).Contact.IsZero() && l.now() < membership.ContactFor {
			return false
		}
	}
	l.log.Info(s.Why, "step", s.Kind.String(), "node", s.ID, "rule", s.Rule)
	done, err := l.performStep(ctx, v, s)
	if err != nil && ctx.Err() == nil {
		l.log.Warn("membership change failed; retrying", "step", s.Kind.String(), "node", s.ID, "rule", s.Rule, "error", err)
	}
	return done && err == nil
}

func (l *leader) performStep(ctx context.Context, v membership.View, s membership.Step) (done bool, err error) {
	q := l.q
	switch s.Kind {
	case membership.HandOver:
		return false, q.TransferLeadership(ctx, s.ID)
	case membership.AddNonvoter:
		return true, q.AddNonvoter(ctx, s.ID)
	case membership.Promote:
		if err = l.recordVotersBefore(ctx, v, s.ID); err == nil {
			err = q.Promote(ctx, s.ID)
		}
		if err != nil {
			l.promoteFailedAt = time.Now()
		}
		return true, err
	case membership.Demote:
		if s.Successor != "" { // otherwise an unreachable store would leave an even number of voters
			if err := l.recordVotersBefore(ctx, v, s.Successor); err != nil {
				return false, err
			}
		}
		return true, q.Demote(ctx, s.ID)
	case membership.Remove:
		return true, q.Remove(ctx, s.ID)
	case membership.Clear:
		return l.command(ctx, members.Command{Op: members.OpClear, ID: s.ID}), nil
	case membership.Grant:
		return l.command(ctx, members.Command{Op: members.OpGrant, ID: s.ID, Mark: l.markOf(s.ID)}), nil
	case membership.Refuse:
		return l.command(ctx, members.Command{Op: members.OpRefuse, ID: s.ID, Mark: l.markOf(s.ID)}), nil
	case membership.Seal:
		return true, l.commitSeal(ctx)
	case membership.MarkRemoved:
		return l.command(ctx, members.Command{Op: members.OpMarkRemoved, ID: s.ID}), nil
	}
	return false, fmt.Errorf("unknown step: %v", s.Kind)
}

func (l *leader) markOf(id string) members.Mark { return l.tables.rows().Marks[id] }

// recordVotersBefore adds a node to the list of voters in the backup store before the node gets its
// vote. The list may name too many nodes, never too few: a restore relies on it. While the store
// cannot be reached, no node gets a vote.
func (l *leader) recordVotersBefore(ctx context.Context, v membership.View, more string) error {
	if l.store == nil {
		return nil
	}
	if time.Since(l.recordDoubtAt) < noteLandsFor {
		return errors.New("promotion delayed: an earlier write of the voter list may still reach the backup store")
	}
	names := append(voterNames(v), members.NameOf(more))
	if err := l.recordVoters(ctx, names); err != nil {
		return fmt.Errorf("promotion delayed until the voter list in the backup store is updated: %w", err)
	}
	return nil
}

// rest removes former voters from the list in the backup store, when nothing else is to be done.
func (l *leader) rest(ctx context.Context, v membership.View) {
	// A write that fails here delays promotions, so it is not tried while the store is failing.
	if l.store == nil || time.Since(l.recordDoubtAt) < noteLandsFor || time.Since(l.recordFailedAt) < noteLandsFor {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, noteWithin) // a node that wants to stop waits meanwhile
	defer cancel()
	if err := l.recordVoters(ctx, voterNames(v)); err != nil {
		l.recordDoubtAt = time.Now()
		l.log.Debug("the voter list in the backup store still includes former voters", "error", err)
	}
}

func (l *leader) recordVoters(ctx context.Context, names []string) error {
	slices.Sort(names)
	names = slices.Compact(names)
	if slices.Equal(names, l.recordedVoters) {
		return nil
	}
	if time.Since(l.recordFailedAt) < notePause {
		return errors.New("a recent write to the backup store failed")
	}
	l.recordedVoters = nil // unknown until it is written
	if err := l.options.Backups.WriteNote(ctx, names); err != nil {
		l.recordFailedAt = time.Now()
		return err
	}
	l.recordedVoters = names
	return nil
}

func voterNames(v membership.View) (names []string) {
	for i := range v.Nodes {
		if v.Nodes[i].Role == membership.Voter {
			names = append(names, v.Nodes[i].Name)
		}
	}
	return names
}

func memberState(x *membership.Node) string {
	switch {
	case x.Granted && !x.Contact:
		return "left"
	case x.Going || x.Leaving:
		return "terminating"
	case !x.Contact:
		return "failed"
	case x.Joined == 0:
		return "joining"
	}
	return "active"
}

func rolesOf(mode string, role membership.Role) []string {
	var out []string
	switch mode {
	case "ingest":
		out = append(out, "worker")
	case "recovery":
		out = append(out, "recovery")
	case "both", "":
		out = append(out, "worker", "recovery")
	}
	switch role {
	case membership.Voter:
		out = append(out, "voter")
	case membership.Nonvoter:
		out = append(out, "standby")
	}
	return out
}

func compareMembers(a, b *MemberStatus) int {
	return cmp.Or(cmp.Compare(ordinalOf(a), ordinalOf(b)), cmp.Compare(a.ID, b.ID), cmp.Compare(a.ServerID, b.ServerID))
}

// ordinalOf puts nodes without an ordinal last.
func ordinalOf(m *MemberStatus) uint {
	if m.Ordinal == nil {
		return ^uint(0)
	}
	return uint(*m.Ordinal)
}

// checkIn notes a node's check-in, and answers it if the leader is open and a majority confirms
// that it still leads.
func (l *leader) checkIn(ctx context.Context, c checkIn) (answer, error) {
	// The port admits nodes of any cluster until a founder has stored its cluster id. If such a node
	// became a member, this cluster would no longer yield to the one that it belongs to.
	if c.ClusterID != (members.ClusterID{}) && c.ClusterID != l.self().ClusterID {
		return answer{}, nil
	}
	outdated := c.Level < l.tables.level()
	// A departure waits for answers to Raft, which do not wake the leader.
	if !outdated && (l.noteCheckIn(c) || c.Intent != members.Stays && c.Name != l.options.Node) {
		wake(l.wake)
	}
	if !l.ready() {
		return answer{}, nil // what its tables say is not the last word yet
	}
	if err := l.q.Verify(ctx); err != nil {
		return answer{}, nil
	}
	a := l.answer(c)
	if outdated {
		l.refuseOutdated(c, &a)
	}
	return a, nil
}

// ready reports whether the leader is open and has looked at the voters once.
func (l *leader) ready() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open.Load() && len(l.mu.view.Nodes) > 0
}

func (l *leader) noteCheckIn(c checkIn) (changed bool) {
	l.compare(c)
	l.addresses.see(c.ID, c.Addr)
	l.mu.Lock()
	defer l.mu.Unlock()
	before, known := l.mu.heard[c.ID]
	now := lastCheckIn{c.Mode, c.Level, c.Intent, c.Nonce, c.Addr, c.LastIndex, c.LastTerm, l.now()}
	l.mu.heard[c.ID] = now
	l.sight(sighting{presence: presence{ID: c.ID, Instance: c.Instance, Nonce: c.Nonce, Digest: c.Digest}})
	delete(l.mu.outdated, c.Name)
	c.Recovery = c.Mode == modeRecovery
	l.mu.watch.CheckIn(l.now(), c.CheckIn, l.q.State().LastIndex)
	before.at = now.at
	return !known || before != now
}

// lastCheckIn is the part of a check-in that makes the leader look again when it changes.
type lastCheckIn struct {
	mode            string
	level           int
	intent          members.Intent
	nonce           uint64
	address         string
	index, lastTerm uint64
	at              time.Duration // when, by the leader's clock
}

// compare raises an alarm if the tables of another replica differ from the leader's at the same
// index of the log.
func (l *leader) compare(c checkIn) {
	if len(c.Sums) == 0 {
		return
	}
	index, same, ok := fsm.Compare(c.marks(), l.tables.Sums())
	key := "leader sums " + c.ID
	switch {
	case ok && !same:
		l.alarms.raise(key, fmt.Sprintf("the replicated state of %s differs from that of the leader %s at log index %d: stop one of the two, move its raft directory away, and restart it", c.Name, l.options.Node, index))
	case ok:
		l.alarms.clear(key)
	}
}

// answer is the leader's answer to a check-in.
func (l *leader) answer(c checkIn) answer {
	me := l.self()
	a := answer{Leading: true, Term: l.term, Level: fsm.HighestLevel(), Alarms: l.alarms.texts(), Backup: l.store.status()}
	a.Answer = membership.Answer{ID: me.ID, Addr: me.Addr}
	l.tables.Read(func(t *fsm.Tables, _ time.Duration, _ uint64) {
		a.Facts, a.Settings = t.Members.Facts(), t.Settings.All()
		a.Granted, a.Refused, a.Removed = t.Members.Standing(c.ID)
		a.Leases, a.Dedup = t.Leases.Len(), t.Dedup.Query(nil)
	})
	delete(a.Settings, settings.Seal)
	if a.Settings[settings.FailoverAfter] == "" { // the status and twgd tune show the default that is in force
		a.Settings[settings.FailoverAfter] = l.failoverAfter().String()
	}
	a.Role = membership.RoleIn(l.q.State().Servers, c.ID)
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.mu.summary
	a.Stuck, a.NameAlive, a.Voters, a.Tolerance = s.stuck[c.ID], s.nameAlive(c), s.voters, s.tolerance
	a.Notices = l.mu.notices.exchange(l.now(), l.term, &c, l.mu.view.Nodes)
	a.MembersVersion = c.MembersVersion
	if s.listDue(c.MembersVersion, a.Role, l.now()-l.mu.listed[c.ID]) {
		a.Members, a.Processes, a.MembersVersion = s.members, s.processes, s.version
		a.Failed = s.failed
		if _, member := l.mu.heard[c.ID]; member {
			l.mu.listed[c.ID] = l.now()
		}
	}
	return a
}

// tolerance is how many voters there are, and how many more of them may fail without stopping the
// cluster.
func tolerance(v membership.View) (voters, more int) {
	staying := 0
	for i := range v.Nodes {
		x := &v.Nodes[i]
		if x.Role != membership.Voter {
			continue
		}
		voters++
		if x.Contact && !x.Going && !x.Leaving && !x.Granted {
			staying++
		}
	}
	if voters == 0 {
		return 0, 0
	}
	return voters, max(staying-(voters/2+1), 0)
}
