package rebuild

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// turn is the place of some offsets in the order of decoding. Many spans are read at once, but they are decoded one
// after the other, so that new columns get the types and the order of a serial load.
type turn struct {
	before int64 // offsets that precede them in the run
	begun  <-chan struct{}
	ended  chan struct{}
}

// turns hands out consecutive turns.
type turns struct {
	offsets int64         // before the next turn
	last    chan struct{} // ended of the previous one
}

func newTurns(offsets int64) *turns {
	t := &turns{offsets, make(chan struct{})}
	close(t.last)
	return t
}

func (t *turns) next(s record.Span) turn {
	next := turn{t.offsets, t.last, make(chan struct{})}
	t.offsets, t.last = t.offsets+s.Len(), next.ended
	return next
}

func (t turn) wait(ctx context.Context) error {
	select {
	case <-t.begun:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// end lets the next turn begin, once this one has. It is not called after an error, which stops the later ones.
func (t turn) end(ctx context.Context) error {
	err := t.wait(ctx)
	if err == nil {
		close(t.ended)
	}
	return err
}

func (t turn) hasEnded() bool {
	select {
	case <-t.ended:
		return true
	default:
		return false
	}
}

// read is Store.Read, except that it holds the batches until the turn has begun. Raw claims their memory.
func (t turn) read(ctx context.Context, store *raw.Store, p record.Partition, s record.Span, f func(*record.Batch) error) error {
	var held []*record.Batch
	defer func() {
		for _, b := range held {
			b.Release()
		}
	}()
	deliver := func() (err error) {
		for err == nil && len(held) > 0 {
			err = f(held[0])
			held[0].Release()
			held[0], held = nil, held[1:]
		}
		return err
	}
	err := store.Read(ctx, p, s, func(b *record.Batch) error {
		held = append(held, b.Retain())
		select {
		case <-t.begun:
			return deliver()
		default:
			return nil
		}
	})
	if err == nil {
		err = t.wait(ctx)
	}
	if err != nil {
		return err
	}
	return deliver()
}
