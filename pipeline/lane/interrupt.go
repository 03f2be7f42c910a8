package lane

import (
	"context"
	"errors"
	"time"
)

// slowSlice is how long a draining lane lets a derived table compute one slice, counted from its start.
const slowSlice = 2 * time.Second

var errInterrupted = errors.New("the lane is draining")

// interruptible returns the context for computing one slice. It ends with errInterrupted once the lane is
// draining and the slice has taken slowSlice, so that an expensive record does not delay a stop or a reload.
func (l *Lane) interruptible(ctx context.Context) (_ context.Context, release func()) {
	if !l.opt.Table.Derives() {
		return ctx, func() {}
	}
	slice, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(slowSlice, func() {
		select {
		case <-l.ending:
			cancel(errInterrupted)
		case <-slice.Done():
		}
	})
	return slice, func() { timer.Stop(); cancel(nil) }
}

// leaveQueue gives up the queued batches after an entry was interrupted. Rows that are in loads are still committed.
func (l *Lane) leaveQueue(interrupted *entry) {
	l.opt.Log.Warn("a slow query was interrupted to stop the stream; the sink's backlog stays in "+l.origin(),
		"sink", l.opt.Name, "partition", interrupted.Batch.Partition.String(), "from", interrupted.from)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropQueue()
}
