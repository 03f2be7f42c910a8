package lane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
)

// The reader of a lane fetches its backlog from raw, in offset order and as fast as the queue has room. The partitions
// take turns, a few at a time. A turn lasts until a load is full.

// follow is the reader's goroutine. It returns when ctx has ended.
func (l *Lane) follow(ctx context.Context) {
	l.opt.Gate.OnAdmission(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.reads.notify()
	})
	var turns sync.WaitGroup
	defer turns.Wait()
	for ctx.Err() == nil {
		changed := l.reads.next()
		p, g, at := l.nextTurn(time.Now())
		if g == nil {
			select {
			case <-changed:
			case <-time.After(time.Until(at)):
			case <-ctx.Done():
			}
			continue
		}
		guard.Go(ctx, &turns, func() { l.endTurn(ctx, p, g, l.catchUp(ctx, p, g)) })
	}
}

// nextTurn takes the partition whose turn it is. If there is none, at says when to look again, even
// if nothing happens.
func (l *Lane) nextTurn(now time.Time) (p record.Partition, g *progress, at time.Time) {
	at = now.Add(time.Minute)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.draining || !l.mu.pause.since.IsZero() || len(l.mu.reading) >= l.readers() || l.mu.released && (l.opt.Ranges == nil || l.opt.Shared == nil) {
		return p, nil, at
	}
	at = l.unpark(now, at)
	for i := 0; i < len(l.mu.toRead); {
		p = l.mu.toRead[i]
		g = l.mu.progress[p]
		switch {
		case g == nil || !g.queued: // revoked, or assigned again
		case l.mu.reading[p], g.table.suspended(), l.opt.Gate.Holds(p.Topic):
			i++
			continue
		case g.retry.over(now):
			g.queued, l.mu.reading[p] = false, true
			l.mu.toRead = append(l.mu.toRead[:i], l.mu.toRead[i+1:]...)
			return p, g, now
		default:
			if g.retry.until.Before(at) {
				at = g.retry.until
			}
			i++
			continue
		}
		l.mu.toRead = append(l.mu.toRead[:i], l.mu.toRead[i+1:]...)
	}
	return p, nil, at
}

// errRewound ends a turn whose partition was revoked or rewound. errUnreachable ends a turn during an outage of the
// sink. Overdue files are left to other nodes meanwhile, which may be able to reach it.
var (
	errRewound     = errors.New("the partition was rewound")
	errUnreachable = errors.New("sink unreachable")
)

// endTurn queues a partition for another turn if it still has a backlog. A fault of raw delays only this partition.
func (l *Lane) endTurn(ctx context.Context, p record.Partition, g *progress, err error) {
	if errors.Is(err, errRewound) || ctx.Err() != nil {
		err = nil
	}
	l.mu.Lock()
	delete(l.mu.reading, p)
	l.reads.notify()
	wake(l.wake) // loads may be overdue
	was := g.fault
	if errors.Is(err, errUnreachable) {
		g.retry.failed(time.Now())
		err = nil
	}
	if g.skipped().Len() == 0 {
		g.fault = ""
	}
	if err != nil {
		g.fault = fmt.Sprintf("reading %v from %s: %v", p, l.origin(), err)
		g.retry.failed(time.Now())
		l.mu.flush[p] = l.mu.offered // the rest of a file may never come, so a part of it must not keep its memory
	}
	changed := g.fault != was
	if l.mu.progress[p] == g {
		l.review(p)
	}
	l.mu.Unlock()
	if changed && err != nil {
		l.opt.Log.Warn("reading the sink's backlog from "+l.origin()+" failed; retrying", "sink", l.opt.Name, "partition", p.String(), "error", err)
	}
}

// turn is how many offsets of a partition are read before the next one has its turn, if the sink's
// loads are smaller.
const turn = 100_000

// section is what the reader fetches in one turn.
type section struct {
	span   record.Span
	file   record.Span // the reserved file that the span is a part of; empty if none
	era    int
	stored time.Time // when raw stored the first offset; zero if unknown
	ids    *IDs
}

// catchUp fetches the next section of a partition.
func (l *Lane) catchUp(ctx context.Context, p record.Partition, g *progress) error {
	s, err := l.nextSection(ctx, p, g)
	if err != nil || s.span.Empty() {
		return err
	}
	var leave func(int64, record.ID) bool
	if l.opt.Duplicates != nil {
		if leave, err = l.opt.Duplicates(ctx, p, s.span); err != nil {
			return fmt.Errorf("reading the duplicate log for %v: %w", s.span, err)
		}
	}
	s.ids = NewIDs(p)
	at := s.span.From
	err = l.read(ctx, p, s.span, !s.file.Empty(), func(b *record.Batch) error {
		if b.First != at {
			return fmt.Errorf("raw continues at offset %d, expected %d", b.First, at)
		}
		at = b.Next
		if err := l.queueBlock(ctx, g, s, b, leave); err != nil {
			return err
		}
		if s.file.Empty() && at < s.span.To && l.tooManyReaders() {
			return errRewound
		}
		return nil
	})
	switch {
	case err != nil && s.file.Empty():
		l.passOver(p, g, record.Span{From: at, To: at}, err)
		return err
	case err != nil:
		l.passOver(p, g, s.file, err)
		return err
	case at != s.span.To:
		return fmt.Errorf("raw ends at offset %d, inside %v", at, s.span)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g.damage != nil {
		g.damage.since, g.damage.step = time.Time{}, 0
	}
	return nil
}

// read reads a span of raw. If the span is of a reserved file, and retention has deleted its
// beginning, f gets a batch without records for that part. The file must keep its name, because an
// earlier writer may still store it.
func (l *Lane) read(ctx context.Context, p record.Partition, s record.Span, file bool, f func(*record.Batch) error) error {
	first := true
	return l.opt.Raw.Read(ctx, p, s, func(b *record.Batch) error {
		if file && first && b.First > s.From { // a hole would be an error of Read
			deleted := (&record.Batch{Partition: p, First: s.From, Next: b.First, LeaderEpoch: -1}).Weigh(nil)
			defer deleted.Release()
			if err := f(deleted); err != nil {
				return err
			}
		}
		first = false
		return f(b)
	})
}

// nextSection decides what to fetch: the first gap of the partition, up to the end of a turn. In a file sink, the gap
// may consist of ranges that an earlier owner or load has reserved. These are fetched one by one, and each becomes
// the file that was reserved.
func (l *Lane) nextSection(ctx context.Context, p record.Partition, g *progress) (s section, err error) {
	l.mu.Lock()
	if l.mu.progress[p] != g {
		l.mu.Unlock()
		return s, errRewound
	}
	s.era = g.era
	gaps := l.unread(p, g)
	if len(gaps) == 0 {
		l.mu.Unlock()
		return s, nil
	}
	gap := gaps[0]
	s.file = g.file
	s.span = gap.Intersect(s.file)
	if !s.span.Empty() && s.span.From == g.raw.From { // the file may begin before raw's first offset
		s.span.From = l.gaps(p, s.file)[0].From
	}
	l.mu.Unlock()
	if !s.span.Empty() {
		return s, nil
	}
	switch overdue, err := l.noteAge(ctx, p, g, gap.From); {
	case err != nil:
		l.passOver(p, g, record.Span{From: gap.From, To: gap.From}, err)
		return section{}, err
	case overdue && l.shared(ctx):
		return section{}, l.leaveToRecovery(ctx, p, g, gap)
	case overdue:
		if err := l.skipIfLent(ctx, p, g, gap.From); err != nil {
			return section{}, err
		}
	}
	l.mu.Lock()
	released := l.mu.released
	l.mu.Unlock()
	if released {
		return section{}, errUnreachable
	}
	s.file = record.Span{}
	if l.opt.Ranges != nil {
		if s.file, err = l.reserved(ctx, p, gap); err != nil {
			return section{}, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	g.file, s.span = s.file, s.file
	s.stored, _ = g.marks.storedAt(gap.From)
	if s.file.Empty() {
		s.span = record.Span{From: gap.From, To: min(gap.To, gap.From+max(l.limits.Load().Roll.Rows, turn))}
	}
	return s, nil
}

// noteAge records when raw stored an offset, from which the age of the backlog is computed. overdue means that
// the offset is older than the deadline.
func (l *Lane) noteAge(ctx context.Context, p record.Partition, g *progress, offset int64) (overdue bool, err error) {
	at, stored, err := l.opt.Raw.Written(ctx, p, offset)
	if err != nil || !stored {
		return false, err
	}
	overdue = time.Since(at) > l.Deadline()
	l.mu.Lock()
	g.marks.add(offset, at)
	if overdue {
		g.overdue = g.raw.To
	}
	l.mu.Unlock()
	return overdue, nil
}

// Replays reports whether the lane writes an offset as a replay: raw had it before the lane got the partition, or
// it belongs to a backlog that has exceeded the deadline.
func (l *Lane) Replays(p record.Partition, offset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.mu.progress[p]
	return g != nil && offset < max(g.taken, g.overdue)
}

// shared reports whether other nodes would fill what the lane leaves. While the cluster does not
// answer, the lane fills everything.
func (l *Lane) shared(ctx context.Context) bool {
	now := time.Now()
	l.mu.Lock()
	taken := now.Sub(l.mu.takenBack) < aloneFor || !l.mu.sharing.over(now)
	l.mu.Unlock()
	if l.opt.Shared == nil || taken {
		return false
	}
	shared := l.opt.Shared(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !shared {
		l.mu.sharing.failed(now)
		return false
	}
	l.mu.sharing.Reset()
	return true
}

// aloneFor is how long a lane leaves nothing to recovery after it had to take something back: a
// cluster may answer questions while it grants no leases.
const aloneFor = time.Minute

// TakeBack makes the lane fill what it has left to recovery, because no leases can be had.
func (l *Lane) TakeBack(p record.Partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.takenBack = time.Now()
	if g := l.mu.progress[p]; g != nil && g.from > g.raw.From {
		g.from = g.raw.From
		l.review(p)
	}
}

// reserved returns the reserved and unwritten file that contains the start of a gap. It is empty if the gap comes
// after all reserved files.
func (l *Lane) reserved(ctx context.Context, p record.Partition, gap record.Span) (file record.Span, err error) {
	state, err := l.opt.Ranges.State(ctx, p)
	if err != nil || gap.From >= state.Reserved.To {
		return file, ofRanges(err)
	}
	i := slices.IndexFunc(state.Missing, func(f record.Span) bool { return f.Overlaps(gap) })
	if i < 0 { // others have written it
		l.noteCovered(p, state.Covered)
		return file, errRewound
	}
	there, err := l.Holds(ctx, p, state.Missing[i])
	switch {
	case err != nil:
		return file, err
	case there: // its writer has stored it meanwhile
		return file, errRewound
	}
	return state.Missing[i], nil
}

// leaveToRecovery hands over the backlog of a partition, because its oldest records have waited for longer than the
// deadline. All recovery nodes share that work, while the lane continues at the end of raw.
func (l *Lane) leaveToRecovery(ctx context.Context, p record.Partition, g *progress, gap record.Span) error {
	l.mu.Lock()
	to, released := g.raw.To, l.mu.released
	l.mu.Unlock()
	if l.opt.Ranges != nil {
		if err := l.opt.Ranges.HandOver(ctx, p, to); err != nil {
			return ofRanges(err)
		}
	}
	if !released { // otherwise the log already says that the backlog stays in raw
		l.opt.Log.Info("sink lag exceeds its deadline; the backlog is shared among all recovery nodes", "sink", l.opt.Name, "partition", p.String(), "from", gap.From, "to", to)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	g.from = to
	return nil
}

// fits reports whether the lane takes a batch out of raw though it exceeds the queue. A reserved file
// is written whole, however large it is. And no load is closed for size before the lane is tight, so
// a large record would wait for its age. The mutex is held.
func (l *Lane) fits(o *Offered) bool {
	return !l.mu.released && len(l.mu.queue) == 0 && (!o.file.Empty() || !l.tight())
}

// queueBlock queues a block of raw in pieces. After a large block it waits until the lane has consumed
// them, because each piece keeps the whole block in memory.
func (l *Lane) queueBlock(ctx context.Context, g *progress, s section, b *record.Batch, leave func(int64, record.ID) bool) error {
	l.noteBlock(b.Bytes)
	left := b.Bytes
	l.charge(left)
	defer func() { l.charge(-left) }()
	for piece := range b.Retain().Pieces(max(l.readAhead()/2, 1), 0) {
		o := NewOffered(piece, time.Time{}, s.ids)
		o.file, o.since = s.file, s.stored
		o.leaveOut(leave)
		err := l.await(ctx, b.Partition, g, s.era, func() bool { return l.pull(g, o) })
		size := piece.Bytes
		piece.Release()
		if err != nil {
			return err
		}
		left -= size
	}
	return l.await(ctx, b.Partition, g, s.era, func() bool { return b.Bytes <= l.large() || g.ahead == 0 })
}

// pull queues a piece of a block if the lane has room. Its bytes are charged already. The mutex is held.
func (l *Lane) pull(g *progress, o *Offered) bool {
	if g.ahead >= l.readAhead() || !l.room(0) && !l.fits(o) {
		return false
	}
	l.mu.working -= o.Batch.Bytes
	l.take(o, g)
	if o.Batch.Next >= g.raw.To {
		l.review(o.Batch.Partition) // from here on batches are taken from memory
	}
	return true
}

// await calls try with the mutex held until it succeeds, or the turn is over.
func (l *Lane) await(ctx context.Context, p record.Partition, g *progress, era int, try func() bool) error {
	for {
		changed := l.reads.next()
		l.mu.Lock()
		over := l.mu.progress[p] != g || g.era != era || l.mu.draining
		done := !over && try()
		l.mu.Unlock()
		switch {
		case over:
			return errRewound
		case done:
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
