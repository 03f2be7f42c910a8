package lane

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Duplicates says which records of a span were dropped before the lanes saw them, and are left out
// when the span is read from raw: those of which leave says so, by offset and id.
type Duplicates func(ctx context.Context, p record.Partition, s record.Span) (leave func(offset int64, id record.ID) bool, err error)

// Backfill writes one span out of raw into the sink and waits until it is there. Recovery uses it
// for what lanes do not fill. It has loads of its own. In a file sink the span must be a reserved
// range or cell, and becomes one file.
func (l *Lane) Backfill(ctx context.Context, p record.Partition, s record.Span) error {
	end, err := l.beginBackfill()
	if err != nil {
		return err
	}
	defer end()
	if err := l.checkReadable(p); err != nil {
		return err
	}
	if _, known := l.Coverage(p); !known && l.opt.Admit != nil {
		if err := l.Ask(ctx, p); err != nil {
			return err
		}
	}
	c := &backfill{l: l, p: p, maker: NewIDs(p)}
	if l.opt.Values != nil {
		c.decoder = newDecoder(l.opt.Values.Decoder(false), l.opt.Table, l.traces(), false)
	}
	defer c.discard()
	if l.opt.Ranges != nil { // the lane may not have opened the sink yet, and Open selects the format of its files
		if err := l.opt.Sink.Open(ctx); err != nil {
			return c.failed(ctx, err)
		}
	}
	if err := l.reconcile(ctx, p, s); err != nil {
		return c.failed(ctx, err)
	}
	if l.opt.Duplicates != nil {
		leave, err := l.opt.Duplicates(ctx, p, s)
		if err != nil {
			return fmt.Errorf("reading the duplicate log for %v of %v: %w", s, p, err)
		}
		c.leave = leave
	}
	err = errGrown
	for errors.Is(err, errGrown) { // ends, since the columns are kept
		c.discard()
		c.at = s.From
		err = l.read(ctx, p, s, l.opt.Ranges != nil, func(b *record.Batch) error { return c.add(ctx, b) })
	}
	if err != nil {
		return c.failed(ctx, err)
	}
	if c.at != s.To {
		return fmt.Errorf("raw ends at offset %d, inside window %v of %v", c.at, s, p)
	}
	if err := c.commit(ctx); err != nil {
		return c.failed(ctx, err)
	}
	return c.waits
}

// backfill is one Backfill.
type backfill struct {
	l       *Lane
	p       record.Partition
	maker   *IDs
	decoder *decoder // nil if the sink takes values as bytes
	open    *load
	at      int64
	leave   func(offset int64, id record.ID) bool // nil: nothing is left out
	waits   error                                 // wraps ErrWaiting, or is nil
}

// errGrown says that a topic has got new columns in the middle of a file, which has one shape.
var errGrown = errors.New("the topic has new columns")

func (c *backfill) add(ctx context.Context, b *record.Batch) error {
	if b.First != c.at {
		return fmt.Errorf("raw continues at offset %d, expected %d", b.First, c.at)
	}
	o := NewOffered(b, time.Time{}, c.maker)
	o.leaveOut(c.leave)
	size := c.l.sliceSize()
	c.l.charge(b.Bytes + size)
	defer c.l.charge(-b.Bytes - size)
	return siftAll(ctx, c.decoder, o.rowsFor(c.l), c.l.limits.Load().MaxRecord, size, func(s sifted) error { return c.addSlice(ctx, s) })
}

func (c *backfill) addSlice(ctx context.Context, s sifted) error {
	rows := s.rows
	if c.open != nil && !c.open.takes(c.p, rows.Values) {
		if c.l.opt.Ranges != nil {
			return errGrown
		}
		if err := c.commit(ctx); err != nil {
			return err
		}
	}
	if c.open == nil {
		sink, err := c.l.opt.Sink.Begin()
		if err != nil {
			return err
		}
		c.open = &load{sink: sink, partition: c.p, begun: time.Now()}
		c.open.takes(c.p, rows.Values)
	}
	if err := c.l.addRows(c.open, rows, spanRecover, c.open.begun); err != nil {
		return err
	}
	c.open.took(c.p, s)
	c.l.noteDecoded(c.open, s, c.decoder)
	held := c.open.sink.Size().Held + c.open.extra
	c.l.charge(held - c.open.held)
	c.at, c.open.held = rows.Span.To, held
	if c.l.opt.Ranges == nil && c.enough(s) {
		return c.commit(ctx)
	}
	return nil
}

// enough reports whether what is open should be committed. Memory counts as well as output: a
// window may hold anything, and the lane beside needs its share.
func (c *backfill) enough(last sifted) bool {
	limits := c.l.limits.Load()
	return c.open.full(limits.Roll, last.rest == nil) || c.open.held >= max(limits.Queue/2, 1<<20)
}

func (c *backfill) commit(ctx context.Context) error {
	if c.open == nil {
		return nil
	}
	begin := time.Now()
	receipt, err := c.l.finishLoad(ctx, c.open)
	if err != nil {
		return err
	}
	c.l.covered(receipt, time.Since(begin))
	if w, ok := receipt.Waiting[c.p]; ok && c.waits == nil {
		c.waits = c.l.describeWait(c.p, w)
	}
	c.discard()
	return nil
}

func (c *backfill) discard() {
	if c.open != nil {
		c.open.release()
		c.l.charge(-c.open.held)
		c.open = nil
	}
}

// failed reports a fault of the sink in the lane's status, unless the caller has canceled ctx.
func (c *backfill) failed(ctx context.Context, err error) error {
	if !errors.Is(ctx.Err(), context.Canceled) && !OfTopic(err) {
		c.l.reportRecoveryFault(err)
	}
	return c.l.ofTable(err)
}

// Ranges returns the file ranges of the sink, or nil if it writes no files.
func (l *Lane) Ranges() sinks.FileRanges { return l.opt.Ranges }
