package pulsar

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/sources/pulsar/internal/control"
)

// A compacted topic keeps the latest message of each key after its ledger is deleted, but sends it only
// to readers that ask for the compacted form. That form lacks the replaced messages of ledgers that still
// exist. So a reader takes from it only what precedes the oldest ledger, and then continues there.

// prelude is the part of a compacted topic that the partition's ledgers no longer have.
type prelude struct {
	feed   *feed
	last   control.Entry // of the compacted form
	before *message      // the first message of the ledgers; nil if they are empty
	next   *message      // taken from the feed
	done   bool          // the feed has no further message of the prelude
}

// openPrelude sets r.prelude if that has a message after the cursor. It is called after peek.
func (r *reader) openPrelude(ctx context.Context) error {
	options := r.temporary(r.cursor.Safe)
	options.Compacted = true
	consumer, err := r.subscription.conn.Subscribe(ctx, options)
	if err != nil {
		return err
	}
	last, _, err := consumer.Positions(ctx)
	if err = errors.Join(err, consumer.Close(ctx)); err != nil || last.Number < 0 || !last.After(r.cursor.Safe) {
		return err
	}
	options.Name = r.origin.temporaryName()
	feed, err := r.origin.client.open(ctx, options, r.origin.config.Prefetch)
	if err != nil {
		return err
	}
	r.prelude = &prelude{feed: feed, last: last, before: r.next}
	for idle := 0; r.prelude.next == nil; {
		waiting, cancel := context.WithTimeout(ctx, pollEvery)
		m, ok, err := r.prelude.take(waiting)
		cancel()
		switch {
		case err != nil || ctx.Err() != nil:
			return errors.Join(err, ctx.Err())
		case ok && !r.cursor.covers(&m):
			r.prelude.next = new(m)
		case ok:
			idle = 0
		case r.prelude.done, idle >= settledAfter && !last.After(feed.latest()):
			r.closePrelude()
			return nil
		case idle >= stalledAfter:
			return stalled(last)
		default:
			idle++
		}
	}
	return nil
}

// take returns the next message. ok is false if ctx ends first, or the prelude is done.
func (p *prelude) take(ctx context.Context) (m message, ok bool, err error) {
	if p.next != nil {
		m, p.next = *p.next, nil
		return m, true, nil
	}
	for !p.done {
		if m, ok, err = p.feed.next(ctx); err != nil || !ok {
			return m, false, err
		}
		if p.before != nil && !p.before.entry.After(m.entry) || m.entry.After(p.last) {
			p.done = true
			break
		}
		m.compacted, p.done = true, m.entry == p.last && !m.partial
		if !m.replaced() {
			return m, true, nil
		}
	}
	return m, false, nil
}

// replaced reports whether a message of the compacted form only keeps the place of one in its batch.
// The client does not expose that flag, but such a message has neither a key nor a value.
func (m *message) replaced() bool {
	return m.drop == 0 && m.Key == "" && len(m.value) == 0 && len(m.Properties) == 0
}

func (r *reader) closePrelude() {
	if r.prelude != nil {
		r.prelude.feed.close()
		r.prelude = nil
	}
}
