package trim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/retention"
)

// ExpireFiles deletes the old files of sinks that keep files for a time. It returns when ctx ends, or at once if there
// is no such sink.
func (t *Trimmer) ExpireFiles(ctx context.Context) {
	if every := t.expireEvery(); every > 0 {
		t.repeat(ctx, every, "sink retention failed; retrying", func() error { return t.expireAll(ctx) })
	}
}

// expireEvery returns the longest pause between two rounds of ExpireFiles, or 0 if no sink deletes files.
func (t *Trimmer) expireEvery() time.Duration {
	var ages []time.Duration
	for _, k := range t.opt.Sinks {
		if e := ability.Of(k.Sink).Expirer; e != nil {
			ages = append(ages, e.Keeps())
		}
	}
	return retention.Every(ages...)
}

// expireAll is one round of ExpireFiles.
func (t *Trimmer) expireAll(ctx context.Context) error {
	return t.eachOwned(ctx, func(p record.Partition) error { return t.expirePartition(ctx, p) })
}

// expirePartition deletes the oldest files of a partition from sinks that keep files for a time. Raw records
// the expiry first, so that a deleted file is never taken for a lost one.
func (t *Trimmer) expirePartition(ctx context.Context, p record.Partition) error {
	for _, k := range t.opt.Sinks {
		sink := ability.Of(k.Sink).Expirer
		if sink == nil || sink.Keeps() == 0 {
			continue
		}
		below, err := sink.WrittenBefore(ctx, p, time.Now().Add(-sink.Keeps()))
		if err == nil && below > 0 {
			below, err = k.Lane.Ranges().Expire(ctx, p, below)
		}
		if err == nil && below > 0 {
			err = errors.Join(sink.Drop(ctx, p, below), k.Tap.ExpireEmpty(ctx, p, below))
		}
		if err != nil {
			return fmt.Errorf("sink %s: %w", k.Lane.Name(), err)
		}
	}
	return nil
}
