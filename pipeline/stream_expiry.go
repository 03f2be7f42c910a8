package pipeline

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// This file connects table sinks that have the option retain to package expiry.

const (
	arrivedExpired = "records were older than retain when they arrived, so their rows are deleted at once; check their timestamps"
	// arrivedExpiredFor is how long the status shows that warning.
	arrivedExpiredFor = 24 * time.Hour
)

// rowExpiry deletes the old rows of one sink.
type rowExpiry struct {
	lane *lane.Lane

	running guard.LongLock // held during a round
	worker  expiry.Worker

	mu        sync.Mutex
	failure   error     // of the last round
	arrivedAt time.Time // of the last round that has found records which arrived expired
}

// expiresRows reports whether a table sink has the option retain.
func (s *Config) expiresRows() bool {
	return slices.ContainsFunc(s.Sinks, func(c SinkConfig) bool { return ability.RowRetention(c.Options) > 0 })
}

func (s *Config) floorsOf(bucket objstore.Bucket, sink string) expiry.Store {
	return expiry.Store{Bucket: bucket, Stream: s.Name, Sink: sink}
}

// rowExpiries returns the value of openStream.expiries.
func (s *Stream) rowExpiries(o *openStream) []*rowExpiry {
	all := make([]*rowExpiry, len(o.lanes))
	for i, l := range o.lanes {
		retain := ability.RowRetention(s.cfg.Sinks[i].Options)
		if retain == 0 {
			continue
		}
		coverage := func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
			if set, known := l.Coverage(p); known {
				return set, nil
			}
			return o.sinks[i].Coverage(ctx, p) // such as that of a deleted topic
		}
		all[i] = &rowExpiry{lane: l, worker: expiry.Worker{Floors: s.cfg.floorsOf(o.bucket, l.Name()), Raw: o.raw, Sink: o.sinks[i], Retain: retain, Coverage: coverage}}
	}
	return all
}

// expireRows runs the rounds of one sink until ctx ends.
func (s *Stream) expireRows(ctx context.Context, o *openStream, e *rowExpiry) {
	s.repeat(ctx, firstTrim, expiry.Pause(e.worker.Retain), "row retention failed; retrying", func() error {
		if err := s.expiryRound(ctx, o, e); err != nil {
			return fmt.Errorf("sink %s: %w", e.lane.Name(), err)
		}
		return nil
	})
}

// expiryRound does nothing while the sink is paused or not yet open, or while an apply or a rebuild is running.
func (s *Stream) expiryRound(ctx context.Context, o *openStream, e *rowExpiry) error {
	e.running.Lock()
	defer e.running.Unlock()
	paused, _ := e.lane.Paused()
	if paused || !e.lane.Reached() || o.session.Progress().Applying {
		return nil
	}
	owned, err := o.checkOwned(ctx)
	if len(owned) == 0 {
		return err
	}
	result, err := e.worker.Round(ctx, owned)
	if result.Rows > 0 {
		s.log.Info("retention deleted expired rows", "sink", e.lane.Name(), "rows", result.Rows)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failure = err
	if result.ArrivedExpired && time.Since(e.arrivedAt) > arrivedExpiredFor {
		s.log.Warn(arrivedExpired, "sink", e.lane.Name())
		e.arrivedAt = time.Now()
	}
	return err
}

// warnings returns those for the sink's status. e may be nil.
func (e *rowExpiry) warnings() (all []string) {
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.failure != nil {
		all = append(all, "expired rows were not deleted: "+apply.ReasonOf(e.failure))
	}
	if time.Since(e.arrivedAt) <= arrivedExpiredFor {
		all = append(all, arrivedExpired)
	}
	return all
}

// recordRetention stores a configured period that needs no consent: a longer one, or that of a sink without rows.
// A later edit back to a shorter period then needs consent again.
func (s *Stream) recordRetention(ctx context.Context, o *openStream, k *change.Sink) error {
	if k.Keeps == k.Retain {
		return nil
	}
	if k.ShortensRetention() {
		written, err := o.mayHaveWritten(ctx, k)
		if written || err != nil {
			return err
		}
	}
	return s.cfg.forApply().Changes(o.bucket).AcceptRetention(ctx, k.Name, k.Keeps)
}

// mayHaveWritten also asks raw, because early releases did not store the settings of a sink.
func (o *openStream) mayHaveWritten(ctx context.Context, k *change.Sink) (bool, error) {
	if len(k.Written)+len(k.Corrupt) > 0 {
		return true, nil
	}
	partitions, err := o.raw.Chains(ctx)
	for _, p := range partitions {
		if state, err := o.raw.SinkState(ctx, p, k.Name); state != "" || err != nil {
			return true, err
		}
	}
	return false, err
}
