package driver

import (
	"context"
	"sync"
)

// acks calls the Done functions of an assignment's pieces, in order. It is safe for concurrent use.
type acks struct {
	mu      sync.Mutex
	pending []pendingPiece
	durable int64         // offsets below it are stored
	empty   chan struct{} // closed when pending becomes empty; nil while no one waits
}

type pendingPiece struct {
	next int64
	done func(stored bool) // may be nil
}

// start sets the position that was durable when the assignment began.
func (a *acks) start(next int64) { a.durable = next }

// add notes a piece that ends at next.
func (a *acks) add(next int64, done func(bool)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pending = append(a.pending, pendingPiece{next, done})
	a.resolve(false)
}

// stored acknowledges the pieces that end at or before next.
func (a *acks) stored(next int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.durable = max(a.durable, next)
	a.resolve(false)
}

// abandon reports the outcome of all remaining pieces as unknown.
func (a *acks) abandon() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.resolve(true)
}

// refuse fails a piece that was not delivered, after those before it.
func (a *acks) refuse(ctx context.Context, done func(bool)) {
	if a.drained(ctx) != nil {
		a.abandon()
	}
	done(false)
}

func (a *acks) resolve(all bool) {
	for len(a.pending) > 0 && (all || a.pending[0].next <= a.durable) {
		piece := a.pending[0]
		a.pending[0], a.pending = pendingPiece{}, a.pending[1:]
		if piece.done != nil {
			piece.done(piece.next <= a.durable)
		}
	}
	if len(a.pending) == 0 && a.empty != nil {
		close(a.empty)
		a.empty = nil
	}
}

// drained waits until no piece is pending.
func (a *acks) drained(ctx context.Context) error {
	a.mu.Lock()
	if len(a.pending) == 0 {
		a.mu.Unlock()
		return nil
	}
	if a.empty == nil {
		a.empty = make(chan struct{})
	}
	empty := a.empty
	a.mu.Unlock()
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
