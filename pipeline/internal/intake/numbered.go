package intake

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// A numbered source gets its offsets from twgd, and keeps its real position in a cursor. Unlike a
// Kafka offset, such an offset may name another record after a failure. This file has the rules
// that follow from that.

// truncatable is implemented by a raw store that can lose an acknowledged commit to corruption.
type truncatable interface {
	Truncated(p record.Partition, head sinks.Head) (bool, error)
}

// cursorKeeper is implemented by a Gate that has the cursors of batches, but not their records.
type cursorKeeper interface {
	Cursor(ctx context.Context, p record.Partition, head sinks.Head) (string, error)
}

// beginNumbered opens the newest chain of p. If its end was cut off, it starts the next generation:
// sinks may cover the lost offsets, and would skip new records that got them.
func (s *Intake) beginNumbered(ctx context.Context, p record.Partition, genesis func(context.Context) (int64, error)) (record.Partition, sinks.Head, error) {
	for {
		next := p
		next.Generation++
		_, err := s.opt.Raw.Head(ctx, next)
		if errors.Is(err, sinks.ErrNoChain) {
			break
		}
		if err != nil {
			return p, sinks.Head{}, err
		}
		p = next
	}
	s.opt.Raw.End(p)
	head, err := s.ingest.begins.head(ctx, s.opt.Raw, p, genesis)
	store, ok := s.opt.Raw.(truncatable)
	if err != nil || !ok {
		return p, head, err
	}
	if cut, err := store.Truncated(p, head); err != nil || !cut {
		return p, head, err
	}
	s.opt.Raw.End(p)
	p.Generation++
	s.opt.Log.Warn("the end of a raw partition was corrupt; continuing in a new generation", "partition", p.String(), "event", true)
	head, err = s.ingest.begins.head(ctx, s.opt.Raw, p, genesis)
	return p, head, err
}

// readTail calls f with the batches among the last n offsets of p. If p has none yet, those of the
// previous generation count.
func readTail(ctx context.Context, raw sinks.Raw, p record.Partition, n int64, f func(*record.Batch) error) error {
	for ; p.Generation >= 0; p.Generation-- {
		head, err := raw.Head(ctx, p)
		if err != nil {
			return err
		}
		if head.Next > head.Genesis {
			return raw.Read(ctx, p, record.Span{From: max(head.Next-n, head.Genesis), To: head.Next}, f)
		}
	}
	return nil
}

// position returns where an open chain continues. Options.Started may have extended it.
func (s *Intake) position(ctx context.Context, p record.Partition) (head sinks.Head, cursor string, err error) {
	head, err = s.opt.Raw.Head(ctx, p)
	if err != nil {
		return head, "", err
	}
	if keeper, ok := s.opt.Gate.(cursorKeeper); ok {
		cursor, err = keeper.Cursor(ctx, p, head)
	} else {
		cursor, err = Cursor(ctx, s.opt.Raw, p)
	}
	return head, cursor, err
}

// Cursor returns the cursor of the last stored batch of p.
func Cursor(ctx context.Context, raw sinks.Raw, p record.Partition) (cursor string, err error) {
	err = readTail(ctx, raw, p, 1, func(b *record.Batch) error {
		cursor = b.Cursor
		return nil
	})
	return cursor, err
}

// Recent implements sources.Deps.Recent.
func Recent(raw sinks.Raw) func(context.Context, record.Partition, int64, func(*record.Record)) error {
	return func(ctx context.Context, p record.Partition, n int64, f func(*record.Record)) error {
		return readTail(ctx, raw, p, n, func(b *record.Batch) error {
			for i := range b.Records {
				f(&b.Records[i])
			}
			return nil
		})
	}
}

// storedByAnother reports whether a write found the commit of an earlier assignment in its place.
// Each assignment of a numbered source marks its batches with its own leader epoch.
func storedByAnother(traits sources.Traits, w written) bool {
	return traits.Numbered && (!w.stored.Ours || w.stored.LeaderEpoch != w.batches[0].LeaderEpoch)
}

// restart fails the batches of a partition, because their offsets now name other records, and has
// the source continue at the stored cursor.
func (c *ingest) restart(p *partition, next int64) {
	for _, a := range p.abandon() {
		c.finish(a, ackFailed)
	}
	p.closed = true
	c.opt.Source.Seek(p.id, next)
}
