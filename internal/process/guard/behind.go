package guard

import (
	"context"
)

// Behind runs calls in the background, one after the other, while its owner prepares the next. After a call has failed,
// it runs no other. The zero value is ready for use, by one goroutine.
type Behind struct {
	done chan struct{} // closed when the last call has ended; nil before the first
	err  error
}

// Start waits for the previous call, and then starts f. If an earlier call has failed, it returns that error instead.
// A panic of f is handled as by Go, and counts as an error.
func (b *Behind) Start(ctx context.Context, f func() error) error {
	if err := b.Wait(); err != nil {
		return err
	}
	done := make(chan struct{})
	b.done = done
	b.err = errPanicked
	go func() {
		defer close(done)
		defer Catch(ctx)
		b.err = f()
	}()
	return nil
}

// Wait waits for the last call, and returns its error.
func (b *Behind) Wait() error {
	if b.done != nil {
		<-b.done
	}
	return b.err
}

// Busy reports whether a call is running.
func (b *Behind) Busy() bool {
	select {
	case <-b.done:
		return false
	default:
		return b.done != nil
	}
}
