package intake

import (
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Gate is a sink whose coverage limits the positions that are committed to the source; see pipeline.Gate.
type Gate interface {
	Durable(p record.Partition) (int64, bool)
	Flush(p record.Partition)
	Moved() <-chan struct{}
}

// gated limits a position to what the gate has made durable. It returns false if that is nothing new.
func (c *ingest) gated(p record.Partition, position int64) (int64, bool) {
	if c.opt.Gate == nil {
		return position, true
	}
	durable, known := c.opt.Gate.Durable(p)
	position = min(position, durable)
	last, committed := c.points.LastCommitted(p)
	return position, known && (!committed || position > last)
}

// gateMoved commits at once if a sender, a revocation or the shutdown waits for the new position.
func (c *ingest) gateMoved(now time.Time) {
	if c.traits.Prompt || len(c.releasing) > 0 || !c.leaving.IsZero() {
		c.commitSoon(now)
	}
}

// undurable reports whether the gate lacks records of p that were given to it.
func (c *ingest) undurable(p *partition) bool {
	if c.opt.Gate == nil || p.head.Last < 0 {
		return false
	}
	durable, known := c.opt.Gate.Durable(p.id)
	return !known || durable < p.tracker.Position()
}
