package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/cluster/quorum"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
	"github.com/stream-arrow/twgd/lease"
)

const (
	lookEvery   = time.Second
	stepWithin  = 10 * time.Second
	evenTooLong = 30 * time.Second // an even number of voters for longer raises an alarm
)

// leader is what this node does while it leads, for one term. run keeps the members table up to
// date and changes the voters one step at a time. Check-ins arrive on other goroutines, which only
// note them: run alone acts on them, so that two changes are never under way at once.
type leader struct {
	term      uint64
	started   time.Time
	options   *Options
	log       *slog.Logger
	alarms    *alarms
	q         *quorum.Quorum
	tables    tables
	addresses *addressBook
	store     *backupState // nil: no backups

	self    func() members.Process // this node as its own process says, never as the tables do
	notice  func(quorum.State)     // is told each state that run looks at
	changed func()                 // is called when an answer to a check-in may have changed
	last    func()                 // is called when no other node needs this one

	wake    chan struct{}
	changes chan operatorChange
	ended   chan struct{}

	// open: the fencing epoch of this incarnation is in force, so leases may be given out.
	open    atomic.Bool
	confirm atomic.Bool // the cluster id is to be confirmed

	mu struct {
		sync.Mutex
		watch   *membership.PeerHealth
		heard   map[string]lastCheckIn // by server id
		sighted map[string]sighting    // by server id
		view    membership.View        // of the last look

		notices  noticeRelay
		summary  summary                  // of view
		listed   map[string]time.Duration // by server id: when it was last sent the members
		outdated map[string]time.Duration // by name: the last check-in of a node below the active level
	}
	backups backups

	// What follows is run's own.

	configIndex uint64        // of the last look
	configSince time.Duration // when it was first seen
	evenSince   time.Time

	promoteFailedAt time.Time

	recordedVoters []string  // what the store's list of voters says, as far as this leader wrote it; nil: unknown
	recordFailedAt time.Time // when writing it last failed
	recordDoubtAt  time.Time // when making it shorter last failed: that write may still happen
}

func newLeader(r *replica, term uint64) *leader {
	n := r.n
	l := &leader{term: term, started: time.Now(), options: &n.o, log: n.log, alarms: n.alarms, q: r.q, tables: r.tables, addresses: n.addresses, store: n.backupState,
		self: n.self, notice: r.notice, last: n.lastStop, wake: make(chan struct{}, 1), changes: make(chan operatorChange), ended: make(chan struct{})}
	l.changed = func() {
		n.leaderChanged.tell()
		n.wakeCheckIn()
	}
	l.mu.watch = membership.NewPeerHealth(0)
	l.mu.heard, l.mu.sighted = map[string]lastCheckIn{}, map[string]sighting{}
	l.mu.listed, l.mu.outdated = map[string]time.Duration{}, map[string]time.Duration{}
	return l
}

// now is the leader's clock: monotonic, from the start of its term.
func (l *leader) now() time.Duration { return time.Since(l.started) }

// run leads until ctx ends or this node does not lead in this term any more.
func (l *leader) run(ctx context.Context) {
	defer close(l.ended)
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		st := l.q.State()
		if !st.Leader || st.Term != l.term {
			return
		}
		l.notice(st)
		first := !l.ready()
		did := l.round(ctx, st)
		if did || first && l.ready() {
			l.changed()
		}
		if did {
			continue // look again at once
		}
		select {
		case <-ctx.Done():
		case <-l.q.Changed():
		case <-l.wake:
		case x := <-l.changes:
			x.done <- x.do(ctx)
		case <-tick.C:
		}
	}
}

// round makes at most one change, and reports whether it did.
func (l *leader) round(ctx context.Context, st quorum.State) bool {
	ctx, cancel := context.WithTimeout(ctx, stepWithin)
	defer cancel()
	if !l.open.Load() {
		return l.install(ctx)
	}
	if cmd, ok := l.nextMembershipUpdate(st); ok {
		return l.command(ctx, cmd)
	}
	v, s := l.look(st)
	l.updateAlarms(v, s)
	return l.applyStep(ctx, v, s)
}

// install opens the leader: from then on it gives out leases. First the log must hold the facts of
// the cluster, this incarnation, the fencing epoch and the settings, and no seal.
func (l *leader) install(ctx context.Context) bool {
	if err := l.writeClusterFacts(ctx); err != nil {
		if ctx.Err() == nil {
			l.alarms.raise("leader open", "the leader "+l.options.Node+" cannot grant leases yet: "+err.Error()+"; retrying every second. If this persists, restart this node to elect another leader")
		}
		return false
	}
	l.alarms.clear("leader open")
	l.open.Store(true)
	return true
}

func (l *leader) writeClusterFacts(ctx context.Context) error {
	if err := l.writeFounding(ctx); err != nil {
		return err
	}
	if err := l.unseal(ctx); err != nil {
		return err
	}
	incarnation := l.tables.facts().Incarnation
	var epoch uint64
	l.tables.Read(func(t *fsm.Tables, _ time.Duration, _ uint64) { epoch = t.Leases.Incarnation() })
	if epoch < incarnation {
		if err := l.propose(ctx, fsm.RouteLease, lease.Epoch(incarnation), lease.EpochReply); err != nil {
			return fmt.Errorf("raising the fencing epoch to %d: %w", incarnation, err)
		}
	}
	return l.writeDefaultSettings(ctx)
}

// writeDefaultSettings proposes the settings of this node's file for those that the cluster does
// not have yet.
func (l *leader) writeDefaultSettings(ctx context.Context) error {
	have := l.tables.settings()
	initial := [][2]string{
		{settings.Size, strconv.Itoa(l.options.Size)},
		{settings.ReplaceAfter, cmp.Or(have[settings.Settle], time.Duration(l.options.ReplaceAfter).String())},
		{settings.VoterBudget, strconv.FormatFloat(l.options.VoterBudget, 'g', -1, 64)},
		{settings.Share, "1"},
	}
	if l.options.FailoverAfter != 0 { // its default is not stored, because it depends on replace_after
		initial = append(initial, [2]string{settings.FailoverAfter, time.Duration(l.options.FailoverAfter).String()})
	}
	for _, kv := range initial {
		if _, ok := have[kv[0]]; ok {
			continue
		}
		if err := l.set(ctx, kv[0], kv[1]); err != nil {
			return err
		}
	}
	return nil
}

func (l *leader) set(ctx context.Context, key, value string) error {
	if err := l.propose(ctx, fsm.RouteSettings, settings.Set(key, value), settings.Answer); err != nil {
		return fmt.Errorf("setting %s: %w", key, err)
	}
	return nil
}

// propose commits a command. Its error is Raft's, or what the table refused, as read finds it in
// the reply.
func (l *leader) propose(ctx context.Context, route byte, cmd []byte, read func([]byte) error) error {
	reply, err := l.q.Propose(ctx, route, cmd)
	if err != nil {
		return err
	}
	return read(reply)
}

// change commits a command of the members table.
func (l *leader) change(ctx context.Context, c members.Command) error {
	return l.propose(ctx, fsm.RouteMembers, c.Encode(), members.ParseReply)
}

// command is change for what the next round tries again. It reports whether the table took the
// command.
func (l *leader) command(ctx context.Context, c members.Command) bool {
	if err := l.change(ctx, c); err != nil {
		l.log.Debug("members command", "op", c.Op, "node", c.ID, "error", err)
		return false
	}
	if c.Op == members.OpMark {
		l.log.Info(fmt.Sprintf("%s is %s", members.NameOf(c.ID), c.Mark.Intent), "node", c.ID)
	}
	return true
}

// look puts together what the leader knows now, and returns it with the step that is due.
func (l *leader) look(st quorum.State) (membership.View, membership.Step) {
	in, owesSeal := l.leaderView(st), l.owesSeal()
	l.mu.Lock()
	defer l.mu.Unlock()
	in.Proposing = l.configSpreads(in)
	for _, s := range in.Servers {
		if at := l.q.Follower(s.ID).Contact; !at.IsZero() {
			l.mu.watch.Heard(l.now()-time.Since(at), s.ID)
		}
	}
	l.mu.view = l.mu.watch.View(l.now(), in)
	l.mu.view.OwesSeal = owesSeal
	l.forgetSilent(in.Servers)
	processes := l.processes(in.Rows)
	l.mu.summary = summarize(l.mu.view, l.mu.heard, absentWorkers(l.mu.view, in.Rows, processes), processes, l.mu.summary)
	return l.mu.view, membership.NextVoterChange(l.mu.view)
}

// forgetSilent drops the check-ins of workers that have been silent for a minute. The caller holds
// mu.
func (l *leader) forgetSilent(servers []membership.Server) {
	for id, h := range l.mu.heard {
		if l.now()-h.at > time.Minute && membership.RoleIn(servers, id) == membership.None {
			delete(l.mu.heard, id)
			delete(l.mu.listed, id)
			l.alarms.clear("leader sums " + id)
		}
	}
}

// spreadFor bounds how long the leader waits until nonvoters have the latest configuration.
const spreadFor = 1500 * time.Millisecond

// configSpreads reports whether a nonvoter that checks in still lacks the latest configuration. Two
// nonvoters are promoted one after the other, and the second would be passed over if it had not
// received the first change yet. For voters membership.NextVoterChange waits itself. The caller
// holds mu.
func (l *leader) configSpreads(in membership.LeaderView) bool {
	if in.ConfigIndex != l.configIndex {
		l.configIndex, l.configSince = in.ConfigIndex, l.now()
	}
	if l.now()-l.configSince >= spreadFor {
		return false
	}
	for _, s := range in.Servers {
		h, heard := l.mu.heard[s.ID]
		if !s.Voter && heard && l.now()-h.at < checkInEvery*3/2 && h.index < in.ConfigIndex && h.lastTerm == in.Term {
			return true
		}
	}
	return false
}

// leaderView is what the leader knows of itself.
func (l *leader) leaderView(st quorum.State) membership.LeaderView {
	return membership.LeaderView{Self: l.self(), Servers: st.Servers, Term: st.Term, LastIndex: st.LastIndex,
		ConfigIndex: st.ConfigIndex, Ready: st.Ready && st.ConfigCommitted, Size: l.size(), ReplaceAfter: l.replaceAfter(), Rows: l.tables.rows(),
		FailoverAfter: l.failoverAfter(), NoPromotion: time.Since(l.promoteFailedAt) < notePause, Recovery: l.options.recoveryOnly()}
}

// solo reports whether the cluster has never had a second member. Running recovery nodes do not count:
// they have no state, so they check in with any cluster of their name.
func (l *leader) solo() bool {
	var joined uint64
	var rows members.Rows
	l.tables.Read(func(t *fsm.Tables, _ time.Duration, _ uint64) { joined, rows = t.Members.Joined(), t.Members.Rows() })
	servers := l.q.State().Servers
	l.mu.Lock()
	defer l.mu.Unlock()
	for id := range rows.Members {
		if l.mu.heard[id].mode == modeRecovery && membership.RoleIn(servers, id) == membership.None {
			joined--
		}
	}
	return joined < 2
}

func (l *leader) size() int {
	n, err := strconv.Atoi(l.tables.settings()[settings.Size])
	if err != nil {
		return l.options.Size
	}
	return n
}

func (l *leader) replaceAfter() time.Duration {
	d, err := time.ParseDuration(l.tables.settings()[settings.ReplaceAfter])
	if err != nil {
		return time.Duration(l.options.ReplaceAfter)
	}
	return d
}

// failoverAfter returns the setting, or its default. An operator who has changed replace_after has chosen how
// long a silent voter keeps its vote, so that value is then the default.
func (l *leader) failoverAfter() time.Duration {
	d, err := time.ParseDuration(l.tables.settings()[settings.FailoverAfter])
	if err == nil {
		return d
	}
	if chosen := l.replaceAfter(); chosen != defaultReplaceAfter {
		return chosen
	}
	return defaultFailoverAfter
}

// nextMembershipUpdate returns the next command that the members table lacks: a new node or
// address, an announced intent, the confirmation of the cluster.
func (l *leader) nextMembershipUpdate(st quorum.State) (members.Command, bool) {
	if l.confirm.Load() && !l.tables.facts().Confirmed {
		return members.Command{Op: members.OpConfirm}, true
	}
	in := l.leaderView(st)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.watch.Due(l.now(), in)
}

// updateAlarms raises an alarm if the number of voters stays even, or two nodes have one name.
func (l *leader) updateAlarms(v membership.View, s membership.Step) {
	l.updateNameAlarms(v)
	l.expireOutdated()
	voters := 0
	for i := range v.Nodes {
		if v.Nodes[i].Role == membership.Voter {
			voters++
		}
	}
	if voters%2 == 1 {
		l.evenSince = time.Time{}
		l.alarms.clear("leader even")
		return
	}
	if l.evenSince.IsZero() {
		l.evenSince = time.Now()
	}
	if time.Since(l.evenSince) > evenTooLong {
		l.alarms.raise("leader even", fmt.Sprintf("the cluster has had %d voters for %v, an even number, which adds no fault tolerance: %s; start the missing node or add another",
			voters, time.Since(l.evenSince).Round(time.Second), cmp.Or(s.Why, "no change is possible")))
	}
}

// updateNameAlarms raises an alarm if two servers of one name have both been in contact for a
// while. After a start on a new disk the old server is silent, so that raises none.
func (l *leader) updateNameAlarms(v membership.View) {
	at := map[string]string{}
	var twins []string
	for i := range v.Nodes {
		x := &v.Nodes[i]
		if !x.Contact || !x.Steady {
			continue
		}
		if other, two := at[x.Name]; two {
			twins = append(twins, "twin "+x.Name)
			l.alarms.raise("twin "+x.Name, fmt.Sprintf("duplicate node name %s: at %s and at %s; stop one of them and change its node.id", x.Name, min(other, x.Addr), max(other, x.Addr)))
		}
		at[x.Name] = x.Addr
	}
	l.alarms.keep("twin ", twins...)
}
