package lane

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// outcome is something that a goroutine of the lane has finished.
type outcome interface{ apply(*Lane, time.Time) }

type openOutcome struct{ err error }

type coverageOutcome struct{ err error }

type commitOutcome struct {
	load    *load
	receipt sinks.Receipt
	err     error
	took    time.Duration
	late    bool // the time limit has ended
}

// reserveOutcome is a file whose offsets were reserved, so that it can be written.
type reserveOutcome struct{ commitOutcome }

// filesAtOnce is how many files are committed at the same time. Each takes several requests on object
// storage.
const filesAtOnce = 8

// commitsAtOnce is how many loads are committed at the same time: files of different partitions have
// nothing in common, while a second transaction would only compete with the first.
func (l *Lane) commitsAtOnce() int {
	if l.opt.Ranges != nil {
		return filesAtOnce
	}
	return 1
}

// commitReady starts the commits that are due. Meanwhile gather fills other loads. A file is reserved
// first. That only waits for the next commit of raw, so any number of files do it at the same time.
func (l *Lane) commitReady(ctx context.Context, now time.Time) {
	for l.opened {
		i := l.nextCommit(now)
		if i < 0 || now.Before(l.retryAt) && (l.opt.Ranges == nil || l.ready[i].hasFailed()) { // a new file may be another's fault
			return
		}
		ld := l.ready[i]
		l.ready = slices.Delete(l.ready, i, i+1)
		l.inflight[ld.key] = true
		o, limit := commitOutcome{load: ld, err: errFault}, l.commitTime(ld.key)
		if l.unreserved(ld) {
			o, within := &reserveOutcome{o}, l.reserveWithin(ld, now)
			l.beside(ctx, o, func() { o.run(ctx, limit, func(ctx context.Context) error { return l.reserve(ctx, ld, within) }) })
			continue
		}
		l.writing++
		l.beside(ctx, &o, func() {
			o.run(ctx, limit, func(ctx context.Context) (err error) {
				if err = l.checkSequence(ld); err == nil {
					err = l.checkOwner(ctx, ld)
				}
				if err == nil {
					o.receipt, err = l.finishLoad(ctx, ld)
				}
				return err
			})
		})
	}
}

// run calls f with a time limit, and notes how it ended.
func (o *commitOutcome) run(ctx context.Context, limit time.Duration, f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	begin := time.Now()
	o.err = f(ctx)
	o.took, o.late = time.Since(begin), ctx.Err() != nil
}

// nextCommit returns the index of the load to commit now, or -1: the first one, but those that have
// failed before come after all others, which they would hold up. The files of one partition are
// reserved in the order of their offsets.
func (l *Lane) nextCommit(now time.Time) int {
	passed, again := map[record.Partition]bool{}, -1
	for i, ld := range l.ready {
		may := !l.inflight[ld.key] && !passed[ld.key] && ld.retry.over(now) && (l.writing < l.commitsAtOnce() || l.unreserved(ld))
		passed[ld.key] = true
		switch {
		case may && !ld.hasFailed():
			return i
		case may && again < 0:
			again = i
		}
	}
	return again
}

// longestCommit limits the time limit of a commit.
const longestCommit = 15 * time.Minute

// commitTime is the time limit of the next commit with a key. It doubles with each one that has reached
// it, so that a large load on a slow destination succeeds in the end.
func (l *Lane) commitTime(key record.Partition) time.Duration {
	return min(l.Deadline()<<min(l.slow[key], 10), max(longestCommit, l.Deadline()))
}

// longestReserve is how long a reservation may wait for a commit of raw that takes it along.
const longestReserve = 5 * time.Second

// reserveWithin is how long the reservation of a file may wait: a tenth of a file's age, and
// no time if files follow each other because the lane is behind, out of memory or ends.
func (l *Lane) reserveWithin(ld *load, now time.Time) time.Duration {
	p := ld.key
	if l.opt.Moved != nil || ld.overdue(now, l.age()) { // without raw there is no commit to wait for
		return 0
	}
	if slices.ContainsFunc(l.ready, func(next *load) bool { return next.key == p }) { // the next file is queued
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[p]; g == nil || g.behind || l.mu.draining || l.overfull() {
		return 0
	}
	return min(l.limits.Load().Roll.Age/10, longestReserve)
}

// unreserved reports whether a load is a file whose offsets are still to be reserved.
func (l *Lane) unreserved(ld *load) bool { return l.opt.Ranges != nil && ld.file.Empty() }

// reserve reserves the offsets of a file.
func (l *Lane) reserve(ctx context.Context, ld *load, within time.Duration) error {
	ours, err := l.opt.Ranges.Reserve(ctx, ld.key, onlySpan(ld), within)
	if err == nil && !ours {
		err = &sinks.Error{Kind: sinks.Fenced, Reason: "another node owns the partition or has reserved different files"}
	}
	return ofRanges(err)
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
		err = l.opt.Table.MarkEmpty(ctx, ld.key, onlySpan(ld))
	}
	if err == nil && l.opt.Ranges != nil {
		err = ofRanges(l.opt.Ranges.Written(ctx, ld.key, onlySpan(ld)))
	}
	if errors.Is(err, sinks.ErrUnfinished) {
		l.answered(asked, sinks.Receipt{Holds: receipt.Holds})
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
	l.answered(asked, receipt)
	return receipt, nil
}

// ofRanges makes damage of the file ranges a fault that an operator must repair, instead of one that
// is retried.
func ofRanges(err error) error {
	if !errors.Is(err, avrofile.ErrDamaged) {
		return err
	}
	return &sinks.Error{Kind: sinks.Blocked, Reason: err.Error(), Err: err}
}

// onlySpan is the span of a file's load.
func onlySpan(ld *load) record.Span {
	set := ld.sink.Spans()[ld.key]
	spans := set.Spans()
	return record.Span{From: spans[0].From, To: spans[len(spans)-1].To}
}

func (r openOutcome) apply(l *Lane, now time.Time) {
	l.opening = false
	if r.err != nil {
		l.fail(r.err, now)
		return
	}
	l.opened = true
	l.retryAt = time.Time{}
	l.silent = time.Time{}
	if l.resume() && len(l.ready) == 0 && len(l.unknown()) == 0 { // else what follows shows whether all is well
		l.healthy()
	}
}

func (r coverageOutcome) apply(l *Lane, now time.Time) {
	l.loading, l.looked = false, looked{}
	switch {
	case r.err == nil:
		l.asking = newPause()
		if l.opened && len(l.ready) == 0 && len(l.inflight) == 0 {
			l.healthy()
		}
	case sinks.KindOf(r.err) == sinks.Blocked && !errors.Is(r.err, avrofile.ErrDamaged):
		l.asking.failed(now)
		l.fail(r.err, now)
	default: // of one partition perhaps: commits go on
		l.asking.failed(now)
		l.show(r.err, l.asking.until.Sub(now))
	}
}

func (r reserveOutcome) apply(l *Lane, now time.Time) {
	if r.err != nil {
		r.ended(l, now)
		return
	}
	delete(l.inflight, r.load.key)
	r.load.file = onlySpan(r.load)
	l.ready = slices.Insert(l.ready, 0, r.load)
}

func (r commitOutcome) apply(l *Lane, now time.Time) {
	l.writing--
	r.ended(l, now)
}

// ended takes the outcome of a commit, or of a reservation that has failed.
func (r *commitOutcome) ended(l *Lane, now time.Time) {
	delete(l.inflight, r.load.key)
	if r.late && r.err != nil {
		l.slow[r.load.key]++
		if began := now.Add(-r.took); l.silent.IsZero() && !l.took.After(began) { // nothing was committed meanwhile
			l.silent = began
		}
	} else {
		delete(l.slow, r.load.key)
	}
	var whole *refusedTopic
	switch {
	case errors.As(r.err, &whole):
		l.block(r.load, whole, now)
	case r.err == nil:
		l.took = now
		l.keepPace(r.receipt.Rows, r.took)
		l.covered(r.receipt, r.took)
		l.park(r.receipt, now, r.took)
		l.discard(r.load)
		l.healthy()
	case errors.Is(r.err, sinks.ErrUnfinished):
		l.took, r.load.failing = now, time.Time{}
		l.ready = slices.Insert(l.ready, 0, r.load)
		for p := range r.receipt.Holds {
			l.tell(p)
		}
		l.healthy()
	case sinks.KindOf(r.err) == sinks.Fenced && l.InOrder():
		l.reorder(r.load, r.err, now)
	case sinks.KindOf(r.err) == sinks.Fenced:
		l.opt.Log.Info("uncommitted rows discarded; they will be reread from "+l.origin(), "sink", l.opt.Name, "reason", r.err)
		l.mu.Lock()
		for p := range r.load.sink.Spans() {
			l.setBack(p, true, now) // with a pause, because the new owner may need a moment to write the rows
		}
		l.mu.Unlock()
		l.discard(r.load)
	default:
		l.fail(r.err, now)
		r.load.retry.failed(now)
		if !r.load.hasFailed() {
			r.load.failing = now
		}
		l.ready = append([]*load{r.load}, l.ready...)
	}
}

// covered counts what a commit has made durable, and reports it to Options.Covered.
func (l *Lane) covered(r sinks.Receipt, took time.Duration) {
	l.mu.Lock()
	for p, set := range r.Spans {
		if g := l.mu.progress[p]; g != nil {
			g.pause.Reset()
			g.refused = false
			if l.opt.Ordered { // see extendToZero
				set = set.Within(g.raw)
			}
		}
		l.mu.meter.Done += set.Len()
	}
	l.mu.meter.Sample(time.Now())
	l.mu.Unlock()
	l.opt.Metrics.committed(l.opt.Stream, l.opt.Name, r, took)
	for p := range r.Spans {
		l.tell(p)
	}
}

// putBack lets go of the loads with a key whose first one the sink does not take. The reader fetches
// their rows again after a pause.
func (l *Lane) putBack(key record.Partition, now time.Time) {
	partitions := map[record.Partition]bool{}
	drop := func(ld *load) bool {
		if ld.key == key {
			for p := range ld.sink.Spans() {
				partitions[p] = true
			}
			l.discard(ld)
		}
		return ld.key == key
	}
	l.ready = slices.DeleteFunc(l.ready, drop)
	if ld := l.loads[key]; ld != nil {
		delete(l.loads, key)
		drop(ld)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range partitions {
		if g := l.mu.progress[p]; g != nil {
			g.refused = true
		}
		l.setBack(p, true, now)
	}
}

// discard frees a load. What was not committed is read from raw again.
func (l *Lane) discard(ld *load) {
	spans := ld.sink.Spans()
	ld.release()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.bytes -= ld.held
	for p, set := range spans {
		for _, s := range set.Spans() {
			l.unhold(p, s)
		}
		l.review(p)
	}
	l.reads.notify()
}
