package intake

import (
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/dedup"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// dedupStage holds batches that are stored and not yet checked for duplicates. It makes decisions
// and never waits; the ingest loop owns it, and passes the time and the outcome of each request.
//
// Batches are checked in the order in which they were stored, in groups over all partitions. A
// group takes all waiting batches when a slot is free. So a quiet stream has no delay, and a busy
// one sends large groups. Answers arrive in any order, but the batches of a partition leave in
// their original order, because the files of a sink hold contiguous offsets. The duplicate log takes
// offsets in order too: one write runs at a time, with all groups in front of the first one that has
// no answer yet.
//
// While the cluster is answering, checks have no time limit here. Their batches fill the budget,
// which pauses the source. Otherwise a check has a time limit, after which its batches leave whole.
// It is shorter while the stage holds much of the budget, so that an outage does not pause the source.
// If every slot is taken by a request that hangs beyond its limit, batches do not wait for a slot.
// A write to the duplicate log has no time limit: the records are safe in raw, so the sinks wait for it.
//
// Invariants: a batch leaves once. It leaves without its duplicates only after they are in the log.
// bytes is the sum of the budget's bytes that the batches in the stage hold.
type dedupStage struct {
	drop      bool
	patience  time.Duration                  // time limit of a check during an outage, while the stage holds more than room
	room      int64                          // bytes; set by the owner
	answering bool                           // the cluster answers checks; set by the owner
	waiting   []*staged                      // not yet in a request
	lines     map[record.Partition][]*staged // all batches in the stage, in order
	asking    dedupQueue
	noting    *group    // whose duplicates are being logged, or nil
	answers   []*group  // groups with duplicates to log, by number
	asked     int       // groups so far
	ready     []*staged // may leave
	bytes     int64
	counts    DedupCounts

	postponed time.Time // when to look again whether checks may start; zero if they may
}

// staged is a batch in the stage.
type staged struct {
	offered   *lane.Offered
	taken     int64 // bytes of the budget
	settled   bool  // it may leave after those before it
	unchecked bool  // it may have duplicates that were not found, or not dropped
}

// group is a set of batches that are checked together.
type group struct {
	number     int // in the order of the checks
	batches    []*staged
	asked      time.Time
	bound      time.Time       // time limit of the check; then the batches leave without the outcome
	duplicates []duplicateRows // duplicates that are being logged
	over       bool            // the batches have left
}

// duplicateRows are the duplicates of one batch that will be dropped.
type duplicateRows struct {
	of      *staged
	indices []int // ascending
	entries []raw.Duplicate
}

// dedupQueue is the set of running checks.
type dedupQueue struct {
	slots int
	under []*group // in order of their start
}

const (
	groupRecords = 10_000          // records in a group, unless one batch has more; about what fits into one entry of the replicated log
	groups       = 4               // concurrent checks
	askBound     = 5 * time.Second // during an outage; far above the time limit of a claim itself
	postponeFor  = 50 * time.Millisecond
)

// Reasons of the stage for records that leave unchecked.
const (
	uncheckedTimeout = "timeout"       // no answer within the time limit
	uncheckedLog     = "duplicate_log" // the duplicate log could not be written
	uncheckedStopped = "stopped"       // the process stops

	uncheckedReassigned = "reassigned" // the partition was lost during their write to raw
)

func newDedupStage(drop bool, patience time.Duration) *dedupStage {
	return &dedupStage{drop: drop, patience: patience, lines: map[record.Partition][]*staged{}, asking: dedupQueue{slots: groups},
		counts: DedupCounts{Unavailable: map[string]int64{}, Unkeyed: map[string]int64{}}}
}

// put adds a stored batch. A batch without records needs no check, and only keeps its place.
func (s *dedupStage) put(o *lane.Offered, taken int64) {
	b := &staged{offered: o, taken: taken}
	s.lines[o.Batch.Partition] = append(s.lines[o.Batch.Partition], b)
	s.bytes += taken
	if len(o.Batch.Records) == 0 {
		s.settle(b)
		return
	}
	s.waiting = append(s.waiting, b)
}

// settle marks a batch as done. It leaves when all before it are done, and so do those behind it.
func (s *dedupStage) settle(b *staged) {
	b.settled = true
	p := b.offered.Batch.Partition
	line := s.lines[p]
	n := 0
	for n < len(line) && line[n].settled {
		s.ready = append(s.ready, line[n])
		s.bytes -= line[n].taken
		line[n] = nil
		n++
	}
	if s.lines[p] = line[n:]; n == len(line) {
		delete(s.lines, p)
	}
}

// leave removes and returns the batches that may leave.
func (s *dedupStage) leave() []*staged {
	out := s.ready
	s.ready = nil
	return out
}

// holding returns how many bytes of the budget the stage holds.
func (s *dedupStage) holding() int64 {
	if s == nil {
		return 0
	}
	return s.bytes
}

func (s *dedupStage) empty() bool { return s == nil || len(s.lines) == 0 && len(s.ready) == 0 }

// holds reports whether the stage has a batch of p.
func (s *dedupStage) holds(p record.Partition) bool { return s != nil && len(s.lines[p]) > 0 }

// checking reports whether p has batches whose check is expected to finish. Only a partition's owner
// can log its duplicates, so a revocation waits for them.
func (s *dedupStage) checking(p record.Partition) bool {
	return s.holds(p) && (s.answering || s.noting != nil)
}

// postpone holds checks back while the dedup set is starting. A stage that holds too much would
// pause the source, so it checks anyway unless a leader is expected.
func (s *dedupStage) postpone(now time.Time, starting bool) {
	s.postponed = time.Time{}
	if starting && len(s.waiting) > 0 && (s.answering || s.bytes <= s.room) {
		s.postponed = now.Add(postponeFor)
	}
}

// ask returns the next group to check, or nil if no batch waits or no slot is free.
func (s *dedupStage) ask(now time.Time) *group {
	if len(s.waiting) == 0 || s.asking.full() || !s.postponed.IsZero() {
		return nil
	}
	n, records := 0, 0
	for n < len(s.waiting) {
		records += len(s.waiting[n].offered.Batch.Records)
		if n > 0 && records > groupRecords {
			break
		}
		n++
	}
	s.asked++
	g := &group{number: s.asked, batches: slices.Clone(s.waiting[:n]), asked: now, bound: now.Add(askBound)}
	clear(s.waiting[:n])
	if s.waiting = s.waiting[n:]; len(s.waiting) == 0 {
		s.waiting = nil
	}
	s.asking.begin(g)
	s.hurry()
	return g
}

// hurry shortens the time of the checks if the stage holds too much during an outage.
func (s *dedupStage) hurry() {
	if s.answering || s.bytes <= s.room {
		return
	}
	for _, g := range s.asking.under {
		if short := g.asked.Add(s.patience); short.Before(g.bound) {
			g.bound = short
		}
	}
}

// answered handles the outcome of a check. Batches without duplicates may leave. If duplicates are
// only counted, all may.
func (s *dedupStage) answered(g *group, v dedup.Verdict, err error) {
	s.asking.end(g)
	switch {
	case g.over:
		return
	case err != nil:
		s.pass(g, dedup.Reason(err))
		return
	}
	s.count(v)
	if s.drop {
		g.duplicates = duplicatesOf(g, v.Duplicates)
	}
	waits := map[*staged]bool{}
	for _, t := range g.duplicates {
		waits[t.of] = true
	}
	for _, b := range g.batches {
		b.unchecked = v.Unkeyed[dedup.NoSchema] > 0
		if !waits[b] {
			s.settle(b)
		}
	}
	if len(g.duplicates) > 0 {
		s.answers = append(s.answers, g)
		slices.SortFunc(s.answers, func(a, b *group) int { return a.number - b.number })
	}
}

func (s *dedupStage) count(v dedup.Verdict) {
	s.counts.Checked += v.Checked
	s.counts.Duplicates += int64(len(v.Duplicates))
	for reason, n := range v.Unkeyed {
		s.counts.Unkeyed[reason] += n
	}
}

// duplicatesOf collects the duplicates of each batch.
func duplicatesOf(g *group, all []dedup.Duplicate) (out []duplicateRows) {
	for _, t := range all {
		b := g.batches[t.Batch]
		if n := len(out); n == 0 || out[n-1].of != b {
			out = append(out, duplicateRows{of: b})
		}
		last := &out[len(out)-1]
		last.indices = append(last.indices, t.Record)
		last.entries = append(last.entries,
			raw.Duplicate{Offset: b.offered.Batch.Records[t.Record].Offset, ID: b.offered.IDs()[t.Record], Original: t.Of})
	}
	return out
}

// note returns the group whose duplicates must be logged now, or nil. It joins all groups that are
// ready into the first one.
func (s *dedupStage) note() *group {
	ready, unanswered := 0, s.asking.first()
	for ready < len(s.answers) && (unanswered == nil || s.answers[ready].number < unanswered.number) {
		ready++
	}
	if s.noting != nil || ready == 0 {
		return nil
	}
	g := s.answers[0]
	for _, next := range s.answers[1:ready] {
		g.duplicates = append(g.duplicates, next.duplicates...)
	}
	s.answers = slices.Delete(s.answers, 0, ready)
	s.noting = g
	return g
}

// noted handles the outcome of a write to the log. Only logged duplicates are dropped.
func (s *dedupStage) noted(g *group, err error) {
	s.noting = nil
	if g.over {
		return
	}
	for _, t := range g.duplicates {
		if !raw.Logged(t.of.offered.Batch.Partition, err) {
			s.passOne(t.of, len(t.indices), uncheckedLog)
			continue
		}
		t.of.offered.Dropped = t.indices
		s.counts.Dropped += int64(len(t.indices))
		s.settle(t.of)
	}
}

// pass lets the remaining batches of a group leave whole. If the check has succeeded, only the
// duplicates count as unavailable, because the other records were compared.
func (s *dedupStage) pass(g *group, reason string) {
	g.over = true
	for _, t := range g.duplicates {
		s.passOne(t.of, len(t.indices), reason)
	}
	for _, b := range g.batches {
		s.passOne(b, len(b.offered.Batch.Records), reason)
	}
}

// passOne lets a batch leave whole, unless it is already done, and counts its records as
// unavailable.
func (s *dedupStage) passOne(b *staged, records int, reason string) {
	if !b.settled {
		s.counts.Unavailable[reason] += int64(records)
		b.unchecked = true
		s.settle(b)
	}
}

// extend restarts the time limits of the checks.
func (s *dedupStage) extend(now time.Time) {
	for _, g := range s.asking.under {
		g.bound = now.Add(askBound)
	}
}

// expire lets batches leave if their request has exceeded its time limit, or if they wait for a
// slot and all slots hang.
func (s *dedupStage) expire(now time.Time) {
	if s.answering {
		s.extend(now)
	}
	s.hurry()
	s.asking.expire(now, func(g *group) { s.pass(g, uncheckedTimeout) })
	if !s.answering && s.asking.stuck() {
		s.passWaiting(uncheckedTimeout)
	}
}

func (s *dedupStage) passWaiting(reason string) {
	for _, b := range s.waiting {
		s.passOne(b, len(b.offered.Batch.Records), reason)
	}
	s.waiting = nil
}

// end lets all batches leave whole.
func (s *dedupStage) end() {
	for _, g := range slices.Concat(s.asking.under, s.answers) {
		s.pass(g, uncheckedStopped)
	}
	if s.noting != nil {
		s.pass(s.noting, uncheckedStopped)
	}
	s.answers = nil
	s.passWaiting(uncheckedStopped)
}

// wake returns the next time at which expire has something to do; ok is false if no request is
// running.
func (s *dedupStage) wake() (at time.Time, ok bool) {
	if s == nil {
		return at, false
	}
	at, ok = s.postponed, !s.postponed.IsZero()
	for _, g := range s.asking.under {
		if !g.over && (!ok || g.bound.Before(at)) {
			at, ok = g.bound, true
		}
	}
	return at, ok
}

func (d *dedupQueue) begin(g *group) { d.under = append(d.under, g) }

func (d *dedupQueue) end(g *group) {
	d.under = slices.DeleteFunc(d.under, func(other *group) bool { return other == g })
}

func (d *dedupQueue) full() bool { return len(d.under) >= d.slots }

// stuck reports whether every slot is taken by a request that has exceeded its time limit.
func (d *dedupQueue) stuck() bool {
	return d.full() && d.first() == nil
}

// first returns the oldest request that has not exceeded its time limit, or nil.
func (d *dedupQueue) first() *group {
	if i := slices.IndexFunc(d.under, func(g *group) bool { return !g.over }); i >= 0 {
		return d.under[i]
	}
	return nil
}

func (d *dedupQueue) expire(now time.Time, pass func(*group)) {
	for _, g := range d.under {
		if !g.over && !now.Before(g.bound) {
			pass(g)
		}
	}
}
