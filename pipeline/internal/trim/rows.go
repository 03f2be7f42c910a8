package trim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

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
	lingering expiry.Lingering
	uncounted error // why lingering is incomplete
}

// newRowExpiry returns nil if the rows of a sink do not expire.
func (t *Trimmer) newRowExpiry(k Sink) *rowExpiry {
	if k.Retain == 0 {
		return nil
	}
	coverage := func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
		if set, known := k.Lane.Coverage(p); known {
			return set, nil
		}
		return k.Sink.Coverage(ctx, p) // such as that of a deleted topic
	}
	return &rowExpiry{lane: k.Lane, worker: expiry.Worker{Floors: t.floorsOf(k), Raw: t.opt.Raw, Sink: k.Sink, Retain: k.Retain, Coverage: coverage}}
}

func (t *Trimmer) floorsOf(k Sink) expiry.Store {
	return expiry.Store{Bucket: t.opt.Bucket, Stream: t.opt.Stream, Sink: k.Lane.Name()}
}

// expiresRows reports whether a table sink has the option retain.
func (t *Trimmer) expiresRows() bool {
	return slices.ContainsFunc(t.opt.Sinks, func(k Sink) bool { return k.Retain > 0 })
}

// ExpireRows deletes the old rows of sink i. It returns when ctx ends, or at once if the rows do not expire.
func (t *Trimmer) ExpireRows(ctx context.Context, i int) {
	e := t.expiries[i]
	if e == nil {
		return
	}
	t.repeat(ctx, expiry.Pause(e.worker.Retain), "row retention failed; retrying", func() error {
		if err := t.expiryRound(ctx, e); err != nil {
			return fmt.Errorf("sink %s: %w", e.lane.Name(), err)
		}
		return t.countLingering(ctx, e)
	})
}

// expirable returns the partitions that a round may work on. There are none while the sink is paused or not yet open,
// or while an apply or a rebuild is running.
func (t *Trimmer) expirable(ctx context.Context, e *rowExpiry) (map[record.Partition]record.Span, error) {
	paused, _ := e.lane.Paused()
	if paused || !e.lane.Reached() || t.opt.Session.Progress().Applying {
		return nil, nil
	}
	return t.opt.Owned(ctx)
}

// expiryRound deletes the rows that have expired.
func (t *Trimmer) expiryRound(ctx context.Context, e *rowExpiry) error {
	e.running.Lock()
	defer e.running.Unlock()
	owned, err := t.expirable(ctx, e)
	if len(owned) == 0 {
		return err
	}
	result, err := e.worker.Round(ctx, owned)
	if result.Rows > 0 {
		t.opt.Log.Info("retention deleted expired rows", "sink", e.lane.Name(), "rows", result.Rows)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failure = err
	if result.ArrivedExpired && time.Since(e.arrivedAt) > arrivedExpiredFor {
		t.opt.Log.Warn(arrivedExpired, "sink", e.lane.Name())
		e.arrivedAt = time.Now()
	}
	return err
}

// countLingering updates the number of old rows that no round can delete yet, for the status.
func (t *Trimmer) countLingering(ctx context.Context, e *rowExpiry) error {
	owned, err := t.expirable(ctx, e)
	if err != nil {
		return err
	}
	var found expiry.Lingering
	if len(owned) > 0 {
		found, err = e.worker.Lingering(ctx, owned)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lingering = found
	e.uncounted = err
	return nil
}

// Warnings describes the problems with the row retention of sink i, for its status.
func (t *Trimmer) Warnings(i int) (all []string) {
	e := t.expiries[i]
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.failure != nil {
		all = append(all, "expired rows were not deleted: "+apply.ReasonOf(e.failure))
	}
	if e.lingering.Rows > 0 {
		all = append(all, e.lingering.Describe("twgd forget --stream "+t.opt.Label))
	}
	if e.uncounted != nil {
		all = append(all, "rows that are older than retain were not counted: "+apply.ReasonOf(e.uncounted))
	}
	if time.Since(e.arrivedAt) <= arrivedExpiredFor {
		all = append(all, arrivedExpired)
	}
	return all
}
