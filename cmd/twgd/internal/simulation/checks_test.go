package simulation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// deadline reports whether a record must have reached a table.
type deadline func(w *world, t table, e *entry) bool

// running is the deadline at any moment: a row that a reader has seen must stay, unless the table was damaged.
func running(w *world, t table, e *entry) bool {
	return w.seen[sighting{t, e.ID}] && !w.damaged[t] && !w.beyondRepair(t, e)
}

// settled is the deadline once all work is done.
func settled(w *world, t table, e *entry) bool { return !w.beyondRepair(t, e) }

type sighting struct {
	table table
	id    int
}

// verify ends the run unless the store agrees with the model.
func (w *world) verify(due deadline) {
	if v := w.inspect(due); v != nil {
		w.fail(v.Kind, "%s", v.Text)
	}
}

// inspect returns the first difference between the store and the model, or nil.
func (w *world) inspect(due deadline) *violation {
	w.noteCommits()
	synctest.Wait() // nothing else runs from here on
	if v := w.inspectFindings(); v != nil {
		return v
	}
	for _, t := range w.current().Tables() {
		rows, err := w.reader.rows(t)
		if err != nil && !w.damaged[t] {
			return &violation{lost, err.Error()}
		}
		if v := w.compare(t, rows, func(e *entry) bool { return due(w, t, e) }); v != nil {
			return v
		}
		if v := w.inspectStoredTime(t, rows); v != nil {
			return v
		}
		for _, r := range rows {
			w.seen[sighting{t, r.id}] = true
			delete(w.destroyed, sighting{t, r.id})
			delete(w.accepted, sighting{t, r.id})
		}
	}
	return cmp.Or(w.inspectRaw(), w.searchErased())
}

// inRaw reports for each id whether an object of raw has the record.
func (w *world) inRaw() []bool {
	stored := make([]bool, len(w.ledger))
	for _, object := range w.store.list("raw/") {
		if c := w.reader.read(object.Key); c != nil {
			for _, id := range c.ids {
				stored[id] = true
			}
		}
	}
	return stored
}

// inspectRaw checks that no acknowledgement is ahead of its record.
func (w *world) inspectRaw() *violation {
	stored := w.inRaw()
	for _, e := range w.ledger {
		if !stored[e.ID] && !e.acknowledged.IsZero() && e.erasure == nil && !w.mayHaveExpired(e, time.Now()) {
			return &violation{lost, fmt.Sprintf("raw lacks %+v, which was acknowledged by %s", e.event, stamp(e.acknowledged))}
		}
	}
	return nil
}

// searchErased looks for erased values in all objects, including those that no table lists.
func (w *world) searchErased() *violation {
	erased := map[string]bool{}
	for _, e := range w.erasures {
		if e.complete {
			erased[e.value] = true
		}
	}
	if len(erased) == 0 {
		return nil
	}
	for _, object := range w.store.list("") {
		for _, value := range cmp.Or(w.reader.read(object.Key), &contents{}).personal {
			if erased[value] {
				return &violation{resurrected, fmt.Sprintf("%s has %s, whose erasure is complete", object.Key, value)}
			}
		}
	}
	return nil
}

// audit checks that an audit passes only if the tables are right. It returns the exit code.
func (o *operator) audit() int {
	const longestDeadline = 6 * time.Minute // younger records may be pending
	began, accidents := time.Now(), o.accidents
	code := o.twgd(o.anyMachine(), "audit --values --strict")
	if code != 0 || o.accidents != accidents {
		return code
	}
	v := o.inspect(func(w *world, t table, e *entry) bool {
		// The manual says that audits cannot count the old rows of replicas, or those that a filtered table lost before they expired.
		unchecked := !w.irreparable[t] || t.Replica || slices.ContainsFunc(w.revisions, func(s settings) bool { return s.Skip > 0 })
		if unchecked && w.beyondRepair(t, e) || w.accepted[sighting{t, e.ID}] {
			return false
		}
		return !e.acknowledged.IsZero() && began.Sub(e.acknowledged) > longestDeadline
	})
	if v != nil {
		o.fail(falseSuccess, "the audit has passed, although %v", v)
	}
	return code
}

// settle ends a shift. Without further faults, all work must finish, and twgd must say so.
func (o *operator) settle(stopProducers func()) {
	o.startMembers()
	// An apply also repairs tables, so a needless one could hide a loss.
	if o.unsettled || o.applied < o.latest() || len(o.damaged) > 0 {
		o.deploy(o.machines...)
		o.insist("an apply", func() bool { return o.apply(o.anyMachine()) == 0 })
		o.unsettled = false
	}
	if o.missedApply { // a node that did not answer has not loaded its files
		o.insist("a reload", func() bool { return o.twgd(o.anyMachine(), "reload --all") == 0 })
		o.missedApply = false
	}
	o.sleep(15 * time.Second)
	stopProducers()
	o.sendRepeats()
	if !o.within(patience, func() bool { return o.inspect(settled) == nil }) {
		o.verify(settled)
	}
	o.insist("an empty plan", func() bool { return o.twgd(o.anyMachine(), "plan --check") == 0 })
	o.insist("a complete audit", func() bool {
		code := o.audit()
		if code == exit.Audit || code == exit.Damaged {
			o.fail(falseAlarm, "the audit has findings, although the tables agree with the model")
		}
		return code == 0
	})
	o.expectNoFinding()
	o.verifyStatusTimes()
	if o.accidents == 0 { // an accepted loss of old rows may leave a hole
		o.insist("a table to be complete", func() bool { return o.waitForTable(o.anyTable(), "1m") })
	}
	o.reviewErasures()
	o.verify(settled)
}

// insist is await for commands, which are repeated at growing intervals.
func (w *world) insist(what string, succeeds func() bool) {
	pause := 5 * time.Second
	w.await(what, func() bool {
		if succeeds() {
			return true
		}
		w.sleep(pause)
		pause = min(2*pause, 2*time.Minute)
		return false
	})
}

// sendRepeats sends each stream a record twice. A healthy cluster must deduplicate it.
func (o *operator) sendRepeats() {
	if o.Nodes == 1 {
		return
	}
	o.awaitHealth()
	for _, stream := range streams {
		e := o.newEntry(stream)
		o.fork().send(e, 2)
		o.awaitResponses()
		if o.current().Deduplicates(stream) {
			e.copies = 1
		}
	}
}

// awaitHealth waits until all nodes report a healthy cluster.
func (w *world) awaitHealth() {
	w.await("a healthy cluster", func() bool {
		return !slices.ContainsFunc(w.members(), func(m *machine) bool {
			var status struct{ Cluster struct{ State string } }
			return json.Unmarshal(w.query(m, "status"), &status) != nil || w.Nodes > 1 && status.Cluster.State != "ok"
		})
	})
}

// query returns the JSON output of a command, and leaves it out of the history.
func (w *world) query(m *machine, line string) []byte {
	var stdout terminal
	p := w.newProcess("query", m.shell)
	w.outside(func() { executeWith(p, m.file, line+" -o json", nil, &stdout, io.Discard) })
	return stdout.text.Bytes()
}

// reviewErasures notes the requests that have ended, and reports whether all have.
func (w *world) reviewErasures() (allEnded bool) {
	type listed struct {
		ID    string
		Ended time.Time
	}
	requests := map[string][]listed{} // by stream
	for _, e := range w.erasures {
		if e.ended {
			continue
		}
		if requests[e.stream] == nil {
			var all []listed
			check(json.Unmarshal(w.query(w.machines[0], "forget --stream "+e.stream), &all))
			requests[e.stream] = all
		}
		e.ended = slices.ContainsFunc(requests[e.stream], func(r listed) bool { return r.ID == e.id && !r.Ended.IsZero() })
		if !e.ended {
			continue
		}
		e.complete = w.twgd(w.machines[0], "forget --stream "+e.stream+" --request "+e.id) == 0
		undecidable := e.where && w.mayHideAddresses(e.stream)
		if !e.complete && !e.mayFail && !undecidable && w.accidents == 0 {
			w.fail(stuck, "the erasure of %s has failed", e.value)
		}
	}
	return !slices.ContainsFunc(w.erasures, func(e *erasure) bool { return !e.ended })
}

// finishErasures lets days pass until all requests have ended. Nodes must first compact raw's logs, and then delete them.
func (o *operator) finishErasures() {
	const mostNights = 3
	for nights := 0; !o.reviewErasures(); nights++ {
		if nights == mostNights {
			o.insist("the erasures to end", o.reviewErasures)
			break
		}
		o.passNight(50 * time.Hour)
		o.startMembers()
		o.within(2*time.Minute, func() bool {
			o.sleep(20 * time.Second)
			return o.reviewErasures()
		})
	}
	o.verify(settled)
}
