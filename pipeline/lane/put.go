package lane

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// This file serves a stream without raw. Its batches wait for the lane instead of being left behind.

// ErrNotFilled means that the lane does not fill a partition at this offset: it was revoked.
var ErrNotFilled = errors.New("the partition is no longer assigned")

// Put queues a batch as soon as the lane has everything before it, and room for it. It returns the
// offset that the lane expects next. taken is false if an earlier call has put the batch's first offset.
func (l *Lane) Put(ctx context.Context, b *record.Batch) (next int64, taken bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.putting++
	defer func() { l.mu.putting-- }()
	for {
		g := l.mu.progress[b.Partition]
		if g == nil || b.First > g.raw.To || l.mu.draining {
			return 0, false, ErrNotFilled
		}
		if b.First < g.raw.To {
			return g.raw.To, false, nil
		}
		if g.ids == nil {
			g.ids = NewIDs(b.Partition)
		}
		o := NewOffered(b, time.Now(), g.ids)
		if l.coverageOf(b.Partition).known && !g.behind && !g.table.suspended() && (l.room(b.Bytes) || l.fits(o)) {
			l.extend(b.Partition, g, b.Span(), o.Stored)
			l.take(o, nil)
			return b.Next, true, nil
		}
		if err := l.waitForChange(ctx); err != nil {
			return g.raw.To, false, err
		}
	}
}

// waitForChange releases the mutex until room, coverage or progress may have changed.
func (l *Lane) waitForChange(ctx context.Context) error {
	changed := l.reads.next()
	l.mu.Unlock()
	defer l.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// wakePutters ends the wait of Put and Await. The mutex is held.
func (l *Lane) wakePutters() {
	if l.mu.putting > 0 {
		l.reads.notify()
	}
}

// Learn asks the sink for its coverage of p, and waits for the answer through any outage.
func (l *Lane) Learn(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	l.mu.Lock()
	c := l.coverageOf(p)
	c.known = false
	c.overtake()
	l.mu.Unlock()
	return l.Await(ctx, p, record.Span{})
}

// Await waits until the sink is known to cover s, and returns its coverage of p.
func (l *Lane) Await(ctx context.Context, p record.Partition, s record.Span) (record.SpanSet, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.putting++
	defer func() { l.mu.putting-- }()
	for c := l.coverageOf(p); ; {
		if c.known && (s.Empty() || c.set.Covers(s)) {
			return c.set.Clone(), nil
		}
		if !c.known {
			c.live, l.mu.assigned = true, true
			wake(l.wake)
		}
		if err := l.waitForChange(ctx); err != nil {
			return record.SpanSet{}, err
		}
	}
}

// Flush commits the rows of p that the lane has, without waiting for the roll age.
func (l *Lane) Flush(p record.Partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.flush[p] = l.mu.offered
	wake(l.wake)
}

// Given returns the offsets of p that the lane is responsible for, or false if it does not fill p.
func (l *Lane) Given(p record.Partition) (record.Span, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.progress[p]; g != nil {
		return g.raw, true
	}
	return record.Span{}, false
}
