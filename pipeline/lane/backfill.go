package lane

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Duplicates says which records of a span were dropped before the lanes saw them, and are left out
// when the span is read from raw: those of which leave says so, by offset and id.
type Duplicates func(ctx context.Context, p record.Partition, s record.Span) (leave func(offset int64, id record.ID) bool, err error)

// Window is a span of raw for BackfillAll. In a file sink it must be a reserved range or cell, and becomes one file.
// The functions of different windows are called concurrently.
type Window struct {
	Partition record.Partition
	Span      record.Span

	// Begin is called shortly before the window is read, and again if the failure of another window has interrupted it.
	// The window may be written while the returned context lasts. If that is nil, the window is skipped without End.
	Begin func() context.Context
	// End is called once, with nil if the sink has the window.
	End func(error)
}

// Backfill writes one span out of raw into the sink and waits until it is there.
func (l *Lane) Backfill(ctx context.Context, p record.Partition, s record.Span) error {
	var result error
	w := Window{Partition: p, Span: s, Begin: func() context.Context { return ctx }, End: func(err error) { result = err }}
	if err := l.BackfillAll(ctx, []Window{w}); err != nil {
		return err
	}
	return result
}

// BackfillAll writes windows out of raw into the sink, in their order. Recovery uses it for what lanes do not fill. It has
// loads of its own, which consecutive windows of a topic share unless they are files. While one load is committed, the
// next is filled, and later windows are read. All of that is charged to the lane's queue.
//
// It returns an error if the sink is paused, or if ctx ends before all windows have.
func (l *Lane) BackfillAll(ctx context.Context, windows []Window) error {
	end, err := l.beginBackfill()
	if err != nil {
		return err
	}
	defer end()
	var pool decoderPool
	if l.opt.Values != nil {
		pool = newDecoderPool(newDecoder(l.opt.Values.Decoder(false), l.opt.Table, l.traces(), false))
	}
	left := make([]*backfillWindow, len(windows))
	for i, w := range windows {
		left[i] = &backfillWindow{Window: w, rest: w.Span}
	}
	for len(left) > 0 { // each pass ends a window or adds columns, which are kept
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := l.backfillPass(ctx, &pool, left); err != nil {
			return err
		}
		left = slices.DeleteFunc(left, func(w *backfillWindow) bool { return w.ended })
	}
	return nil
}

// backfillWindow is the state of a Window. It belongs to the window's reader until that has added a batch, and then to
// the goroutine that commits.
type backfillWindow struct {
	Window
	ctx   context.Context // as returned by Begin
	rest  record.Span     // the offsets that are not committed
	waits error           // wraps ErrWaiting, or is nil
	ended bool

	unwatch func() bool // keeps the end of ctx from stopping the pass; nil before Begin
}

// windowsAtOnce is how many windows are read at a time. More would hide no further latency, and their leases would keep
// work from other nodes.
const windowsAtOnce = 3

// backfill is one pass over some windows. It stops at the first failure after a window was begun.
type backfill struct {
	l    *Lane
	ctx  context.Context    // of the caller
	stop context.CancelFunc // ends the reading and decoding

	open       *backfillLoad
	commits    guard.Behind
	committing int64 // memory of the load that was last given to commits

	failed  *backfillWindow // whose rows could not be read, decoded or added
	failure error
}

// errGrown says that a topic has got new columns in the middle of a file, which has one shape.
var errGrown = errors.New("the topic has new columns")

// backfillPass writes windows until one fails. The caller repeats those that have not ended.
func (l *Lane) backfillPass(ctx context.Context, pool *decoderPool, windows []*backfillWindow) error {
	feeding, stop := context.WithCancel(ctx)
	defer stop()
	c := &backfill{l: l, ctx: ctx, stop: stop}
	defer c.commits.Wait() // also after a panic
	defer func() { c.discard(c.open) }()
	sources := make([]source, len(windows))
	for i, w := range windows {
		shares := l.opt.Ranges == nil && i+1 < len(windows) && topicOf(windows[i+1].Partition) == topicOf(w.Partition)
		sources[i] = c.sourceOf(feeding, w, shares)
	}
	err := runFeed(feeding, l.backfillLimits(), pool, sources)
	if err == nil || l.opt.Ranges == nil { // a table can use the beginning of a window
		_ = c.closeLoad() // Wait returns the same error
	}
	if err := c.commits.Wait(); err != nil && !errors.Is(err, errNotCommitted) {
		return err
	}
	c.endPass(windows)
	return nil
}

// endPass ends the windows that have stopped the pass.
func (c *backfill) endPass(windows []*backfillWindow) {
	if c.failed != nil && !errors.Is(c.failure, errGrown) {
		c.finish(c.failed, c.failure)
	}
	for _, w := range windows {
		if w.ended || w.ctx == nil {
			continue
		}
		w.unwatch()
		if err := w.ctx.Err(); err != nil {
			c.finish(w, err)
		}
	}
}

// finish ends a window, unless it has ended. It shows a fault of the sink in the lane's status, unless the window was
// canceled.
func (c *backfill) finish(w *backfillWindow, err error) {
	if w.ended {
		return
	}
	w.ended = true
	w.unwatch()
	if err == nil {
		w.End(w.waits)
		return
	}
	if !errors.Is(w.ctx.Err(), context.Canceled) && !OfTopic(err) {
		c.l.reportRecoveryFault(err)
	}
	w.End(c.l.ofTable(err))
}

// prefetchShare is the divisor of the queue for the blocks that a backfill reads ahead.
const prefetchShare = 16

func (l *Lane) backfillLimits() feedOptions {
	limits := l.limits.Load()
	return feedOptions{
		readers:   windowsAtOnce,
		workers:   l.workers(),
		yields:    l.hasQueue,
		ahead:     max(limits.Queue/prefetchShare, 1),
		large:     l.large(),
		slice:     l.sliceSize(),
		maxRecord: limits.MaxRecord,
		skipsIDs:  l.skipsIDs(),
		charge:    l.charge,
	}
}

// hasQueue reports whether batches are waiting for the lane's own workers.
func (l *Lane) hasQueue() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.queue) > 0
}

// sourceOf returns the source of a window. shares says that the next window may use the same load.
func (c *backfill) sourceOf(feeding context.Context, w *backfillWindow, shares bool) source {
	span := w.rest
	return source{
		read: func(ctx context.Context, add AddBatch) error { return c.read(ctx, w, span, add) },
		use:  func(j *job) error { return c.add(w, j) },
		end: func(err error) error {
			if err == nil {
				err = c.windowAdded(shares)
			}
			if err != nil && feeding.Err() == nil {
				c.failed, c.failure = w, err
			}
			return err
		},
	}
}

// read begins a window, and fetches a span of it. A failure before the first batch concerns no other window.
func (c *backfill) read(ctx context.Context, w *backfillWindow, span record.Span, add AddBatch) error {
	w.ctx = w.Begin()
	if w.ctx == nil {
		w.ended = true
		return nil
	}
	w.unwatch = context.AfterFunc(w.ctx, c.stop)
	leave, err := c.l.prepareBackfill(w.ctx, w.Partition, span)
	if err != nil || span.Empty() {
		c.finish(w, err)
		return nil
	}
	at := span.From
	err = c.l.read(ctx, w.Partition, span, c.l.opt.Ranges != nil, func(b *record.Batch) error {
		if b.First != at {
			return fmt.Errorf("raw continues at offset %d, expected %d", b.First, at)
		}
		at = b.Next
		return add(b, leave)
	})
	if err == nil && at != span.To {
		return fmt.Errorf("raw ends at offset %d, inside window %v of %v", at, w.Span, w.Partition)
	}
	return err
}

// prepareBackfill makes the checks that must precede a window, and returns the records to leave out.
func (l *Lane) prepareBackfill(ctx context.Context, p record.Partition, s record.Span) (leave func(int64, record.ID) bool, err error) {
	if err := l.checkReadable(p); err != nil {
		return nil, err
	}
	if _, known := l.Coverage(p); !known && l.opt.Admit != nil {
		if err := l.Ask(ctx, p); err != nil {
			return nil, err
		}
	}
	if l.opt.Ranges != nil { // the lane may not have opened the sink yet, and Open selects the format of its files
		if err := l.opt.Sink.Open(ctx); err != nil {
			return nil, err
		}
	}
	if err := l.reconcile(ctx, p, s); err != nil || l.opt.Duplicates == nil {
		return nil, err
	}
	leave, err = l.opt.Duplicates(ctx, p, s)
	if err != nil {
		return nil, fmt.Errorf("reading the duplicate log for %v of %v: %w", s, p, err)
	}
	return leave, nil
}

// Ranges returns the file ranges of the sink, or nil if it writes no files.
func (l *Lane) Ranges() sinks.FileRanges { return l.opt.Ranges }
