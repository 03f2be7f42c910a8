package lane

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// backfillLoad is a load with the rows of some consecutive windows.
type backfillLoad struct {
	*load
	windows []*backfillWindow
	reached map[*backfillWindow]int64 // the end of each window's offsets in the load
}

// errNotCommitted stops a pass after a commit has failed. The windows of that load have got its error.
var errNotCommitted = errors.New("an earlier load was not committed")

// add adds a slice of a window to the open load, and closes that if it is full.
func (c *backfill) add(w *backfillWindow, j *job) error {
	p, rows := w.Partition, j.rows
	if err := c.openFor(p, rows); err != nil {
		return err
	}
	ld := c.open
	if err := c.l.addRows(ld.load, rows, spanRecover, ld.begun); err != nil {
		c.discard(ld) // it may have a part of the slice
		c.open = nil
		return err
	}
	ld.took(p, j.sifted)
	c.l.noteDecoded(ld.load, j.sifted, j.decoder)
	if !slices.Contains(ld.windows, w) {
		ld.windows = append(ld.windows, w)
	}
	ld.reached[w] = rows.Span.To
	if c.l.InOrder() {
		ld.ends[p] = end{next: rows.Span.To}
	}
	held := ld.sink.Size().Held + ld.extra
	c.l.charge(held - ld.held)
	ld.held = held
	return c.limitLoads(rows.Span.To == j.entry.Batch.Next)
}

// openFor makes sure that the open load can take some rows.
func (c *backfill) openFor(p record.Partition, rows *sinks.Batch) error {
	if ld := c.open; ld != nil {
		if topicOf(ld.partition) == topicOf(p) && ld.follows(p, rows.Span.From) && ld.takes(p, rows.Values) {
			return nil
		}
		if c.l.opt.Ranges != nil {
			return errGrown
		}
		if err := c.closeLoad(); err != nil {
			return err
		}
	}
	sink, err := c.l.opt.Sink.Begin()
	if err != nil {
		return err
	}
	c.open = &backfillLoad{load: &load{sink: sink, partition: p, begun: time.Now(), ends: map[record.Partition]end{}}, reached: map[*backfillWindow]int64{}}
	c.open.takes(p, rows.Values)
	return nil
}

// limitLoads closes the open load if it is full. Memory counts as well as output: a window may hold anything, and the lane
// beside needs its share. The open load and the one that is being committed therefore share half of the queue.
func (c *backfill) limitLoads(endOfBatch bool) error {
	limits := c.l.limits.Load()
	memory := max(limits.Queue/2, 1<<20)
	if c.open.held+c.committing >= memory {
		if err := c.commits.Wait(); err != nil {
			return err
		}
		c.committing = 0
	}
	if c.l.opt.Ranges == nil && (c.open.full(limits.Roll, endOfBatch) || c.open.held >= memory) {
		return c.closeLoad()
	}
	return nil
}

// windowAdded closes the open load after a window, unless the next window may share it. Even then it closes a load that has
// reached the roll age, if that could be committed at once.
func (c *backfill) windowAdded(shares bool) error {
	if c.open != nil && shares && (c.commits.Busy() || time.Since(c.open.begun) < c.l.limits.Load().Roll.Age) {
		return nil
	}
	return c.closeLoad()
}

// closeLoad starts the commit of the open load, once the previous commit has succeeded.
func (c *backfill) closeLoad() error {
	ld := c.open
	if ld == nil {
		return nil
	}
	c.open = nil
	c.committing = ld.held
	err := c.commits.Start(c.ctx, func() error { return c.commit(ld) })
	if err != nil {
		c.discard(ld)
	}
	return err
}

// commit commits a load, and ends the windows that are complete then. It stops the pass if it fails. It is canceled if the
// context of any window in the load ends; the other windows are then written again.
func (c *backfill) commit(ld *backfillLoad) error {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	receipt, err := c.commitWhileWanted(ctx, cancel, ld)
	if err != nil {
		c.stop()
		if ctx.Err() == nil {
			for _, w := range ld.windows {
				c.finish(w, err)
			}
		}
		return errNotCommitted
	}
	for _, w := range ld.windows {
		c.committed(w, ld.reached[w], receipt.Waiting[w.Partition])
	}
	return nil
}

// commitWhileWanted commits and frees a load. It calls cancel, which ends ctx, if the context of a window ends.
func (c *backfill) commitWhileWanted(ctx context.Context, cancel context.CancelFunc, ld *backfillLoad) (sinks.Receipt, error) {
	defer c.discard(ld)
	for _, w := range ld.windows {
		if err := w.ctx.Err(); err != nil {
			cancel()
			return sinks.Receipt{}, err
		}
		defer context.AfterFunc(w.ctx, cancel)()
	}
	begin := time.Now()
	receipt, err := c.l.finishLoad(ctx, ld.load)
	if err == nil {
		c.l.covered(receipt, time.Since(begin))
	}
	return receipt, err
}

// committed notes that a window is committed up to an offset, except for the records that wait.
func (c *backfill) committed(w *backfillWindow, to int64, waiting sinks.Wait) {
	waiting.Offsets = waiting.Offsets.Within(w.Span)
	if waiting.Offsets.Len() > 0 && w.waits == nil {
		w.waits = c.l.describeWait(w.Partition, waiting)
	}
	w.rest.From = to
	if w.rest.Empty() {
		c.finish(w, nil)
	}
}

// discard frees a load, which may be nil.
func (c *backfill) discard(ld *backfillLoad) {
	if ld != nil {
		ld.release()
		c.l.charge(-ld.held)
	}
}
