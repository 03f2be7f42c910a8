package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
)

// Each node announces the highest feature level that it supports. The cluster's active level only
// rises when an operator asks for it, so an upgrade can be rolled back until then.

// outdatedFor is how long the alarm about an outdated node lasts after its last check-in.
const outdatedFor = 10 * time.Second

func (t tables) level() (level int) {
	t.Read(func(t *fsm.Tables, _ time.Duration, _ uint64) { level = t.Settings.Level() })
	return level
}

// foundingLevel is the level of a new cluster: the highest that all known nodes support.
func (n *Node) foundingLevel() int {
	level := fsm.HighestLevel()
	for _, p := range n.prober.all() {
		if p.answered() {
			level = min(level, p.hello.Level)
		}
	}
	return level
}

// raiseLevel activates a feature level. It runs on leader.run, so no node is added meanwhile.
func (l *leader) raiseLevel(ctx context.Context, level int) error {
	l.look(l.q.State())
	l.mu.Lock()
	nodes, supported := l.mu.view.Nodes, map[string]int{l.mu.view.Me: fsm.HighestLevel()}
	for id, h := range l.mu.heard {
		supported[id] = h.level
	}
	l.mu.Unlock()
	if err := checkRaise(l.tables.level(), level, nodes, supported); err != nil {
		return err
	}
	return l.set(ctx, settings.FeatureLevel, strconv.Itoa(level))
}

// checkRaise returns why the active level must not become wanted. supported has the level that each
// server id has announced. That of an absent node does not count: it may return with another binary.
func checkRaise(active, wanted int, nodes []membership.Node, supported map[string]int) error {
	switch {
	case wanted < active:
		return fmt.Errorf("%w: %s is %d and cannot be lowered", ErrUnsafe, settings.FeatureLevel, active)
	case wanted == active:
		return nil
	}
	var older, absent []string
	for _, x := range nodes {
		switch level, heard := supported[x.ID]; {
		case !heard || !x.Contact || x.Granted:
			absent = append(absent, x.Name)
		case level < wanted:
			older = append(older, fmt.Sprintf("%s (level %d)", x.Name, level))
		}
	}
	switch {
	case len(older) > 0:
		return fmt.Errorf("%w: feature level %d is not supported by %s; upgrade all nodes first", ErrUnsafe, wanted, strings.Join(older, ", "))
	case len(absent) > 0:
		return fmt.Errorf("%w: the feature level of %s is unknown; start the missing nodes, or remove them with twgd leave --node", ErrUnsafe, strings.Join(absent, ", "))
	}
	return nil
}

// checkLeaderLevel explains why a leader of an earlier release would reject a level. The first
// release does not know the setting at all.
func (n *Node) checkLeaderLevel(wanted int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if a := n.mu.answer; a != nil && time.Since(n.mu.answered) <= answerFor && a.Level < min(wanted, fsm.HighestLevel()) {
		return fmt.Errorf("%w: feature level %d is not supported by the leader %s (level %d); upgrade all nodes first", ErrUnsafe, wanted, members.NameOf(a.ID), a.Level)
	}
	return nil
}

// refuseOutdated answers a node that lacks the active level. The answer gives it no role, whatever
// the configuration says, so every release stops Raft on it and cannot become the leader. Its
// streams continue, and it may stop at any time.
func (l *leader) refuseOutdated(c checkIn, a *answer) {
	l.mu.Lock()
	l.mu.outdated[c.Name] = l.now()
	l.mu.Unlock()
	l.alarms.raise("leader outdated "+c.Name, fmt.Sprintf("%s supports feature level %d, but the cluster uses level %d, so it cannot replicate or vote: upgrade twgd on %[1]s",
		c.Name, c.Level, l.tables.level()))
	a.Role, a.Alarms = membership.None, l.alarms.texts()
	a.Granted, a.Refused = members.Mark{Intent: c.Intent, Nonce: c.Nonce}, members.Mark{}
	if c.Intent == members.Leaving {
		a.Granted, a.Refused = members.Mark{}, a.Granted
	}
}

// expireOutdated clears the alarms about outdated nodes that no longer check in.
func (l *leader) expireOutdated() {
	l.mu.Lock()
	maps.DeleteFunc(l.mu.outdated, func(_ string, at time.Duration) bool { return l.now()-at > outdatedFor })
	keys := slices.Collect(maps.Keys(l.mu.outdated))
	l.mu.Unlock()
	for i := range keys {
		keys[i] = "leader outdated " + keys[i]
	}
	l.alarms.keep("leader outdated ", keys...)
}

// warnOfLevel raises an alarm if the leader was downgraded after the level was raised, or if a
// setting needs a higher level.
func (n *Node) warnOfLevel(a *answer) {
	active := settings.LevelOf(a.Settings)
	n.warnOfSealing(active)
	if a.Level >= active {
		n.alarms.clear("level")
		return
	}
	n.alarms.raise("level", fmt.Sprintf("the leader %s supports feature level %d, but the cluster uses level %d: upgrade twgd on %[1]s", members.NameOf(a.ID), a.Level, active))
}

// watchHalt closes Raft if the log contains something that this program cannot apply. Reopening it
// would reach the same entry, so it stays closed.
func (n *Node) watchHalt() {
	r := n.current()
	if r == nil {
		return
	}
	if err := r.tables.Halted(); err != nil {
		n.closeReplica()
		n.halted = true
		n.alarms.raise("halted", "this node has stopped replicating and cannot vote: "+err.Error()+"; upgrade twgd on this node")
	}
}
