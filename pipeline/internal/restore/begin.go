package restore

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change/refill"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

const (
	// patience is how long the start of a partition waits for a sink that neither answers nor fails.
	patience = 5 * time.Second
	// clockMargin is how far the clocks of two nodes may differ.
	clockMargin = 30 * time.Second
)

// Begin must succeed before the source reads a partition that this process has opened in raw. It may append to
// the partition.
func (g *Guard) Begin(ctx context.Context, p record.Partition) error {
	if g.opt.Source.Traits.Numbered {
		return g.settle(ctx, p, true)
	}
	head, err := g.opt.Raw.Head(ctx, p)
	if err != nil {
		return err
	}
	for _, s := range g.sinks {
		s.taken.Store(p, head.Next)
	}
	return nil
}

// settleUnread settles a partition that gets no new records.
func (g *Guard) settleUnread(ctx context.Context, p record.Partition) error {
	if err := g.settle(ctx, p, false); err != nil {
		return err
	}
	head, err := g.opt.Raw.Head(ctx, p)
	for _, s := range g.sinks {
		if _, fills := s.Lane.Filled(p); fills && err == nil {
			s.Lane.Extend(p, record.Span{From: head.Genesis, To: head.Next})
		}
	}
	return err
}

// settlement brings one partition to where no sink has its next offset, or is marked.
type settlement struct {
	*Guard
	p       record.Partition
	reading bool        // the source is about to assign offsets
	had     record.Span // what raw had at the start
	next    int64       // where it ends now
	cursor  *string     // the source's; nil until it is needed
}

// answer is what is known of one sink.
type answer struct {
	*Sink
	answered bool
	tail     []record.Span
	end      int64 // the sink has nothing from here on, if it has answered
	mark     Mark  // zero unless offsets were assigned while it was unchecked
}

func (a *answer) clashes() bool { return a.answered && a.mark != Mark{} && endOf(a.tail) > a.mark.From }

func (g *Guard) settle(ctx context.Context, p record.Partition, reading bool) error {
	var state *partition
	g.with(p, func(s *partition) { state = s })
	select {
	case state.settling <- struct{}{}:
		defer func() { <-state.settling }()
	case <-ctx.Done():
		return ctx.Err()
	}
	var settled time.Time
	g.with(p, func(s *partition) { settled = s.settled })
	if !reading && time.Since(settled) < assignedWithin { // the source has begun it meanwhile
		return nil
	}
	head, err := g.opt.Raw.Head(ctx, p)
	if err != nil {
		return err
	}
	s := &settlement{Guard: g, p: p, reading: reading, had: record.Span{From: head.Genesis, To: head.Next}, next: head.Next}
	err = s.run(ctx)
	if !reading && s.next > head.Next {
		g.opt.Raw.End(p)
	}
	if err == nil {
		g.with(p, func(s *partition) { s.settled, s.clashes = time.Now(), false })
	}
	return err
}

func (s *settlement) run(ctx context.Context) error {
	ledger, err := Load(ctx, s.opt.Raw, s.p)
	if err != nil || s.continues(ctx, ledger) {
		return err
	}
	answers := s.askAll(ctx, ledger)
	if ledger, err = s.complete(ctx, answers); err != nil {
		return err
	}
	if err := s.finishCopy(ctx, answers); err != nil {
		return err
	}
	end, err := s.noticeRestore(ctx, ledger, answers)
	if err != nil {
		return err
	}
	for i := range answers {
		if a := &answers[i]; a.clashes() {
			if err := s.resolve(ctx, a, record.NewSpanSet(ledger.Lost...), end); err != nil {
				return err
			}
		}
	}
	unshown := record.Span{From: s.next, To: max(end, s.next)}
	if end > s.next {
		shown, offered := s.offerRefill(ctx, answers, end)
		if offered {
			unshown.From = max(s.next, shown)
		} else if err := s.skipTo(ctx, end); err != nil {
			return err
		}
	}
	return s.storeMarks(ctx, answers, unshown)
}

// continues reports whether the partition was written while this process was running, and has no open work. Raw is
// restored only while no node runs, so a failover need not wait for the sinks.
func (s *settlement) continues(ctx context.Context, l Ledger) bool {
	since := s.started.Add(clockMargin)
	if time.Now().Before(since) || s.had.Empty() || len(l.Unchecked) > 0 || max(l.End, endOf(l.Hidden("").Spans())) >= s.next {
		return false
	}
	at, stored, err := s.opt.Raw.Written(ctx, s.p, s.next-1)
	return err == nil && stored && at.After(since) && !at.After(time.Now())
}

// askAll asks the sinks at the same time. It does not wait for one that ignores the end of its context.
func (s *settlement) askAll(ctx context.Context, l Ledger) []answer {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answers, arrived := make([]answer, len(s.sinks)), make(chan answer, len(s.sinks))
	for i, sink := range s.sinks {
		answers[i].Sink = sink
		from := s.next
		mark, marked := l.Unchecked[sink.Name]
		if marked {
			from = min(from, mark.From)
		}
		if end, known := sink.found.Load(mark); known { // it may be too slow to answer again
			answers[i].answered, answers[i].tail = true, []record.Span{{From: from, To: end.(int64)}}
		}
		go func() {
			defer guard.Catch(ctx)
			a := answer{Sink: sink, answered: true}
			if sink.skips() {
				tail, err := sink.ask(ctx, s.p, from)
				a.tail, a.answered = tail, err == nil
			}
			arrived <- a
		}()
	}
	for range answers {
		select {
		case a := <-arrived:
			if a.answered {
				answers[slices.Index(s.sinks, a.Sink)] = a
			}
		case <-ctx.Done():
			return answers
		}
	}
	return answers
}

// complete adds what raw knows to the answers. It reads the marks after them, because a sink that has been checked
// meanwhile may already have taken rows.
func (s *settlement) complete(ctx context.Context, answers []answer) (Ledger, error) {
	if err := ctx.Err(); err != nil {
		return Ledger{}, err
	}
	for i := range answers {
		a := &answers[i]
		noted, _ := a.noted(ctx, s.p) // a corrupt state blocks only its sink
		a.end = max(noted, endOf(a.tail))
		mark, err := a.openMark(ctx, s.p)
		if err != nil {
			return Ledger{}, err
		}
		if mark.From < s.had.To {
			a.mark = mark
		}
	}
	return Load(ctx, s.opt.Raw, s.p)
}

// noticeRestore records that sinks are ahead of raw, if they are, and returns the first offset that none of them has.
func (s *settlement) noticeRestore(ctx context.Context, l Ledger, answers []answer) (end int64, err error) {
	end = max(s.next, l.End)
	furthest, justRestored := "", false
	for _, a := range answers {
		justRestored = justRestored || a.mark == Mark{} && a.end > max(s.next, l.End)
		if a.end > end {
			furthest, end = a.Name, a.end
		}
	}
	// Marks have then come back with the backup, and their sinks have since taken the records that raw has. Where the
	// rows cannot show that, a copy would duplicate them. But a sink that ends earlier, or was marked at an earlier
	// restore, may have been down ever since, and must not skip them.
	for i, a := range answers {
		caughtUp := endOf(a.tail) >= s.had.To && (l.Noticed == 0 || l.End < a.mark.From)
		if justRestored && caughtUp && !a.Sink.Sink.Traits().Readable() {
			answers[i].mark = Mark{}
		}
	}
	if furthest == "" && endOf(l.Lost) <= s.next {
		return end, nil
	}
	notice, stored := reached(end), record.Span{To: s.next}
	err = s.update(ctx, s.p, func(l *Ledger) {
		notice(l)
		l.Lost = record.NewSpanSet(l.Lost...).Within(stored).Spans() // the rest is decided again
	})
	if err == nil && furthest != "" {
		s.warn(s.p, furthest, end)
	}
	return end, err
}

// offerRefill lets the source fill the offsets up to end, if it can deliver their records again and sinks show them.
// shown is the offset at which the rows of those sinks end.
func (s *settlement) offerRefill(ctx context.Context, answers []answer, end int64) (shown int64, offered bool) {
	lost := refill.Accepted(ctx)
	if lost == nil || !s.opt.Source.Traits.Replayable {
		return 0, false
	}
	// A record that a query has filtered out may be taken for a new one, and would overwrite later ones in a replica.
	replicas := slices.ContainsFunc(s.sinks, func(k *Sink) bool { return sinks.KeepsLatest(k.Sink) })
	var witnesses []*Sink
	var covered record.SpanSet
	for _, a := range answers {
		if a.answered && a.end > s.next && a.showsRecords() && !(a.Derived && replicas) {
			witnesses = append(witnesses, a.Sink)
			covered.Union(record.NewSpanSet(a.tail...))
		}
	}
	if len(witnesses) == 0 {
		return 0, false
	}
	*lost = refill.Range{End: end, Covered: covered, Lose: s.lose, IDs: func(ctx context.Context, span record.Span) ([]record.ID, error) {
		ids, err := idsIn(s.p, witnesses...)(ctx, span)
		if err != nil && slices.ContainsFunc(witnesses, (*Sink).paused) {
			s.opt.Reassign(s.p)
		}
		return ids, err
	}}
	return endOf(covered.Spans()), true
}

// lose records offsets whose records raw will not get back.
func (s *settlement) lose(ctx context.Context, offsets record.SpanSet) error {
	if s.opt.BeforeGap != nil {
		for _, span := range offsets.Spans() {
			if err := s.opt.BeforeGap(ctx, s.p, span); err != nil {
				return err
			}
		}
	}
	if err := s.update(ctx, s.p, func(l *Ledger) { l.lose(offsets.Spans()...) }); err != nil {
		if errors.Is(err, errNotOwner) {
			s.opt.Reassign(s.p)
		}
		return err
	}
	for _, span := range offsets.Spans() {
		s.report(span)
	}
	return nil
}

func (s *settlement) report(lost record.Span) {
	s.opt.Gap(s.p, lost)
	if s.opt.Source.Traits.Replayable {
		s.opt.Log.Warn("the lost records were not recognized in the source; if it still has them, sinks get them again, which can double rows or set a replica's rows back. See docs/production/backup.md",
			"partition", s.p.String(), "from", lost.From, "to", lost.To)
	}
}

// skipTo appends a gap.
func (s *settlement) skipTo(ctx context.Context, end int64) error {
	if err := s.lose(ctx, record.NewSpanSet(record.Span{From: s.next, To: end})); err != nil {
		return err
	}
	return s.append(ctx, &record.Batch{Next: end, Gap: Reason})
}

// storeMarks marks the sinks that have not answered, including those that are not configured at present, and
// clears the others. New records follow unshown, which has the lost offsets whose rows no sink has shown. If the source
// repeats their records, they count as new, so a table that has those rows must be compared from there.
func (s *settlement) storeMarks(ctx context.Context, answers []answer, unshown record.Span) error {
	before, err := Load(ctx, s.opt.Raw, s.p)
	if err != nil {
		return err
	}
	known, err := s.opt.Raw.SinkNames(ctx, s.p)
	if err != nil {
		return err
	}
	changes := map[string]Mark{} // the zero Mark clears one
	for _, name := range known {
		if _, marked := before.Unchecked[name]; s.reading && !marked && !s.configured(name) {
			changes[name] = Mark{unshown.To, rand.Text()}
		}
	}
	for _, a := range answers {
		switch _, marked := before.Unchecked[a.Name]; {
		case a.answered && marked:
			changes[a.Name] = Mark{}
		case !a.answered && s.reading && a.mark == Mark{}:
			from := unshown.To
			if s.opt.Source.Traits.Replayable && a.showsRecords() {
				from = unshown.From
			}
			changes[a.Name] = Mark{from, rand.Text()}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return s.update(ctx, s.p, func(l *Ledger) {
		for name, mark := range changes {
			l.Unchecked[name] = mark
			if mark == (Mark{}) {
				delete(l.Unchecked, name)
			}
		}
	})
}

func (g *Guard) configured(sink string) bool {
	return slices.ContainsFunc(g.sinks, func(s *Sink) bool { return s.Name == sink })
}
