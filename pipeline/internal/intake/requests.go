package intake

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
)

// Other goroutines reach the state of the ingest loop only through requests, which the loop runs
// between two events.

// call runs f in the ingest loop and waits for it. It returns false if the loop or ctx ends first.
func (s *Intake) call(ctx context.Context, f func(*ingest)) bool {
	done := make(chan struct{})
	select {
	case s.ask <- func(c *ingest) { defer close(done); f(c) }:
		<-done
		return true
	case <-s.end:
	case <-ctx.Done():
	}
	return false
}

// SetFlush changes when commits to raw are made. The sizes are those for a budget of so many bytes.
func (s *Intake) SetFlush(f Flush, budget int64) {
	select {
	case s.ask <- func(c *ingest) {
		c.configured.Flush, c.configured.Budget = f, budget
		c.scaleFlush()
		for _, p := range c.parts {
			c.plan(p)
		}
	}:
	case <-s.end:
	}
}

// FlushAt stores the open segments now if every partition has been read up to its end. Waiting for all
// of them lets raw store them in one object.
func (s *Intake) FlushAt(ctx context.Context, ends map[record.Partition]int64) {
	s.call(ctx, func(c *ingest) {
		for id, end := range ends {
			if p := c.parts[id]; p == nil || p.tracker.End() < end {
				return
			}
		}
		for id, end := range ends {
			if p := c.parts[id]; len(p.open) > 0 && p.open[0].batch.First < end {
				p.early = true
				c.plan(p)
			}
		}
	})
}

// Assigned lists the assigned partitions, with the range that raw has of each. It returns nil if
// the ingest loop has ended.
func (s *Intake) Assigned(ctx context.Context) map[record.Partition]record.Span {
	done := make(chan map[record.Partition]record.Span, 1)
	ask := func(c *ingest) {
		out := make(map[record.Partition]record.Span, len(c.parts))
		for id, p := range c.parts {
			out[id] = record.Span{From: p.head.Genesis, To: p.tracker.Position()}
		}
		done <- out
	}
	select {
	case s.ask <- ask:
		return <-done
	case <-s.end:
	case <-ctx.Done():
	}
	return nil
}

// Trim tells the lanes that raw has a partition from an offset on.
func (s *Intake) Trim(ctx context.Context, p record.Partition, first int64) {
	s.call(ctx, func(c *ingest) {
		c.genesis.Store(p, first)
		if part := c.parts[p]; part != nil {
			part.head.Genesis = max(part.head.Genesis, first)
		}
		for _, l := range c.opt.Lanes {
			l.Trim(p, first)
		}
	})
}

// Accept makes the next assignment of p continue at next, whatever the log had there before. The
// leader epoch in raw is not passed on, so the source does not compare the log by it.
func (s *Intake) Accept(ctx context.Context, p record.Partition, next int64) {
	s.call(ctx, func(c *ingest) { // so that the status does not show the hold and the end of before
		c.accepted.Store(p, next)
		delete(c.held, p)
		delete(c.ends, p)
	})
}

// FillUnread makes the lanes fill the partitions that the node owns and does not read, and stops that
// for those that it owned before and has lost.
func (s *Intake) FillUnread(ctx context.Context, before, owned map[record.Partition]record.Span) {
	s.call(ctx, func(c *ingest) { c.fillUnread(before, owned) })
}

// fillUnread runs in the ingest loop, so that it cannot undo an assignment.
func (c *ingest) fillUnread(before, owned map[record.Partition]record.Span) {
	for _, l := range c.opt.Lanes {
		if c.opt.Gate != nil { // there is nothing to fill from, but erasure needs the coverage
			for p := range owned {
				l.Adopt(p)
			}
			return
		}
		for p := range before {
			if _, still := owned[p]; !still && c.parts[p] == nil {
				l.Revoked(p)
			}
		}
		for p, span := range owned {
			if c.parts[p] == nil {
				l.Extend(p, span)
			}
		}
	}
}
