package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// fillAll fills the windows of one search, until the round is over.
func (a *Agent) fillAll(ctx context.Context, due []window) (more bool, err error) {
	f := a.newFlight(ctx, false)
	for some := range slices.Chunk(due, mostLeases) {
		f.write(some)
		if f.stopped || f.cut {
			break
		}
	}
	if errors.Is(f.err, errClaims) {
		a.takeBack(due)
	}
	a.rest(ctx, time.Since(f.begun))
	return f.continues(), f.err
}

// continues reports whether the next round should follow at once. After a round that has written all of its windows,
// lanes may have left further ones.
func (f *flight) continues() bool {
	if f.err == nil {
		return !f.stopped && (f.cut || f.wrote)
	}
	return !f.stopped && f.cut && f.wrote
}

// flightTime is how long a round leases further windows, before gaps are searched again. Nothing is read during a round's last
// commit and the next search, so a shorter time would slow a long backlog down.
const flightTime = 30 * time.Second

// mostLeases is how many windows are given to the lane together. Small ones may all be leased at once, and share a commit.
const mostLeases = 64

// flight leases windows as the lane gets to them, and ends each lease when the lane has ended its window. It decides from
// the failures so far which windows to skip.
type flight struct {
	a     *Agent
	ctx   context.Context
	again bool // write even if the sink has the rows; for Force
	begun time.Time
	limit time.Duration // after which no further window is leased

	// lock guards the fields below while the lane is writing. It is held during calls to the cluster, so that the windows
	// of an ordered sink agree on their lease.
	lock    guard.LongLock
	leases  map[string]*sharedLease
	flying  []*leasedWindow // in the order of their leases
	bad     map[record.Partition]bool
	refused map[string]bool // topics
	stopped bool            // a failure concerns all windows
	cut     bool            // windows were skipped because the round is over
	wrote   bool
	err     error
}

// sharedLease is the lease of one window, or of several in one partition of an ordered sink.
type sharedLease struct {
	*lease.Held
	users int
}

// leasedWindow is a window with its lease.
type leasedWindow struct {
	window
	lease  *sharedLease    // nil unless the window is in flight
	ctx    context.Context // ends with the lease
	cancel func()
}

func (a *Agent) newFlight(ctx context.Context, again bool) *flight {
	return &flight{a: a, ctx: ctx, again: again, begun: time.Now(), limit: time.Duration(float64(flightTime) * a.share()),
		leases: map[string]*sharedLease{}, bad: map[record.Partition]bool{}, refused: map[string]bool{}}
}

// write has the lane write some windows, and returns when none is in flight.
func (f *flight) write(windows []window) {
	all := make([]lane.Window, len(windows))
	for i, w := range windows {
		leased := &leasedWindow{window: w}
		all[i] = lane.Window{Partition: w.p, Span: w.s,
			Begin: func() context.Context { return f.begin(leased) },
			End:   func(err error) { f.end(leased, done, err) }}
	}
	err := f.a.opt.Lane.BackfillAll(f.ctx, all)
	if err == nil {
		return
	}
	for len(f.flying) > 0 {
		f.end(f.flying[0], done, err)
	}
	f.stopped = true
	if f.err == nil && (f.again || !errors.Is(err, lane.ErrPaused)) {
		f.err = windows[0].failure(err)
	}
}

// begin implements lane.Window.Begin. It asks the sink once more, because another agent may have filled the window since
// the search.
func (f *flight) begin(w *leasedWindow) context.Context {
	if !f.admit(w) {
		return nil
	}
	if f.again {
		return w.ctx
	}
	there, err := f.a.opt.Lane.Holds(w.ctx, w.p, w.s)
	if err != nil || there {
		f.end(w, covered, err)
		return nil
	}
	return w.ctx
}

// admit reports whether a window is to be written, and leases it unless it is in flight already.
func (f *flight) admit(w *leasedWindow) bool {
	f.lock.Lock()
	defer f.lock.Unlock()
	unwanted := f.stopped || f.bad[w.p] || f.refused[w.p.Topic]
	switch {
	case unwanted && w.lease != nil:
		f.land(w, false)
		return false
	case unwanted:
		return false
	case w.lease != nil:
		return true
	case f.again:
		return f.acquire(w)
	case time.Since(f.begun) > f.limit || f.a.paused():
		f.cut = true
		return false
	case f.a.isHeld(w.window):
		f.leave(w)
		return false
	}
	return f.acquire(w)
}

// acquire puts a window in flight. It returns false if another process holds the lease. The lock is held.
func (f *flight) acquire(w *leasedWindow) bool {
	name := f.a.claimName(w.window)
	shared := f.leases[name]
	if shared == nil {
		asking, cancel := context.WithTimeout(f.ctx, leaseTimeout)
		defer cancel()
		held, ok, err := f.a.opt.Leases.Try(asking, windowLeasePrefix+name, windowLease)
		if err != nil {
			f.noteFailure(w, fmt.Errorf("%w: %w", errClaims, err))
			return false
		}
		if !ok {
			f.skipFor(w, heldFor)
			f.leave(w)
			return false
		}
		shared = &sharedLease{Held: held}
		f.leases[name] = shared
	}
	shared.users++
	ctx, cancel := context.WithTimeout(f.ctx, windowTimeout)
	unlink := context.AfterFunc(shared.Context(), cancel)
	w.lease = shared
	w.ctx = ctx
	w.cancel = func() { unlink(); cancel() }
	f.flying = append(f.flying, w)
	f.showWorking()
	return true
}

// end ends the flight of a window. success is its result if err is nil. If the lease was lost before the window was
// written, the window is left to the next holder, which is no error.
func (f *flight) end(w *leasedWindow, success string, err error) {
	a := f.a
	f.lock.Lock()
	defer f.lock.Unlock()
	untrusted := w.lease.Context().Err() != nil
	expired := f.land(w, err == nil)
	how := success
	switch {
	case err != nil && untrusted && f.ctx.Err() == nil:
		how = lost
		a.opt.Log.Info("recovery lease lost; another node will finish the window", "window", w.String())
		f.leave(w)
	case err != nil:
		how = failed
		f.noteFailure(w, err)
	case expired && success == done: // the next holder writes the same rows, and each still exists only once
		how = stale
		a.opt.Log.Warn("recovery window finished after its lease expired; no rows were duplicated", "window", w.String())
	}
	if err == nil {
		f.noteWritten(w, success)
	}
	a.opt.Metrics.window(a.opt.Stream, a.opt.Lane.Name(), how)
}

// land takes a window out of flight, and ends its lease unless another window uses that. It reports whether the lease of a
// complete window had expired. The lock is held.
func (f *flight) land(w *leasedWindow, complete bool) (expired bool) {
	shared := w.lease
	w.lease = nil
	w.cancel()
	f.flying = slices.DeleteFunc(f.flying, func(other *leasedWindow) bool { return other == w })
	f.showWorking()
	shared.users--
	if shared.users > 0 {
		return false
	}
	delete(f.leases, f.a.claimName(w.window))
	giving, stop := context.WithTimeout(context.WithoutCancel(f.ctx), leaseTimeout)
	defer stop()
	release := shared.Release
	if complete {
		release = shared.Done
	}
	err := release(giving)
	expired = errors.Is(err, lease.ErrStale)
	if err != nil && !expired { // the lease expires
		f.a.opt.Log.Debug("lease release not confirmed", "window", w.String(), "error", err)
	}
	return expired
}

// noteWritten notes that the sink has a window. The lock is held.
func (f *flight) noteWritten(w *leasedWindow, how string) {
	f.wrote = true
	if how == done {
		f.a.opt.Lane.Complete()
	}
	if !f.again {
		f.a.borrowed = w.p
		f.a.filled(w.window)
	}
}

// noteFailure decides which windows to skip after one has failed. The lock is held.
func (f *flight) noteFailure(w *leasedWindow, err error) {
	if !f.stopped && !f.refused[w.p.Topic] { // otherwise it repeats the error of a window that was in flight with it
		f.err = errors.Join(f.err, w.failure(err))
	}
	switch {
	case destination(err) || errors.Is(err, errClaims) || f.ctx.Err() != nil:
		f.stopped = true
	case errors.Is(err, lane.ErrWaiting): // later windows may have the rows
		f.skipFor(w, waitingFor)
	default:
		f.bad[w.p] = true
		f.refused[w.p.Topic] = f.refused[w.p.Topic] || lane.OfTopic(err)
	}
}

// leave leaves a window to another agent. An ordered sink would refuse the later windows of its partition. The lock is held.
func (f *flight) leave(w *leasedWindow) {
	if f.a.opt.Owners != nil {
		f.bad[w.p] = true
	}
}

// skipFor makes the agent's rounds skip a window for some time. The lock is held.
func (f *flight) skipFor(w *leasedWindow, d time.Duration) {
	if !f.again { // Force runs beside the rounds
		f.a.held[f.a.claimName(w.window)] = time.Now().Add(d)
	}
}

// showWorking puts the windows in flight into the status. The lock is held.
func (f *flight) showWorking() {
	text := ""
	if n := len(f.flying); n == 1 {
		text = f.flying[0].String()
	} else if n > 1 {
		text = fmt.Sprintf("%v and %d more", f.flying[0], n-1)
	}
	f.a.mu.Lock()
	defer f.a.mu.Unlock()
	f.a.backlog.Working = text
}
