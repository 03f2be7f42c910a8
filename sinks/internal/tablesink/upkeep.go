package tablesink

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/sinks"
)

const (
	upkeepBackoff = 30 * time.Second
	warnEvery     = 10 * time.Minute

	// tablesInUpkeep is how many tables are maintained at a time. The upkeep of a small table mostly waits for requests.
	tablesInUpkeep = 4
	// smallMerge is the size of the files up to which a merge needs so little memory that it may run beside others.
	smallMerge = 2 << 20
)

// Upkeep maintains the tables of a sink in the background, a few at a time, so that it delays no receipt. It is safe
// for concurrent use.
type Upkeep struct {
	// Suspect is told of a table whose maintenance has failed, perhaps because it is damaged. It may be nil, and is set before any work.
	Suspect func(Table)

	deps    *sinks.Deps
	format  string // of the tables, for messages
	ctx     context.Context
	cancel  context.CancelFunc
	slots   chan struct{}  // has an element for each table that is being maintained
	now     guard.LongLock // held by Now
	merging guard.LongLock // held during a large merge
	running sync.WaitGroup

	mu        sync.Mutex
	suspended bool
	started   map[Table]bool
	failed    map[Table]time.Time
	warned    map[warning]time.Time
}

type warning struct {
	table   Table
	message string
}

// NewUpkeep returns an Upkeep for tables of a format, such as Iceberg. The caller must stop it.
func NewUpkeep(deps *sinks.Deps, format string) *Upkeep {
	u := &Upkeep{deps: deps, format: format, started: map[Table]bool{}, failed: map[Table]time.Time{}, warned: map[warning]time.Time{}}
	u.slots = make(chan struct{}, tablesInUpkeep)
	u.ctx, u.cancel = context.WithCancel(context.Background())
	return u
}

// Inherit gives the background work the values of ctx, such as its network, but not its deadline. It must be called
// before the other methods.
func (u *Upkeep) Inherit(ctx context.Context) {
	u.cancel()
	u.ctx, u.cancel = context.WithCancel(context.WithoutCancel(ctx))
}

// Start runs work in the background and returns true, unless earlier work on the table is unfinished or has just failed.
func (u *Upkeep) Start(t Table, work func(context.Context) error) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.started[t] || time.Since(u.failed[t]) < upkeepBackoff || u.suspended || u.ctx.Err() != nil {
		return false
	}
	u.started[t] = true
	u.running.Go(func() {
		u.slots <- struct{}{}
		err := work(u.ctx)
		<-u.slots
		if err != nil && u.ctx.Err() == nil {
			u.Warn(t, u.format+" table maintenance failed; retrying after a later commit", err)
			u.Failed(t, err)
		}
		u.mu.Lock()
		defer u.mu.Unlock()
		if delete(u.started, t); err != nil {
			u.failed[t] = time.Now()
		}
	})
	return true
}

// Failed raises a suspicion if maintenance or an erasure has met a missing or corrupt file.
func (u *Upkeep) Failed(t Table, err error) {
	if u.Suspect != nil && err != nil && (errors.Is(err, objstore.ErrNotFound) || t.Failure("maintain", err).Kind == sinks.Blocked) {
		u.Suspect(t)
	}
}

// Started reports whether work on a table is waiting or running.
func (u *Upkeep) Started(t Table) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.started[t]
}

// Now waits for the background work, and calls work in its place. If ctx ends first, it cancels that work permanently.
func (u *Upkeep) Now(ctx context.Context, work func() error) error {
	u.Suspend(true)
	defer u.Suspend(false)
	stop := context.AfterFunc(ctx, u.cancel)
	u.Wait()
	if stop(); ctx.Err() != nil {
		return ctx.Err()
	}
	u.now.Lock()
	defer u.now.Unlock()
	return work()
}

// BeginMerge waits until files of a total size may be merged. Large merges run one at a time, because each may take the
// memory for sorting. The caller must call end.
func (u *Upkeep) BeginMerge(bytes int64) (end func()) {
	if bytes <= smallMerge {
		return func() {}
	}
	u.merging.Lock()
	return u.merging.Unlock
}

// Suspend sets whether Start refuses all work.
func (u *Upkeep) Suspend(on bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.suspended = on
}

// Wait waits for the work that was started.
func (u *Upkeep) Wait() { u.running.Wait() }

// Stop cancels the background work, and waits for it.
func (u *Upkeep) Stop() {
	u.mu.Lock()
	u.cancel()
	u.mu.Unlock()
	u.Wait()
}

// Warn logs a problem that does not stop the sink, at a limited rate.
func (u *Upkeep) Warn(t Table, message string, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if w := (warning{t, message}); time.Since(u.warned[w]) > warnEvery {
		u.warned[w] = time.Now()
		u.deps.Log.Warn(message, "error", t.Failure("maintain", err).Error())
	}
}
