package completeness

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
)

// step is the part of a round that concerns one sink. Sink.mu guards its tables.
type step struct {
	Tracker *Tracker
	*Sink
	keeps  func(topic string) bool
	tables []*table

	sourceFault string // why there is no new cut
	unmarked    string // why no cut may be confirmed
	last        bool   // no round follows, and no commit
}

// each calls f for the tables that are due, several at once. It starts no call after a round's time has passed, so that
// tables which hang do not keep the others from their next round.
func (s *step) each(ctx context.Context, due func(*table) bool, f func(context.Context, *table)) {
	s.mu.Lock()
	tables := slices.DeleteFunc(slices.Clone(s.tables), func(t *table) bool { return !due(t) })
	s.mu.Unlock()
	began := time.Now()
	guard.Each(ctx, tablesAtOnce, tables, func(t *table) error {
		if ctx.Err() == nil && time.Since(began) < Interval {
			timed, cancel := context.WithTimeout(ctx, requestTime)
			defer cancel()
			f(timed, t)
		}
		return nil
	})
}

// addCuts gives each table its part of a reading.
func (s *step) addCuts(ctx context.Context, r *reading) {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()
	holds := map[string]string{} // by table
	for _, topic := range slices.Sorted(maps.Keys(r.held)) {
		if name := s.opt.TableOf(topic); s.keeps(topic) {
			holds[name] = cmp.Or(holds[name], r.held[topic])
		}
	}
	s.judgeStoredTimes(ctx, r)
	for _, t := range s.tables {
		cut, held := complete.Cut{}, holds[t.name]
		if held == "" {
			cut, held = s.cutOf(ctx, r, t)
		}
		s.mu.Lock()
		t.sourceHold = held
		if !cut.Time.IsZero() {
			t.add(cut)
		}
		s.mu.Unlock()
	}
}

// judgeStoredTimes decides which stored times count. That of a table with several topics may be from before one was added.
func (s *step) judgeStoredTimes(ctx context.Context, r *reading) {
	names := slices.Concat(record.TopicNames(slices.Collect(maps.Keys(r.ends))), s.Tracker.opt.Topics)
	slices.Sort(names)
	topics := map[string]int{} // by table
	for _, topic := range slices.Compact(names) {
		topics[s.opt.TableOf(topic)]++
	}
	for _, t := range s.tables {
		shared := topics[t.name] > 1
		if !r.listed && (shared || s.Tracker.opt.Discovers) { // the reading may lack topics
			continue
		}
		from, counts := time.Time{}, true
		if shared {
			from, counts = s.Tracker.cutter.readSince(ctx, r, t.partitions)
		}
		s.mu.Lock()
		t.storedFrom, t.storedCounts = from, counts
		s.mu.Unlock()
	}
}

// cutOf returns the zero value if the reading does not apply to a table. held says what keeps its time back, if anything.
func (s *step) cutOf(ctx context.Context, r *reading, t *table) (none complete.Cut, held string) {
	if r.time.IsZero() {
		return none, s.sourceFault
	}
	at, held := s.Tracker.cutter.timeOf(r, t.partitions)
	if at.IsZero() {
		return none, held
	}
	needs, err := s.Tracker.cutter.needs(ctx, r, t.partitions)
	if err != nil {
		return none, err.Error()
	}
	cut := complete.Cut{Time: at, Needs: needs}
	for _, p := range t.partitions {
		if accepted := s.Tracker.gaps.Excused(p.Path(), s.opt.Name); accepted.Len() > 0 {
			if cut.Excused == nil {
				cut.Excused = complete.Coverage{}
			}
			cut.Excused[p] = accepted
		}
	}
	return cut, held
}

// advance polls the tables, confirms their cuts and stores their times.
func (s *step) advance(ctx context.Context) {
	h := s.holds()
	s.withdraw(ctx, h)
	if reason := s.opt.Unavailable(); reason != "" {
		s.forgetConfirmed()
		s.setHold(reason)
		return
	}
	p := s.pace(len(s.tables))
	if s.last || s.Tracker.isCommand() {
		p.pollLagging, p.pollIdle, p.busyFor = 0, 0, 0
	}
	s.poll(ctx, p)
	hold := s.unmarked
	if hold == "" {
		hold = s.confirm(ctx, h)
	}
	if len(s.tables) == 0 {
		hold = cmp.Or(hold, s.sourceFault)
	}
	s.setHold(hold)
	if s.opt.Enter != nil && hold == "" {
		s.store(ctx, p)
	}
}

func (s *step) poll(ctx context.Context, p pace) {
	now := time.Now()
	due := func(t *table) bool {
		if s.opt.Ranges != nil && !t.seenAt.IsZero() && t.awaited().Time.IsZero() {
			t.seenAt = now // files are not rolled back
			return false
		}
		done := s.Tracker.isCommand() && !t.through().Before(s.Tracker.opt.Awaited)
		return !done && t.pollDue(p, now)
	}
	s.each(ctx, due, func(ctx context.Context, t *table) {
		s.mu.Lock()
		t.polledAt = time.Now()
		began, partitions := t.polledAt, t.partitions
		var known *complete.Version
		if !t.seenAt.IsZero() {
			known = new(t.seen)
		}
		s.mu.Unlock()
		v, err := s.read(ctx, partitions, known)
		s.mu.Lock()
		defer s.mu.Unlock()
		if err != nil {
			t.pollFault = "the table cannot be read: " + objstore.Describe(err)
		} else if !t.seenAt.After(began) {
			s.see(t, v)
		}
	})
}

// gapsAge is how long a listing of the gaps is used while no table covers further offsets.
const gapsAge = 10 * time.Minute

// confirm confirms the cuts that the tables have reached. It returns why it could not, or "".
func (s *step) confirm(ctx context.Context, h holds) string {
	reached := make([]complete.Cut, len(s.tables))
	changed := false
	s.mu.Lock()
	for i, t := range s.tables {
		reached[i] = t.reached()
		moved := !reached[i].Time.IsZero() && !complete.Equal(reached[i].Needs, t.confirmed.Needs)
		changed = changed || moved || t.gapHold != ""
	}
	s.mu.Unlock()
	since := time.Now()
	if !changed && !s.Tracker.isCommand() {
		since = since.Add(-gapsAge)
	}
	state, err := s.Tracker.listGaps(ctx, since)
	if err != nil {
		return objstore.Describe(err)
	}
	if !state.Surveyed && !s.Tracker.surveyed {
		return "a node of an earlier release may have recorded losses"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, t := range s.tables {
		t.gapHold = cmp.Or(describeGaps(state, t.partitions, s.Tracker.opt.Stream, s.opt.Name), s.Tracker.describeParentGaps(state, t.partitions))
		if t.gapHold == "" && h.of(t.name) == nil && reached[i].Time.After(t.confirmed.Time) && reached[i].ReachedIn(t.seen) {
			t.confirmed = reached[i]
		}
	}
	return ""
}

// describeGaps returns "" unless an open gap concerns one of a sink's partitions. With the empty sink, only raw's gaps count.
func describeGaps(state gaps.State, partitions []record.Partition, stream, sink string) string {
	if len(state.Open) == 0 {
		return ""
	}
	for _, p := range partitions {
		for _, g := range state.Open[p.Path()] {
			if g.Concerns(sink) {
				return fmt.Sprintf("the records at offsets %v of %v are lost; `twgd raw accept-gaps --stream %s` lets the time advance without them", g.Span, p, stream)
			}
		}
	}
	return ""
}

// store stores the times that are due. Heartbeats are spread over their interval, unless there are few.
func (s *step) store(ctx context.Context, p pace) {
	now, heartbeats := time.Now(), len(s.tables)
	if p.heartbeat > 0 && !s.last {
		heartbeats = max(tablesAtOnce, 1+int(float64(len(s.tables))*Interval.Seconds()/p.heartbeat.Seconds()))
	}
	s.mu.Lock()
	slices.SortStableFunc(s.tables, func(a, b *table) int { return a.seen.Stored.Compare(b.seen.Stored) })
	s.mu.Unlock()
	s.each(ctx, func(t *table) bool {
		due, heartbeat := t.storeDue(p, now)
		if due && heartbeat {
			heartbeats--
			return heartbeats >= 0
		}
		return due
	}, s.storeOne)
}

func (s *step) storeOne(ctx context.Context, t *table) {
	s.mu.Lock()
	cut, partitions := t.confirmed, t.partitions
	s.mu.Unlock()
	if s.outage(partitions) != nil {
		return
	}
	if cut.Time.IsZero() || s.holds().damaged(t.name) { // the table has just lost rows
		return
	}
	leave, err := s.opt.Enter(ctx)
	if err != nil { // the lane reports why this node must not write
		return
	}
	err = s.opt.Store.StoreCompleteness(ctx, cut)
	leave(false)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		t.storedNeeds, t.storeFault = cut.Needs, ""
		if !s.carried { // its next poll corrects this if the table has not taken the time
			t.seen.Stored = cut.Time.UTC()
		}
		return
	}
	if ctx.Err() == context.Canceled {
		return
	}
	first := !slices.ContainsFunc(s.tables, func(other *table) bool { return other.storeFault != "" })
	t.triedAt, t.storeFault = time.Now(), objstore.Describe(err)
	if first {
		s.Tracker.opt.Log.Warn("the time through which the table is complete was not stored in it; retrying", "sink", s.opt.Name, "error", err)
	}
}

// reviewAfter is how long a table may lack the offsets of a cut before raw is asked about them, and then asked again.
const reviewAfter = 5 * time.Minute

// review asks raw about the offsets that tables have lacked for a while. It learns where raw begins now, marks the
// holes before that as gaps, and notes whether it is raw that lags.
func (s *step) review(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()
	for _, t := range s.tables {
		s.mu.Lock()
		awaited, seen := t.awaited(), t.seen
		lacking := t.lacking(awaited)
		due := len(lacking) > 0 && !t.seenAt.IsZero() &&
			(s.Tracker.isCommand() || time.Since(t.through()) >= reviewAfter && time.Since(t.reviewedAt) >= reviewAfter)
		if due {
			t.reviewedAt = time.Now()
		} else if len(lacking) == 0 {
			t.rawLag = ""
		}
		s.mu.Unlock()
		if !due {
			continue
		}
		rawLag := s.reviewPartitions(ctx, awaited, lacking, seen)
		s.mu.Lock()
		t.rawLag = rawLag
		s.mu.Unlock()
	}
}

// reviewPartitions returns the text for table.rawLag.
func (s *step) reviewPartitions(ctx context.Context, awaited complete.Cut, lacking []record.Partition, seen complete.Version) (rawLag string) {
	began := time.Now()
	for _, p := range lacking {
		inRaw, err := s.Tracker.cutter.head(ctx, p, began)
		if err != nil {
			return "; " + err.Error()
		}
		if err := s.Tracker.opt.Gaps.MarkNew(ctx, gaps.OfAll(p, holesBefore(seen.Coverage.Of(p), inRaw.From), s.opt.Name)); err != nil {
			return "; " + objstore.Describe(err)
		}
		if unread := awaited.Needs.Of(p).To - inRaw.To; unread > 0 && rawLag == "" {
			rawLag = fmt.Sprintf("; raw lacks %s of %v, because no node has read that far or a transaction is still open", plural.Count(unread, "offset"), p)
		}
	}
	return rawLag
}

// holesBefore returns the offsets before raw's first one that a coverage has skipped. Those after its end do not count,
// because the table may have been written since it was read.
func holesBefore(covered record.SpanSet, firstInRaw int64) record.SpanSet {
	spans := covered.Spans()
	if len(spans) == 0 {
		return record.SpanSet{}
	}
	return record.NewSpanSet(covered.Missing(record.Span{From: spans[0].From, To: min(firstInRaw, spans[len(spans)-1].To)})...)
}
