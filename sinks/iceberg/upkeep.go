package iceberg

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks"
)

// upkeep compacts and expires in the background, one table at a time, so that it delays no receipt.
type upkeep struct {
	ctx    context.Context
	cancel context.CancelFunc
	turn   sync.Mutex

	mu        sync.Mutex // orders schedule, Maintain and stop
	suspended bool       // by Maintain
	running   sync.WaitGroup
}

// tableUpkeep is guarded by the table's mutex.
type tableUpkeep struct {
	scheduled bool
	examined  int64     // the table's sequence number at the last search for small files
	notBefore time.Time // after a failure
	warned    map[string]time.Time
}

const (
	compactEvery  = 4 // snapshots
	upkeepBackoff = 30 * time.Second
	warnEvery     = 10 * time.Minute
)

func (u *upkeep) init() { u.ctx, u.cancel = context.WithCancel(context.Background()) }

func (u *upkeep) stop() {
	u.mu.Lock()
	u.cancel()
	u.mu.Unlock()
	u.running.Wait()
}

// cleanupContext allows for deleting unused files when the work that made them was cancelled.
func cleanupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 2*time.Second)
}

// schedule starts what is due after a load was committed.
func (u *upkeep) schedule(v *view) {
	t, due := v.table, v.expiryDue() || v.purgeDue()
	u.mu.Lock()
	defer u.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	compact := v.mayCompact() && (v.meta.LastSequenceNumber < t.upkeep.examined || v.meta.LastSequenceNumber >= t.upkeep.examined+compactEvery)
	if !due && !compact || t.upkeep.scheduled || time.Now().Before(t.upkeep.notBefore) || u.suspended || u.ctx.Err() != nil {
		return
	}
	if t.upkeep.scheduled = true; compact {
		t.upkeep.examined = v.meta.LastSequenceNumber
	}
	u.running.Go(func() {
		u.turn.Lock()
		err := v.maintain(u.ctx, compact)
		u.turn.Unlock()
		if err != nil && u.ctx.Err() == nil {
			t.warn("Iceberg table maintenance failed; retrying after a later commit", err)
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.upkeep.scheduled = false; err != nil {
			t.upkeep.notBefore = time.Now().Add(upkeepBackoff)
		}
	})
}

var _ sinks.Maintainer = (*Sink)(nil)

// Maintain implements sinks.Maintainer for the tables that the sink has read or written.
func (s *Sink) Maintain(ctx context.Context) (err error) {
	s.upkeep.suspend(true)
	defer s.upkeep.suspend(false)
	if err := s.upkeep.wait(ctx); err != nil {
		return err
	}
	for _, t := range s.allTables() {
		if t.known() != nil {
			err = errors.Join(err, t.failure("maintain", t.maintainNow(ctx)))
		}
	}
	return err
}

// maintainNow loads the table again, since other writers may have deleted the files of the known version.
func (t *table) maintainNow(ctx context.Context) error {
	v, err := t.load(ctx)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return v.maintain(ctx, v.mayCompact())
}

func (u *upkeep) suspend(on bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.suspended = on
}

// wait waits for the background work. If ctx ends first, it cancels that work permanently.
func (u *upkeep) wait(ctx context.Context) error {
	defer context.AfterFunc(ctx, u.cancel)()
	u.running.Wait()
	return ctx.Err()
}

// mayCompact is false if compaction is off, or the table's summary shows too few files and no hidden rows.
func (v *view) mayCompact() bool {
	current := v.meta.Current()
	if !v.sink.config.Compact || current == nil {
		return false
	}
	files, err := strconv.Atoi(current.Summary["total-data-files"])
	return err != nil || files >= compactAt || v.deletedKeys != nil && current.Summary["total-position-deletes"] != "0"
}

// expiryDue lets a tenth more snapshots accumulate than are kept, since expiry takes two commits of its own.
func (v *view) expiryDue() bool {
	if !v.mayExpire() {
		return false
	}
	ids, err := v.outdated()
	if err != nil {
		v.warn("cannot expire Iceberg snapshots", err)
	}
	return len(ids) >= max(1, v.sink.config.Snapshots.Keep/10)
}

func (v *view) purgeDue() bool {
	for key := range v.meta.Properties {
		if strings.HasPrefix(key, purgePrefix) {
			return v.mayExpire()
		}
	}
	return false
}

func (v *view) maintain(ctx context.Context, compact bool) (err error) {
	if v.expiryDue() {
		err = v.expire(ctx, (*view).outdated)
	}
	if v.expiryDue() || v.purgeDue() {
		err = errors.Join(err, v.purge(ctx))
	}
	if !compact {
		return err
	}
	if failed := v.known().compact(ctx); !errors.Is(failed, snapshots.ErrNotLive) { // another node was faster
		err = errors.Join(err, failed)
	}
	return err
}

// warn logs a problem that does not stop the sink, at a limited rate.
func (t *table) warn(message string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.upkeep.warned == nil {
		t.upkeep.warned = map[string]time.Time{}
	}
	if last, ok := t.upkeep.warned[message]; !ok || time.Since(last) > warnEvery {
		t.upkeep.warned[message] = time.Now()
		t.sink.deps.Log.Warn(message, "error", t.failure("maintain", err).Error())
	}
}
