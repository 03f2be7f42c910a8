package pulsar

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/client/pulsarconn"
	"github.com/stream-arrow/twgd/sources/driver"
)

// A reader starts in three steps. openReader attaches without changing anything. verify looks for
// lost messages and records them as a gap. Only then does align create or move the subscription,
// because that destroys the evidence. A partition of which nothing is stored has no evidence, so
// openReader creates its subscription.

func (o *origin) openReader(ctx context.Context, p partition, at cursor, deleted bool, prefetch *driver.Prefetch) (*reader, error) {
	conn, err := o.dialer.DialOwner(ctx, p.String())
	if err != nil {
		return nil, err
	}
	r := &reader{origin: o, partition: p, subscription: &subscription{conn: conn}, opened: time.Now(),
		cursor: at, complete: at.Safe, promised: pulsarconn.Earliest, memory: memory{prefetch: prefetch, feeds: &o.feeds}}
	r.start = func(ctx context.Context) (driver.Piece, error) { return r.verify(ctx, deleted) }
	r.schemas = schemas{embed: o.deps.Schema, formats: map[string]*format{},
		fetch: func(ctx context.Context, version []byte) (pulsarconn.Schema, error) {
			return conn.Schema(ctx, p.topic.String(), version)
		}}
	if err := r.attach(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *reader) temporary(start pulsarconn.Entry) pulsarconn.Subscription {
	return pulsarconn.Subscription{Topic: r.partition.String(), Name: r.origin.temporaryName(), Consumer: r.origin.deps.Client, Start: start}
}

func (r *reader) durable() pulsarconn.Subscription {
	return pulsarconn.Subscription{Topic: r.partition.String(), Name: r.origin.config.Subscription, Consumer: r.origin.deps.Client, Durable: true}
}

func (r *reader) attach(ctx context.Context) (err error) {
	options := r.temporary(r.cursor.Safe)
	switch durable := r.durable(); {
	case durable.Name == "":
	case r.cursor.At == pulsarconn.Earliest:
		// The broker removes the temporary cursor of exists in the background. A durable subscription
		// that is created before then gets that cursor, and disappears with its consumer.
		options = durable
	default:
		found, err := exists(ctx, r.subscription.conn, durable)
		if err != nil {
			return err
		}
		if found {
			options = durable
		}
	}
	if err := r.subscription.attach(ctx, options); err != nil {
		return err
	}
	r.end = r.subscription.last
	if err := r.checkEnd(r.cursor); err != nil {
		return err
	}
	r.feed, err = r.openFeed(ctx, r.temporary(r.cursor.Safe), r.end)
	return err
}

// openFeed starts a feed at the entry s.Start, of a partition that has entries up to end.
func (r *reader) openFeed(ctx context.Context, s pulsarconn.Subscription, end pulsarconn.Entry) (*feed, error) {
	stream, err := r.origin.dialer.OpenStream(ctx, s)
	if err != nil {
		return nil, err
	}
	r.memory.feeds.Add(1)
	return &feed{stream: stream, memory: &r.memory, window: window{most: int64(r.origin.config.Prefetch)}, end: end, last: pulsarconn.Earliest}, nil
}

func (r *reader) checkEnd(stored cursor) error {
	if r.end.Number >= 0 && stored.At.After(r.end) {
		return diverged(fmt.Sprintf("the partition ends at %s, but raw has stored it up to %s", r.end, stored.At))
	}
	return nil
}

func stalled(end pulsarconn.Entry) error {
	return fmt.Errorf("the broker sends nothing although it has messages up to %s", end)
}

func diverged(cause string) error {
	return driver.Blocked(errors.New(cause + ": url names another cluster, or this one lost data; restore url, or add a second stream for that cluster"))
}

func (r *reader) verify(ctx context.Context, deleted bool) (driver.Piece, error) {
	at, s := r.cursor.At, r.subscription
	if r.end.Number >= 0 && r.end.Ledger == at.Ledger {
		return r.align(ctx)
	}
	continues, err := r.findStart(ctx)
	if err != nil {
		return driver.Piece{}, err
	}
	if continues || at == pulsarconn.Earliest {
		return r.align(ctx)
	}
	e := evidence{first: r.next, compacted: r.prelude != nil, deleted: deleted, subscription: r.origin.config.Subscription, exists: s.options.Durable, acknowledged: s.acknowledged}
	gap, certain := r.cursor.loss(e)
	if !certain {
		r.doubt = &e
		r.cursor.Producers.doubt()
		if r.next == nil && r.cursor.Index == nil { // no message may ever settle it
			r.warnOfDoubt()
		}
	}
	if gap == "" {
		return r.align(ctx)
	}
	outcome := make(chan bool, 1)
	r.start = func(ctx context.Context) (driver.Piece, error) {
		select {
		case stored := <-outcome:
			if stored {
				return r.align(ctx)
			}
			return driver.Piece{}, errors.New("a gap was not stored")
		case <-ctx.Done():
			return driver.Piece{}, ctx.Err()
		}
	}
	r.cursor = r.cursor.withoutEvidence()
	return driver.Piece{Gap: gap, Cursor: r.cursor.String(), Done: func(stored bool) { outcome <- stored }}, nil
}

// findStart reads the first message, and opens the prelude unless the cursor's ledger continues.
func (r *reader) findStart(ctx context.Context) (continues bool, err error) {
	select {
	case r.origin.starting <- struct{}{}:
		defer func() { <-r.origin.starting }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	if err := r.peek(ctx); err != nil {
		return false, err
	}
	if r.next != nil && r.next.entry.Ledger <= r.cursor.At.Ledger {
		return true, nil
	}
	return false, r.openPrelude(ctx)
}

// reveal returns the gap, if any, that the index or the sequence id of a new message shows.
func (r *reader) reveal(m *message) (gap string) {
	var certain bool
	if r.doubt != nil {
		r.doubt.first = new(*m)
		gap, certain = r.cursor.loss(*r.doubt)
	}
	if certain && gap == "" {
		r.cursor.Producers = nil
	} else if gap == "" && m.batch == 0 {
		gap = r.cursor.Producers.loss(m.header, m.entry)
	}
	if gap != "" {
		r.cursor = r.cursor.withoutEvidence()
	} else if r.doubt != nil && !certain && !m.compacted && !r.cursor.Producers.continued(m.header) {
		r.warnOfDoubt()
	}
	r.doubt = nil
	return gap
}

func (r *reader) warnOfDoubt() {
	r.origin.deps.Log.Warn("Pulsar has deleted the last stored message; nothing indicates that later ones were lost, but it cannot be ruled out",
		"topic", r.partition.String(), "message", r.cursor.At.String())
}

// peek waits for the first message, unless there is none.
func (r *reader) peek(ctx context.Context) error {
	for ; ; r.idle = r.waited(r.idle) {
		r.settle()
		if end, err := r.atEnd(); end || err != nil {
			return err
		}
		waiting, cancel := context.WithTimeout(ctx, pollEvery)
		m, ok, err := r.feed.next(waiting)
		cancel()
		if ok {
			r.next, r.idle = &m, 0
		}
		if err = errors.Join(err, ctx.Err()); ok || err != nil {
			return err
		}
	}
}

// align makes the subscription retain everything after raw's cursor, and starts reading. One that is
// behind catches up with the first piece.
func (r *reader) align(ctx context.Context) (driver.Piece, error) {
	s := r.subscription
	var err error
	switch durable := r.durable(); {
	case s.options.Durable && s.acknowledged.After(r.cursor.At):
		err = s.rewind(ctx, r.cursor.Safe)
	case !s.options.Durable && durable.Name != "":
		temporary := s.consumer
		if err = s.attach(ctx, durable); err == nil {
			err = temporary.Close(ctx)
		}
	}
	if err != nil {
		return driver.Piece{}, err
	}
	r.start, r.expected = nil, s.acknowledged
	s.follow()
	return r.read(ctx)
}
