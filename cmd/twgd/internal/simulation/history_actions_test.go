package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

// historyAction is one step of a history. All work has ended when it returns.
type historyAction struct {
	name   string
	weight int // how often it is drawn, relative to the others
	run    func(*history)
}

var (
	loadAction  = historyAction{"load", 3, (*history).load}
	auditAction = historyAction{"audit", 1, (*history).audit}

	historyActions = []historyAction{
		loadAction,
		auditAction,
		{"erase", 5, (*history).eraseSomeone},
		{"lose a file", 2, (*history).loseFile},
		{"restore a backup", 2, (*history).restoreBackup},
		{"restore a backup and lose a file", 2, (*history).restoreAndLose},
		{"add a backfill", 1, (*history).addBackfill},
		{"repair", 2, (*history).repair},
		{"rebuild", 1, (*history).rebuild},
		{"set retain", 3, (*history).setRetain},
		{"mask", 2, (*history).maskAddresses},
	}
)

// drawActions returns the steps of a history. It begins with two loads, and ends with an audit.
func (h *history) drawActions() []historyAction {
	const drawn = 4
	var weighted []historyAction
	for _, a := range historyActions {
		weighted = append(weighted, slices.Repeat([]historyAction{a}, a.weight)...)
	}
	steps := []historyAction{loadAction, loadAction}
	for range drawn {
		steps = append(steps, weighted[h.IntN(len(weighted))])
	}
	return append(steps, auditAction)
}

// drawPause returns the time before a load. It usually exceeds raw's retention, because most faults need rows older than raw.
func (h *history) drawPause() time.Duration {
	if h.oneIn(4) {
		return []time.Duration{time.Minute, rawRetention * 2 / 3}[h.IntN(2)]
	}
	return rawRetention * 4 / 3
}

// drawRecord prefers the first record, so that the actions of a history meet in the same old rows.
func (h *history) drawRecord() *account {
	if h.oneIn(3) {
		return h.accounts[h.IntN(len(h.accounts))]
	}
	return h.accounts[0]
}

// load lets time pass, sends records, and runs a node. That node also deletes what has expired from raw.
func (h *history) load() {
	const people = 6
	time.Sleep(h.drawPause())
	for range 2 + h.IntN(6) {
		person := h.IntN(people)
		name := fmt.Sprintf("person%05d", person)
		email := name + []string{".old", ".new"}[h.IntN(2)] + "@example.com"
		a := &account{event: event{len(h.accounts), name, email, 1 + h.IntN(99)}, partition: person % historyPartitions, sent: time.Now()}
		a.offset = int64(len(h.logs[a.partition]))
		h.logs[a.partition] = append(h.logs[a.partition], a)
		h.accounts = append(h.accounts, a)
		h.note("%v is sent with the address %s", a, email)
	}
	if h.oneIn(8) {
		h.runWithFaults()
	}
	h.runToEnd()
}

// runToEnd runs a node until all records are loaded and all erasures have ended.
func (h *history) runToEnd() {
	const mostRuns = 4
	for range mostRuns {
		began := time.Now()
		erasureOpen, err := h.runOnce(h.newProcess("node"))
		if err != nil {
			h.fail(stuck, "a run without faults has failed: %v", err)
		}
		if h.retain > 0 {
			h.expire(began, h.rawStarts())
		}
		if !erasureOpen {
			return
		}
		time.Sleep(3 * time.Hour) // the logs of a killed node expire
	}
	h.fail(stuck, "an erasure is open after %d runs", mostRuns)
}

// runWithFaults runs a node that is killed, or whose requests fail or lose their replies.
func (h *history) runWithFaults() {
	before := h.rawStarts()
	requestsFailed := h.withFaults(func(p *process) { _, _ = h.runOnce(p) }) // the next run must finish the work
	if requestsFailed {
		h.noteUncounted(before, h.rawStarts())
	}
}

// withFaults calls run with a process that has faults, and then waits until its leases have expired.
func (h *history) withFaults(run func(*process)) (requestsFailed bool) {
	p := h.newProcess("unlucky")
	requestsFailed = h.oneIn(4)
	if requestsFailed {
		h.note("a tenth of the requests fail, or lose their replies")
		h.store.setFailing(0.1)
		defer h.store.setFailing(0)
	} else {
		h.planKill(p)
	}
	run(p)
	time.Sleep(patience)
	return requestsFailed
}

// killPoint describes the writes before one of which a process is killed.
type killPoint struct {
	after  string // only the writes that follow one to a key with this text count
	key    string // is in the keys of the writes that count
	writes int    // the highest number that is drawn
}

var killPoints = []killPoint{
	{writes: 20},
	{key: "tables/", writes: 3},
	{key: "/_forget/progress/", writes: 10},
	{after: "tables/", key: "/_forget/progress/", writes: 2}, // the sink's result is lost
}

// planKill makes p end before one of its writes, unless it makes too few.
func (h *history) planKill(p *process) {
	point := killPoints[h.IntN(len(killPoints))]
	last := int64(1 + h.IntN(point.writes))
	h.note("the process is killed before write number %d of %+v", last, point)
	var counting atomic.Bool
	var writes atomic.Int64
	p.holdRequests(func(r request) bool {
		if !r.writes() {
			return false
		}
		if strings.Contains(r.key, point.after) {
			counting.Store(true)
		}
		if counting.Load() && strings.Contains(r.key, point.key) && writes.Add(1) == last {
			p.kill()
		}
		return false
	})
}

// selection is what a request erases: the records of a person, or those with an address.
type selection struct {
	person, email string
}

func (s selection) matches(a *account) bool { return a.Person == s.person || a.Email == s.email }

func (s selection) forRequest() forget.Selection {
	if s.person != "" {
		return forget.Selection{Keys: [][]byte{[]byte(s.person)}}
	}
	return forget.Selection{Where: []forget.Condition{{Field: "email", Value: s.email}}}
}

// eraseSomeone takes a backup first, since that is the one which brings erased rows back.
func (h *history) eraseSomeone() {
	h.takeBackup()
	a := h.drawRecord()
	s := selection{person: a.Person}
	if h.oneIn(3) && h.mask == noMask {
		s = selection{email: a.Email}
	}
	h.requests = append(h.requests, s)
	h.erase(s)
}

// erase stores a request, and runs nodes until it has ended.
func (h *history) erase(s selection) {
	h.note("a request erases %s%s", s.person, s.email)
	before := h.rawStarts()
	var request forget.Request
	h.withRaw(func(ctx context.Context, raw *pipeline.RawReader) {
		request = must(forget.AddUpToEnds(ctx, raw.Bucket, raw.Raw, orders, "", s.forRequest()))
	})
	if h.oneIn(3) {
		h.interrupted = true
		h.runWithFaults()
	}
	h.runToEnd()
	h.withRaw(func(ctx context.Context, raw *pipeline.RawReader) {
		request = must(forget.Get(ctx, raw.Bucket, orders, request.ID))
	})
	h.note("its result is %+v", request.Totals)
	if request.Totals.Incomplete() && h.accidents == 0 && len(h.backfills) == 0 {
		h.fail(falseAlarm, "the erasure is incomplete without a reason")
	}
	selected := slices.DeleteFunc(slices.Clone(h.accounts), func(a *account) bool { return !s.matches(a) })
	h.rowModel.erase(selected, before, h.rawStarts())
	h.verify()
}

// audit checks that an audit fails exactly if the model has a loss, or an erased row that is back.
func (h *history) audit() { h.auditWith([]string{"--rows", "--values"}[h.IntN(2)]) }

func (h *history) auditWith(option string) {
	expected, reason := h.expectAudit()
	code := h.twgd("audit " + option)
	h.auditFailed = code == exit.Audit
	h.repairUnaudited = false
	if option == "--values" {
		h.valuesFailed = code == exit.Audit
		h.findingOutdated = false
	}
	switch {
	case code != exit.Done && code != exit.Audit:
		h.fail(stuck, "the audit has exited with %d", code)
	case code == exit.Done && expected == mustFail:
		h.fail(falseSuccess, "the audit has passed, although %s", reason)
	case code == exit.Audit && expected == mustPass && h.findingOutdated:
		// Counting rows cannot end the finding of a comparison. Another comparison must, and then the count must pass too.
		h.auditWith("--values")
		h.auditWith(option)
	case code == exit.Audit && expected == mustPass:
		h.fail(falseAlarm, "the audit has findings, although the table agrees with the model")
	}
}

// repair follows the manual, and checks that all rows whose records raw has are right afterwards.
func (h *history) repair() {
	h.auditWith("--values")
	for key := range h.backfills { // twgd does not write a lost file that may have been merged into another
		h.store.destroy(key)
		delete(h.backfills, key)
	}
	h.twgd("apply --yes --partial")
	h.verify()
	starts := h.rawStarts()
	for _, a := range h.accounts {
		if starts.has(a) && !a.mayExpire && (a.lost || a.returned) {
			h.fail(stuck, "the repair has not corrected %v, which raw has", a)
		}
	}
}

// rebuild rewrites the table. verify then checks that no row has disappeared or come back.
func (h *history) rebuild() {
	const line = "sink rebuild --partial orders/lake"
	if h.oneIn(3) {
		h.withFaults(func(p *process) { h.command(p, line) })
		h.verify()
	}
	if code := h.twgd(line); code != exit.Done && code != exit.Audit {
		h.fail(stuck, "the rebuild has exited with %d", code)
	}
}

// setRetain gives a Delta table a retain that is shorter or longer than raw's.
func (h *history) setRetain() {
	if h.table.Format != delta || h.retain > 0 || h.damaged() { // the flag of this edit would also accept a loss
		return
	}
	h.retain = []time.Duration{rawRetention / 2, rawRetention * 3 / 2}[h.IntN(2)]
	h.note("the sink gets retain: %v", h.retain)
	h.applyEdit()
	h.expire(time.Now().Add(-time.Hour), h.rawStarts())
}

// maskAddresses must reach all rows, including those that are older than raw, and change each of them once.
func (h *history) maskAddresses() {
	if h.mask != noMask || h.damaged() || len(h.backfills) > 0 { // the manual says that a mask cannot reach old rows then
		return
	}
	h.mask = maskPending
	h.applyEdit()
	h.mask = maskApplied
	h.backups = nil // they have the original values
}

// applyEdit writes the configuration and applies it. A first attempt may be interrupted.
func (h *history) applyEdit() {
	const line = "apply --yes --allow-loss"
	h.configure()
	if h.oneIn(2) {
		h.withFaults(func(p *process) { h.command(p, line) })
		h.verify()
	}
	code := h.twgd(line)
	if code == exit.Audit && h.repairUnaudited {
		// The finding stands until an audit has seen the restored table. The message names that audit, and it must be enough.
		h.auditWith("--values")
		code = h.twgd(line)
	}
	if code != exit.Done {
		h.fail(refused, "the apply has exited with %d", code)
	}
}
