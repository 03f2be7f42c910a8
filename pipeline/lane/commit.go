package lane

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/sinks"
)

// commitReady starts the commits that are due. Meanwhile, gather fills other loads.
//
// The offsets of a file are reserved before it is committed. A reservation only waits for the next commit of raw, so
// it needs no slot.
func (l *Lane) commitReady(ctx context.Context, now time.Time) {
	for l.opened {
		u := l.nextCommit(now)
		// During the sink's backoff, a file that has not failed is still tried: the fault may be that of another partition.
		if u == nil || now.Before(l.retryAt) && (l.opt.Ranges == nil || u.hasFailed()) {
			return
		}
		o, limit := l.startCommit(u, now), l.commitTime(u)
		if o.reserves {
			within := l.reserveWithin(o.load, now)
			l.background(ctx, o, func() { o.run(ctx, limit, func(ctx context.Context) error { return l.reserve(ctx, o.load, within) }) })
			continue
		}
		hint := l.hintFor(o)
		l.background(ctx, o, func() {
			o.run(ctx, limit, func(ctx context.Context) (err error) {
				o.receipt, err = l.commitLoad(committer.WithHint(ctx, hint), o.load)
				return err
			})
		})
	}
}

// nextCommit returns the unit whose first closed load may be committed or reserved now, or nil. Units take turns, but
// those that have failed come last, because they would delay the others.
func (l *Lane) nextCommit(now time.Time) *unit {
	var failed *unit
	var full []*slots // that an earlier unit is waiting for, so that a large load is not overtaken forever
	for _, u := range l.ready {
		if l.committing[u] || !u.retry.over(now) || u.hasFailed() && l.isHeld(u.table) {
			continue
		}
		if ld := u.closed[0]; !l.unreserved(ld) {
			slots, limits := l.commitSlots(u)
			if slices.Contains(full, slots) {
				continue
			}
			if !slots.admits(l.commitBytes(ld), limits, now) {
				full = append(full, slots)
				continue
			}
		}
		if !u.hasFailed() || l.perTable { // tables that keep failing have slots of their own
			return u
		}
		if failed == nil {
			failed = u
		}
	}
	return failed
}

// startCommit takes the first closed load of a unit, and a slot unless the load is only to be reserved.
func (l *Lane) startCommit(u *unit, now time.Time) *commitOutcome {
	o := &commitOutcome{load: l.takeClosed(u), err: errFault}
	l.committing[u] = true
	u.commitBegan = now
	l.noteCommit(u.table, now)
	o.reserves = l.unreserved(o.load)
	if !o.reserves {
		o.slots, _ = l.commitSlots(u)
		o.bytes = l.commitBytes(o.load)
		o.slots.take(o.bytes)
	}
	l.resumeStalled(u.table)
	return o
}

// hintFor tells the committer of a table whether to wait for other nodes. A table that waits for its committer gives up
// its slot, because those nodes may have different tables in all of theirs.
func (l *Lane) hintFor(o *commitOutcome) (hint committer.Hint) {
	u := o.load.unit
	if o.load.inPhase && u.failures == 0 {
		hint.Period = l.rollAge(u)
	}
	if u.table != nil && !u.keepsFailing() {
		hint.Waiting = func() { l.results <- slotOutcome{o} }
	}
	return hint
}

// slotOutcome frees the slot of a commit before its end.
type slotOutcome struct{ commit *commitOutcome }

func (o slotOutcome) apply(*Lane, time.Time) { o.commit.freeSlot() }

// maxCommitTime bounds the doubling of commitTime.
const maxCommitTime = 15 * time.Minute

// commitTime returns the time limit of a unit's next commit. It doubles with each commit that has reached
// it, so that a large load on a slow destination eventually succeeds.
func (l *Lane) commitTime(u *unit) time.Duration {
	return min(l.Deadline()<<min(u.timeouts, 10), max(maxCommitTime, l.Deadline()))
}

// maxReserveDelay is how long a reservation may wait for a commit of raw that stores it too.
const maxReserveDelay = 5 * time.Second

// reserveWithin returns how long the reservation of a file may wait, which is a tenth of the roll age. It must not wait
// if the next file follows at once, because the lane is behind, short of memory or draining.
func (l *Lane) reserveWithin(ld *load, now time.Time) time.Duration {
	withoutRaw := l.opt.Moved != nil // there is no commit to wait for
	if withoutRaw || ld.overdue(now, l.rollAge(ld.unit)) || len(ld.unit.closed) > 0 {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[ld.partition]; g == nil || g.behind || l.mu.draining || l.overfull() {
		return 0
	}
	return min(l.limits.Load().Roll.Age/10, maxReserveDelay)
}

// unreserved reports whether a load is a file whose offsets are still to be reserved.
func (l *Lane) unreserved(ld *load) bool { return l.opt.Ranges != nil && ld.file.Empty() }

// reserve reserves the offsets of a file.
func (l *Lane) reserve(ctx context.Context, ld *load, within time.Duration) error {
	ours, err := l.opt.Ranges.Reserve(ctx, ld.partition, onlySpan(ld), within)
	if err == nil && !ours {
		err = &sinks.Error{Kind: sinks.Fenced, Reason: "another node owns the partition or has reserved different files"}
	}
	return ofRanges(err)
}

// commitLoad commits a load of the lane's own, unless its rows are out of order or belong to another node by now.
func (l *Lane) commitLoad(ctx context.Context, ld *load) (sinks.Receipt, error) {
	if err := l.checkSequence(ld); err != nil {
		return sinks.Receipt{}, err
	}
	if err := l.checkOwner(ctx, ld); err != nil {
		return sinks.Receipt{}, err
	}
	return l.finishLoad(ctx, ld)
}

// finishLoad reports rejects and commits the rows. The offsets of a file are reserved already.
func (l *Lane) finishLoad(ctx context.Context, ld *load) (sinks.Receipt, error) {
	if err := l.checkLatePause(ctx); err != nil {
		return sinks.Receipt{}, err
	}
	leave, err := l.opt.Gate.Enter(ctx, ld.revisions)
	if err != nil {
		return sinks.Receipt{}, err
	}
	defer leave()
	if err := l.admitTopics(ctx, ld); err != nil {
		return sinks.Receipt{}, refused(err)
	}
	if err := l.reportSnapshots(ctx, ld); err != nil {
		return sinks.Receipt{}, refused(err)
	}
	report := l.report(ld)
	if len(ld.rejects) > 0 {
		if err := report(ctx, ld.rejects); err != nil {
			return sinks.Receipt{}, refused(err)
		}
		if w := ability.OfWriter(ld.sink).RejectNoter; w != nil {
			w.NoteRejects(ld.rejects)
		}
	}
	committed, err := l.opt.Session.Enter(ctx, l.opt.Name)
	if err != nil {
		return sinks.Receipt{}, refused(err)
	}
	asked := l.askAll(ld.sink)
	receipt, err := ld.sink.Commit(l.withInherited(ld.spans.Context(ctx), ld), report)
	committed(receipt.Rows > 0 || err != nil && sinks.KindOf(err) == sinks.Retry) // its outcome may be unknown
	if err == nil && l.opt.Ranges != nil && receipt.Rows == 0 {
		err = l.finishEmptyFile(ctx, ld)
	}
	if err == nil && l.opt.Ranges != nil {
		err = ofRanges(l.opt.Ranges.Written(ctx, ld.partition, onlySpan(ld)))
	}
	if errors.Is(err, sinks.ErrUnfinished) {
		l.answered(asked, sinks.Receipt{Holds: l.vetted(ctx, asked, receipt.Holds)})
		return receipt, err
	}
	if err != nil {
		l.answered(asked, sinks.Receipt{})
		return receipt, refused(err)
	}
	ld.spans.End(time.Now())
	l.noteRefusals(ld)
	receipt.Rejected += int64(len(ld.rejects))
	l.addTotals(ld, receipt)
	l.countMisfits(ld, receipt, noteReplay(ctx, receipt))
	l.answered(asked, sinks.Receipt{Spans: receipt.Spans, Holds: l.vetted(ctx, asked, receipt.Holds)})
	return receipt, nil
}

// finishEmptyFile records that the file of a committed load has no rows.
//
// An earlier writer may have had rows for the same file, which were erased or filtered out since. If that writer is only
// suspended, its upload would bring them back, so the file is then stored without rows.
func (l *Lane) finishEmptyFile(ctx context.Context, ld *load) error {
	span := onlySpan(ld)
	if storer := ability.OfWriter(ld.sink).EmptyStorer; storer != nil && !ld.first {
		state, err := l.opt.Ranges.State(ctx, ld.partition)
		if err != nil {
			return ofRanges(err)
		}
		if slices.Contains(state.Begun, span) {
			if err := storer.StoreEmpty(ctx); err != nil {
				return err
			}
		}
	}
	return l.opt.Table.MarkEmpty(ctx, ld.partition, span)
}

// reportSnapshots calls Options.SnapshotBegins for those of a load.
func (l *Lane) reportSnapshots(ctx context.Context, ld *load) error {
	if l.opt.SnapshotBegins == nil {
		return nil
	}
	for p, offset := range ld.snapshots {
		if err := l.opt.SnapshotBegins(ctx, p, offset); err != nil {
			return err
		}
	}
	return nil
}

// ofRanges converts corruption of the file ranges to a fault that an operator must repair. Other errors are retried.
func ofRanges(err error) error {
	if !errors.Is(err, avrofile.ErrDamaged) {
		return err
	}
	return &sinks.Error{Kind: sinks.Blocked, Reason: err.Error(), Err: err}
}

// onlySpan returns the offsets of a load in a file sink.
func onlySpan(ld *load) record.Span {
	set := ld.sink.Spans()[ld.partition]
	spans := set.Spans()
	return record.Span{From: spans[0].From, To: spans[len(spans)-1].To}
}
