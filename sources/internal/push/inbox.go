package push

import (
	"context"
	"slices"
	"sync"
)

// Inbox holds requests until they are stored. It is safe for concurrent use.
type Inbox struct {
	buffer int64
	turn   chan struct{} // held by the one request that may wait for memory

	mu      sync.Mutex
	used    int64
	queue   []*Request
	taken   int  // requests that have left the queue, and are not answered yet
	held    bool // none leaves the queue, because the stream is restarting
	closed  bool
	changed chan struct{} // closed at the next change; nil while no one waits
}

func newInbox(buffer int64) *Inbox { return &Inbox{buffer: buffer, turn: make(chan struct{}, 1)} }

// Begin starts a request that fails with ErrFull when the buffer is full. Call Submit or Discard.
func (in *Inbox) Begin() *Request { return &Request{inbox: in, done: make(chan struct{})} }

// BeginWaiting starts a request that waits for memory until ctx ends. Such requests are filled one at
// a time, since several could each hold what the others wait for. Do not read from the network
// before Submit or Discard.
func (in *Inbox) BeginWaiting(ctx context.Context) (*Request, error) {
	select {
	case in.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r := in.Begin()
	r.patience = ctx
	return r, nil
}

// update calls f with the lock held, and wakes all waiters.
func (in *Inbox) update(f func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	f()
	if in.changed != nil {
		close(in.changed)
		in.changed = nil
	}
}

// await calls done with the lock held, at each change, until it returns true.
func (in *Inbox) await(ctx context.Context, done func() bool) error {
	in.mu.Lock()
	for !done() {
		if in.changed == nil {
			in.changed = make(chan struct{})
		}
		changed := in.changed
		in.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		in.mu.Lock()
	}
	in.mu.Unlock()
	return nil
}

// acquire takes n bytes of the buffer. If patience is nil, it does not wait.
func (in *Inbox) acquire(patience context.Context, n int64) (err error) {
	ended := in.await(patience, func() bool {
		switch {
		case in.closed:
			err = ErrStopping
		case in.used+n <= in.buffer:
			in.used += n
		case patience == nil:
			err = ErrFull
		default:
			return false
		}
		return true
	})
	if ended != nil {
		return ended
	}
	return err
}

func (in *Inbox) enqueue(r *Request) (ok bool) {
	in.update(func() {
		if ok = !in.closed; ok {
			in.queue = append(in.queue, r)
		}
	})
	return ok
}

// withdraw removes a request that the reader has not taken yet.
func (in *Inbox) withdraw(r *Request) (ok bool) {
	in.update(func() {
		if at := slices.Index(in.queue, r); at >= 0 {
			in.queue, ok = slices.Delete(in.queue, at, at+1), true
		}
	})
	return ok
}

// take returns the oldest request, and whether more are queued. Unless wait is set, it may return nil.
func (in *Inbox) take(ctx context.Context, wait bool) (r *Request, more bool, err error) {
	if err := ctx.Err(); err != nil {
		return nil, false, err
	}
	err = in.await(ctx, func() bool {
		if in.held {
			return !wait
		}
		if len(in.queue) > 0 {
			in.taken++
			r, in.queue[0], in.queue = in.queue[0], nil, in.queue[1:]
		}
		more = len(in.queue) > 0
		return r != nil || !wait
	})
	return r, more, err
}

// answered notes the end of a request that take has returned.
func (in *Inbox) answered() { in.update(func() { in.taken-- }) }

// close fails the queued requests and all later ones.
func (in *Inbox) close() {
	var queued []*Request
	in.update(func() { queued, in.queue, in.closed = in.queue, nil, true })
	for _, r := range queued {
		r.finish(Result{}, ErrStopping)
	}
}
