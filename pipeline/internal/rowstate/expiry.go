package rowstate

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
)

// Expiry describes the rows that the option retain has given up in a table sink. A nil or zero value has none.
type Expiry struct {
	floors expiry.Floors
	period time.Duration // in effect; 0 if no more rows are deleted
	at     time.Time     // when it was read
}

func (s Sink) floors() expiry.Store {
	return expiry.Store{Bucket: s.Bucket, Stream: s.Stream, Sink: s.Name}
}

// Expiry reads the floors of a table sink. They stay in effect even if retain, the configured period, is 0 again.
func (s Sink) Expiry(ctx context.Context, retain time.Duration) (Expiry, error) {
	store := s.floors()
	floors, err := store.Load(ctx)
	if len(floors) == 0 || err != nil {
		return Expiry{}, err
	}
	period, err := store.Period(ctx, retain)
	return Expiry{floors: floors, period: period, at: time.Now()}, err
}

// Floor returns the offset below which rows are neither missed nor written again.
func (e *Expiry) Floor(p record.Partition) int64 {
	if e == nil {
		return 0
	}
	return e.floors.Highest(p)
}

// Deleting returns the offset below which the sink's remaining rows are about to be deleted. It is less than Floor
// after the period was extended or removed.
func (e *Expiry) Deleting(p record.Partition) int64 { return e.expiredFor(p, 0) }

// Overdue is Deleting for the rows that two rounds of expiry should have deleted.
func (e *Expiry) Overdue(p record.Partition) int64 {
	const leastGrace = time.Minute // the first round of a node is that late
	if e == nil {
		return 0
	}
	return e.expiredFor(p, max(2*expiry.Pause(e.period), leastGrace))
}

func (e *Expiry) expiredFor(p record.Partition, grace time.Duration) int64 {
	if e == nil || e.period == 0 {
		return 0
	}
	return e.floors.OlderThan(p, e.at.Add(-e.period-grace))
}
