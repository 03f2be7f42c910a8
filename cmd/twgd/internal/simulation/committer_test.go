package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// The actions of this file disturb a table's committer while it commits the files of other nodes.

// committerFault acts on a node whose commit is held. It must release that commit.
type committerFault func(o *operator, m *machine)

var committerFaults = []committerFault{killCommitter, suspendCommitter, loseCommitterReplies}

func killCommitter(o *operator, m *machine) {
	killed := m.node
	o.kill(m)
	killed.release()
	o.linger(time.Minute)
	o.start(m)
}

// suspendCommitter often outlasts the senders' patience, so that the commit arrives after they have made their own.
func suspendCommitter(o *operator, m *machine) {
	o.suspend(m, func() { o.sleep(o.between(time.Second, 100*time.Second)) })
}

// loseCommitterReplies lets the commit succeed after the calls of its senders have failed.
func loseCommitterReplies(o *operator, m *machine) {
	o.note("the connections between %v and the other nodes are reset", m)
	for _, other := range o.members() {
		if other != m {
			o.network.Reset(m.name, other.name)
		}
	}
	m.node.release()
}

// companions are the actions during which a committer or a voter fails.
var companions = []action{{name: "edit", run: edit, claim: files}, {name: "forget", run: forgetKey}}

// failCommitter draws a fault of a committer.
func failCommitter(o *operator) { o.catchCommitter(pick(o, committerFaults), pick(o, companions)) }

// catchCommitter holds the next commit to an appending table, begins another action, and applies a fault to the
// committing node. It returns false if that node is unavailable or makes no commit.
func (o *operator) catchCommitter(fault committerFault, companion action) (caught bool) {
	t := pick(o, slices.DeleteFunc(o.revisions[o.applied].Tables(), func(t table) bool {
		return t.Stream != orders || t.Format == parquet || t.Replica
	}))
	name := o.store.counts.lastCommitter(t.Folder())
	i := slices.IndexFunc(o.machines, func(m *machine) bool { return m.name == name })
	if i < 0 || o.machines[i].node == nil || o.claims[name] {
		return false
	}
	m := o.machines[i]
	o.holding(m.name, func() {
		commit := m.node.holdRequests(func(r request) bool { return r.commits() && strings.HasPrefix(r.key, t.Folder()) })
		caught = o.within(90*time.Second, commit.caught.Load)
		if !caught {
			m.node.release()
			return
		}
		o.note("%v is about to commit to %v", m, t)
		o.fork().begin(companion)
		o.linger(3 * time.Second)
		fault(o, m)
	})
	return caught
}

// failEveryWay combines each fault of a committer, and the replacement of a voter, with each companion.
func failEveryWay(o *operator) {
	for _, companion := range companions {
		for _, fault := range committerFaults {
			o.insist("a committer to be caught", func() bool { return o.catchCommitter(fault, companion) })
			o.awaitCompanions()
		}
		if !o.killVoterBesideStandby(companion) {
			o.fail(stuck, "the standby has not taken over the vote of a dead node")
		}
		o.awaitCompanions()
	}
}

// awaitCompanions waits until the calling action is the only one, and the cluster is healthy.
func (o *operator) awaitCompanions() {
	o.await("the other actions to end", func() bool { return o.active == 1 })
	o.awaitHealth()
}

func TestCommittersAndVotersFailDuringAppliesAndErasures_Slow(t *testing.T) {
	t.Parallel()
	s := scenario{Seed: *seedFlag, Nodes: 3, Shifts: 1, Shift: 10 * time.Second, Gap: 10 * time.Second, Traffic: 2 * time.Second,
		Hurried: true, Actions: []string{"fail every way"}}
	if testing.Short() {
		s.Actions = []string{"fail a committer"}
	}
	expectNoViolation(t, s)
}
