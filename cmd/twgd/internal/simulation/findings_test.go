package simulation

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"time"
)

// This file compares the log of findings with the accidents of a run. reporters_test.go compares the reports with that log.

// finding has the fields that the log and the status share.
type finding struct {
	Kind, Sink, Topic, Detector string

	stream string
}

// concerns reports whether a finding calls a table damaged.
func (f finding) concerns(t table) bool {
	return f.stream == t.Stream && (f.Sink == "" || f.Sink == t.Sink) && f.includes(t.Topic)
}

// includes reports whether a finding is about a topic. The empty topic stands for all.
func (f finding) includes(topic string) bool { return f.Topic == "" || topic == "" || f.Topic == topic }

// followsLateCommit reports whether a process has stored the finding because its own commit may have come after an apply.
func (f finding) followsLateCommit() bool { return f.Detector == "apply" }

// logEntry is an entry of a stream's log of findings, as the store has received it.
type logEntry struct {
	stream string
	body   []byte
	stored time.Time
	writer *process
}

var logEntryKey = regexp.MustCompile(`^raw/(\w+)/_standing/\d+\.json$`)

// noteCreation keeps an object if it is an entry of a log of findings.
func (s *store) noteCreation(p *process, key string, body []byte) {
	if match := logEntryKey.FindStringSubmatch(key); match != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.logEntries = append(s.logEntries, logEntry{match[1], slices.Clone(body), time.Now(), p})
	}
}

// takeLogEntries returns the entries since the last call.
func (s *store) takeLogEntries() []logEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.logEntries
	s.logEntries = nil
	return taken
}

// accident is a period in which a table is damaged.
type accident struct {
	table    table
	from, to time.Time // to is zero until the table is repaired, or its loss is accepted
}

// findingLog is what the simulation knows of the logs of all streams.
type findingLog struct {
	open    map[finding]time.Time // when each was stored
	ended   map[finding]time.Time // when each has last left the log
	entries map[string]int64      // the number of each stream's last entry
	periods []*accident
}

func newFindingLog() findingLog {
	return findingLog{open: map[finding]time.Time{}, ended: map[finding]time.Time{}, entries: map[string]int64{}}
}

// noteDamage tells the model that a table is damaged from now on.
func (w *world) noteDamage(t table) {
	w.damaged[t] = true
	if w.current().Retain > 0 {
		w.irreparable[t] = true
	}
	w.accidents++
	w.log.periods = append(w.log.periods, &accident{table: t, from: time.Now()})
}

// explains reports whether each table that a finding concerns was damaged at some moment between two times.
func (w *world) explains(f finding, from, to time.Time) bool {
	concerned := slices.DeleteFunc(w.current().Tables(), func(t table) bool { return !f.concerns(t) })
	for _, t := range concerned {
		overlaps := func(a *accident) bool {
			return a.table == t && !a.from.After(to) && (a.to.IsZero() || !a.to.Before(from))
		}
		if !slices.ContainsFunc(w.log.periods, overlaps) {
			return false
		}
	}
	return len(concerned) > 0
}

// inspectFindings reads the new entries of the logs, and returns a violation unless an accident explains each finding.
func (w *world) inspectFindings() *violation {
	for _, e := range w.store.takeLogEntries() {
		if v := w.readLogEntry(e); v != nil {
			return v
		}
	}
	for _, a := range w.log.periods {
		if a.to.IsZero() && !w.damaged[a.table] && !w.irreparable[a.table] && !w.awaitsAcceptance(a.table) {
			a.to = time.Now()
		}
	}
	return nil
}

func (w *world) readLogEntry(e logEntry) *violation {
	var state struct {
		Findings []struct {
			finding
			At, Accepted time.Time
			Entry        int64
		}
	}
	check(json.Unmarshal(e.body, &state))
	w.log.entries[e.stream]++
	open := map[finding]bool{}
	for _, f := range state.Findings {
		f.stream = e.stream
		if !f.Accepted.IsZero() {
			continue
		}
		open[f.finding] = true
		if _, known := w.log.open[f.finding]; !known {
			w.note("%s has stored the finding %+v on %s", e.writer.name, f.finding, stamp(e.stored))
			w.log.open[f.finding] = e.stored
		}
		isNew := f.Entry == w.log.entries[e.stream]
		wasDelayed := f.followsLateCommit() && e.writer.disturbed.Load()
		seesLateCommit := !f.followsLateCommit() && w.hasLateCommit(f.finding)
		if isNew && !wasDelayed && !seesLateCommit && !w.explains(f.finding, f.At, e.stored) {
			return &violation{falseFinding, fmt.Sprintf("%s has stored %+v, which no accident explains", e.writer.name, f.finding)}
		}
	}
	for f := range w.log.open {
		if f.stream == e.stream && !open[f] {
			w.note("%s has ended the finding %+v on %s", e.writer.name, f, stamp(e.stored))
			delete(w.log.open, f)
			w.log.ended[f] = e.stored
		}
	}
	return nil
}

// hasLateCommit reports whether the sink of a finding has a late commit that is not repaired yet. It may have replaced a
// file with one that has outdated or erased rows.
func (w *world) hasLateCommit(f finding) bool {
	for open := range w.log.open {
		if open.followsLateCommit() && open.stream == f.stream && open.Sink == f.Sink {
			return true
		}
	}
	return false
}

// hasFinding reports whether the log calls a table damaged.
func (w *world) hasFinding(t table) bool {
	for f := range w.log.open {
		if f.concerns(t) {
			return true
		}
	}
	return false
}

// expectNoFinding is for a moment at which all tables are known to be right.
func (w *world) expectNoFinding() {
	w.verify(running)
	for f := range w.log.open {
		w.fail(falseFinding, "%+v is still open, although the tables agree with the model", f)
	}
}

// loseDataFile ends each run, so that each has damage that twgd finds. It comes last, because several checks accept more
// after an accident, and because its repair could hide a loss.
func (o *operator) loseDataFile() {
	t, found := o.deleteDataFile()
	if !found {
		o.fail(lost, "no table has a row")
	}
	detector := "audit --values --strict"
	if o.oneIn(2) && !o.irreparable[t] { // an inspection does not count the rows that are older than raw
		detector = waitLine(t, o.began, "10s")
	}
	if o.twgd(o.anyMachine(), detector) == 0 {
		o.fail(falseSuccess, "`%s` has passed, although %v has lost a file", detector, t)
	}
	o.expectFindingUntilRepair(t)
	o.sleep(learningTime)
	o.expectFindingUntilRepair(t)
	compared := o.verifyReports()
	if !o.within(withdrawalTime-learningTime, func() bool { return o.inspectWithdrawals(time.Now()) == nil }) {
		o.verifyWithdrawals(time.Now())
	}
	if compared == 0 { // a background audit may just have replaced the finding with its own
		o.sleep(learningTime)
		compared = o.verifyReports()
	}
	if compared == 0 && o.hasFinding(t) {
		o.fail(stuck, "no node has reported on %v", t)
	}

	o.apply(o.anyMachine())
	o.expectFindingUntilRepair(t)
	if o.irreparable[t] {
		o.acceptLosses()
	}
	o.expectNoFinding()
	o.verify(settled)
	if !o.within(learningTime, func() bool { return o.reportedFinding() == "" }) {
		o.fail(falseFinding, "%v after the repair, %s", learningTime, o.reportedFinding())
	}
}

// deleteDataFile deletes a file from which readers get rows.
func (o *operator) deleteDataFile() (t table, found bool) {
	tables := o.current().Tables()
	for _, i := range o.Perm(len(tables)) {
		o.verify(running) // after which nothing else runs
		t = tables[i]
		rows := must(o.reader.rows(t))
		if len(rows) == 0 {
			continue
		}
		key := rows[0].file
		o.note("%s is deleted by mistake", key)
		o.noteDestroyed(t, slices.DeleteFunc(rows, func(r row) bool { return r.file != key }))
		o.store.destroy(key)
		o.noteDamage(t)
		return t, true
	}
	return t, false
}

// expectFindingUntilRepair is for a table whose damage a command has reported. The log must have it while rows are missing,
// apart from those of an earlier loss that the operator has accepted.
func (w *world) expectFindingUntilRepair(t table) {
	w.verify(running)
	rows, err := w.reader.rows(t)
	lacksRows := w.compare(t, rows, func(e *entry) bool { return w.destroyed[sighting{t, e.ID}] && !w.accepted[sighting{t, e.ID}] }) != nil
	if (err != nil || lacksRows) && !w.hasFinding(t) {
		w.fail(hiddenDamage, "%v still lacks rows, but the log has no finding about it", t)
	}
}
