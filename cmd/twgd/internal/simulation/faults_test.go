package simulation

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
)

func killNode(o *operator) {
	o.disturb(func(m *machine) {
		o.kill(m)
		o.linger(2 * time.Minute)
		o.start(m)
	})
}

func restartNode(o *operator) {
	o.disturb(func(m *machine) {
		o.stop(m)
		o.linger(time.Minute)
		o.start(m)
	})
}

// suspendNode often waits for the worst moment, when the node is about to publish a file.
func suspendNode(o *operator) {
	o.disturb(func(m *machine) {
		if o.oneIn(2) {
			o.within(time.Minute, m.node.holdRequests(request.publishesRows).caught.Load)
		}
		o.suspend(m, func() { o.sleep(o.between(time.Second, 100*time.Second)) })
	})
}

// forgetDuringUpload erases recent people while a suspended node is about to publish a file, which may have their rows.
func forgetDuringUpload(o *operator) {
	o.disturb(func(m *machine) {
		o.within(time.Minute, m.node.holdRequests(request.publishesRows).caught.Load)
		o.suspend(m, func() {
			for range 6 {
				forgetKey(o)
			}
			o.sleep(150 * time.Second)
		})
	})
}

// forgetWithoutNode erases people while a node is suspended in an upload, and follows the advice to remove that node
// from the cluster. The node resumes after the request has ended.
func forgetWithoutNode(o *operator) {
	m := o.machines[o.Nodes-1]
	o.within(2*time.Minute, m.node.holdRequests(request.publishesRows).caught.Load)
	m.leaving = true
	o.suspend(m, func() {
		o.sleep(30 * time.Second)
		for range 6 {
			forgetKey(o)
		}
		o.insist(m.name+" to be removed", func() bool { return o.twgd(o.machines[0], "leave --node "+m.name) == 0 })
		// The model is not told that the requests have ended, because the upload may bring rows back until the sink is rewritten.
		if !o.within(10*time.Minute, func() bool { return len(o.store.listOpenErasures()) == 0 }) {
			o.fail(stuck, "an erasure waits for %v, which has left the cluster", m)
		}
	})
	o.within(terminationGrace, func() bool { return m.node == nil })
	o.stop(m)
	m.leaving = false
	o.start(m)
	o.insist("late rows to be repaired", func() bool { return o.twgd(o.machines[0], "plan --check") == 0 })
}

func (s *store) listOpenErasures() (open []objstore.Entry) {
	for _, stream := range streams {
		open = append(open, s.list("raw/"+stream+"/_forget/open/")...)
	}
	return open
}

// suspend stops a node until meanwhile returns.
func (w *world) suspend(m *machine, meanwhile func()) {
	p := m.node
	w.note("%v is suspended", m)
	p.holdRequests(func(request) bool { return true })
	m.suspended = true
	w.rewire()
	meanwhile()
	w.note("%v continues", m)
	m.suspended = false
	w.rewire()
	p.release()
}

// partitionNode moves a node to the other side of a partition. Both sides reach the broker and the store.
func partitionNode(o *operator) {
	o.disturb(func(m *machine) {
		o.note("%v is cut off", m)
		m.partitioned = true
		o.rewire()
		o.linger(2 * time.Minute)
		o.note("%v is reachable again", m)
		m.partitioned = false
		o.rewire()
	})
}

// scale changes the number of nodes for a while. Added nodes leave afterwards.
func scale(o *operator) {
	size := o.IntN(mostNodes + 1)
	affected := o.machines[min(size, o.Nodes):max(size, o.Nodes)]
	if slices.ContainsFunc(affected, func(m *machine) bool { return o.claims[m.name] }) {
		return
	}
	for _, m := range affected {
		o.claims[m.name] = true
		defer delete(o.claims, m.name)
	}
	o.note("scaling to %d nodes", size)
	if size < o.Nodes {
		o.stopAll(affected)
		o.linger(2 * time.Minute)
	}
	for _, m := range affected {
		o.start(m)
	}
	if size > o.Nodes {
		o.sleep(o.between(15*time.Second, time.Minute))
		for _, m := range slices.Backward(affected) {
			o.leave(m)
		}
	}
}

// replaceVoter does not demand that the vote moves, because other actions may have ended the quorum.
func replaceVoter(o *operator) { o.killVoterBesideStandby(pick(o, companions)) }

// killVoterBesideStandby adds a standby, begins another action, and kills a voter until the standby has its vote. It
// reports whether that took at most a minute. The standby leaves afterwards.
func (o *operator) killVoterBesideStandby(companion action) (replaced bool) {
	spare, voter := o.machines[o.Nodes], o.anyMachine()
	o.holding(spare.name, func() {
		o.start(spare)
		o.sleep(20 * time.Second)
		if voter.node != nil && !o.claims[voter.name] {
			o.holding(voter.name, func() {
				o.fork().begin(companion)
				o.linger(3 * time.Second)
				o.kill(voter)
				replaced = o.within(time.Minute, func() bool { return o.votes(spare) })
				o.note("%v has taken over a vote: %v", spare, replaced)
				o.start(voter)
			})
		}
		o.leave(spare)
	})
	return replaced
}

// votes reports whether a node calls itself a voter.
func (w *world) votes(m *machine) bool {
	var status struct{ Node struct{ Roles []string } }
	return json.Unmarshal(w.query(m, "status"), &status) == nil && slices.Contains(status.Node.Roles, "voter")
}

func (w *world) leave(m *machine) {
	m.leaving = true
	w.insist(m.name+" to leave", func() bool {
		w.twgd(m, "leave")
		return w.within(terminationGrace, func() bool { return m.node == nil })
	})
	m.leaving, m.member = false, false
}

func loseReplies(o *operator) {
	share := pick(o, []float64{0.02, 0.2, 1})
	o.note("the store and the catalog fail %.0f%% of the requests, or lose their replies", 100*share)
	o.store.setFailing(share)
	o.linger(time.Minute)
	o.note("the store and the catalog work again")
	o.store.setFailing(0)
}

// breakTable lets all requests for one table fail or hang for a while.
func breakTable(o *operator) {
	t, b := o.anyTable(), pick(o, []breakage{fails, hangs})
	o.holding(t.Folder(), func() {
		o.note("the requests for %v %s", t, b)
		o.store.setBroken(t, b)
		o.linger(4 * time.Minute)
		o.note("%v works again", t)
		o.store.setBroken(t, sound)
	})
}

// resetConnections loses the replies that are on their way between a node and the broker, the sender or another node.
func resetConnections(o *operator) {
	m, other := o.anyMachine(), pick(o, []string{brokerHost, senderHost, o.anyMachine().name})
	o.note("the connections between %v and %s are reset repeatedly", m, other)
	for range 20 {
		o.network.Reset(m.name, other)
		o.linger(2 * time.Second)
	}
}
