package permit

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/process/scratch"
)

// ErrHoldLost means that another process has the stream.
var ErrHoldLost = errors.New("another process has taken the change over, because this one was silent for too long; `twgd status` shows its progress")

const (
	beatEvery    = 5 * time.Second
	lookEvery    = time.Second
	releaseLimit = 10 * time.Second
)

// Hold makes its process the only Command of a stream. It is safe for concurrent use.
type Hold struct {
	State control.State // the entry with which the hold began
	Taken time.Time     // when that was stored

	store   control.Store
	id      string
	cancel  context.CancelCauseFunc
	unlock  func()
	beating sync.WaitGroup
	text    atomic.Pointer[string]
	beaten  atomic.Pointer[time.Time] // when the last successful heartbeat began
	known   atomic.Pointer[control.State]
}

type holdKey struct{ stream string }

// Held returns the hold that ctx carries, or nil.
func Held(ctx context.Context, stream string) *Hold {
	h, _ := ctx.Value(holdKey{stream}).(*Hold)
	return h
}

// Await takes the hold once no living process has it, and tells progress for whom it waits. The returned context carries
// the hold, and ends if that is lost.
func Await(ctx context.Context, store control.Store, what string, progress func(string)) (context.Context, *Hold, error) {
	var watch control.Watch
	state, err := store.Load(ctx)
	for err == nil {
		var vacant bool
		vacant, err = watch.Vacant(ctx, store, state.Holder)
		if vacant {
			held, h, err := Take(ctx, store, what, state)
			if !errors.Is(err, ErrHoldLost) {
				return held, h, err
			}
		} else if err == nil {
			progress("waiting for " + state.Holder.String())
			err = retry.Sleep(ctx, lookEvery)
		}
		if err == nil {
			state, err = store.Load(ctx)
		}
	}
	return ctx, nil, err
}

// Take is Await for a caller that has found a state vacant. It returns ErrHoldLost if that is no longer the newest one.
func Take(ctx context.Context, store control.Store, what string, vacant control.State) (context.Context, *Hold, error) {
	began := time.Now()
	host, _ := os.Hostname() // it is only shown
	holder := &control.Holder{ID: rand.Text(), What: what, Host: host, Since: began.UTC()}
	h := &Hold{store: store, id: holder.ID, unlock: func() {}}
	dir, remove, err := scratch.Dir()
	if err == nil { // otherwise the next holder waits for heartbeats
		holder.Lock, h.unlock = dir, remove
	}
	h.State, err = store.Update(ctx, func(s *control.State) error {
		if s.Number != vacant.Number+1 && h.check(s) != nil {
			return ErrHoldLost
		}
		s.Holder = holder
		return nil
	})
	if err != nil {
		h.unlock()
		return ctx, nil, err
	}
	h.Taken = time.Now()
	h.Tell("")
	h.beaten.Store(&began)
	h.known.Store(&h.State)
	ctx, h.cancel = context.WithCancelCause(context.WithValue(ctx, holdKey{store.Stream}, h))
	guard.Go(ctx, &h.beating, func() { h.keepBeating(ctx) })
	return ctx, h, nil
}

// keepBeating sends heartbeats until ctx ends. One that has stalled is followed by the next at once, so that a process
// which was suspended or cut off soon learns of a takeover. A commit that is under way may still finish first.
func (h *Hold) keepBeating(ctx context.Context) {
	for tick := time.Tick(beatEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			_ = h.beat(ctx) // Confirm reports a failure that lasts
		}
	}
}

// check returns ErrHoldLost unless a state names this hold.
func (h *Hold) check(s *control.State) error {
	if s.Holder == nil || s.Holder.ID != h.id {
		return ErrHoldLost
	}
	return nil
}

func (h *Hold) beat(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*beatEvery)
	defer cancel()
	began := time.Now()
	if err := h.store.Beat(ctx, *h.text.Load()); err != nil {
		return err
	}
	state, err := h.store.Refresh(ctx, *h.known.Load())
	if err != nil {
		return err
	}
	if err := h.check(&state); err != nil {
		h.cancel(err)
		return err
	}
	h.known.Store(&state)
	h.beaten.Store(&began)
	return nil
}

// Confirm returns an error if ctx carries a hold of the stream that may have been taken over. It usually does no I/O.
func Confirm(ctx context.Context, stream string) error {
	h := Held(ctx, stream)
	if h == nil || control.Age(*h.beaten.Load()) < control.AbandonedAfter/2 {
		return context.Cause(ctx)
	}
	return h.beat(ctx)
}

// Tell sets the progress that the status of the nodes shows.
func (h *Hold) Tell(text string) { h.text.Store(&text) }

// Update is control.Store.Update, which fails if the hold is lost.
func (h *Hold) Update(ctx context.Context, edit func(*control.State)) (control.State, error) {
	return h.store.Update(ctx, func(s *control.State) error {
		err := h.check(s)
		if err == nil {
			edit(s)
		}
		return err
	})
}

// Release ends the hold with a last edit, which may be nil, even if ctx has ended. The status keeps showing failure.
func (h *Hold) Release(ctx context.Context, failure string, edit func(*control.State)) error {
	defer h.unlock()
	h.cancel(nil)
	h.beating.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseLimit)
	defer cancel()
	_ = h.store.Beat(ctx, failure) // it is only shown
	_, err := h.Update(ctx, func(s *control.State) {
		s.Holder = nil
		if edit != nil {
			edit(s)
		}
	})
	if errors.Is(err, ErrHoldLost) {
		return nil
	}
	return err
}

// Explain replaces the error of work that was canceled because it had lost its hold.
func Explain(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), ErrHoldLost) || errors.Is(err, ErrHoldLost) {
		return change.Refuse("%v", ErrHoldLost)
	}
	return err
}
