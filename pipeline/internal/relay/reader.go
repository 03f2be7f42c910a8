package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// Reader reads ranges of a source again, over a connection of its own for each range.
type Reader struct {
	Source sources.Rereadable
	Raw    *raw.Store // names the partitions of a stream that has moved; may be nil
	Client string     // see sources.Deps
	// Lost is called with each range that the source has deleted, before it is passed on. An error ends
	// the read.
	Lost func(ctx context.Context, gap *record.Batch) error
}

const (
	readAhead = 4 << 20
	// silence is how long a source may deliver nothing of a range that it is known to have had.
	silence   = time.Minute
	closeTime = 5 * time.Second
)

// Read calls f with the batches of a span, as sinks.Raw describes it. The span must have been read before.
func (r *Reader) Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
	if s.Empty() {
		return nil
	}
	source, err := r.Source.Only(p).New(sources.Deps{Client: r.Client, Ahead: func() int64 { return readAhead }})
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
		defer cancel()
		_ = source.Close(ctx) // it is in no group, so nothing waits for it
	}()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	err = source.Open(ctx, func(_ context.Context, now record.Partition, _ func(context.Context) (int64, error)) (sources.Start, error) {
		if err := r.checkSame(ctx, now, p); err != nil {
			fail(err)
			return sources.Start{}, context.Cause(ctx)
		}
		return sources.Start{Partition: p, Next: s.From, LeaderEpoch: -1, Stored: true}, nil
	})
	for err == nil && !s.Empty() {
		var batches []*record.Batch
		if batches, err = Poll(ctx, source); err != nil {
			return fmt.Errorf("rereading %v from the source: %w", s, err)
		}
		for _, b := range batches {
			if err == nil && b.Span().Overlaps(s) {
				b = b.Slice(s.From, s.To)
				err, s.From = r.pass(ctx, b, f), b.Next
			}
			b.Release()
		}
	}
	return err
}

// checkSame returns an error unless a partition of the source has the records of the chain p.
func (r *Reader) checkSame(ctx context.Context, now, p record.Partition) error {
	if now.Cluster == p.Cluster && (p.TopicID == [16]byte{} || now.TopicID == p.TopicID) && p.Generation == 0 {
		return nil
	}
	if r.Raw != nil {
		if chain, ok, err := r.Raw.Earlier(ctx, now); err != nil || ok && chain == p {
			return err
		}
	}
	return fmt.Errorf("topic %s was deleted and created again, or is on another cluster", p.Topic)
}

func (r *Reader) pass(ctx context.Context, b *record.Batch, f func(*record.Batch) error) error {
	if b.Gap != "" {
		if err := r.Lost(ctx, b); err != nil {
			return err
		}
	}
	return f(b)
}

var errSilent = fmt.Errorf("no records for %v", silence)

// Poll waits for batches. It fails as soon as the source reports that it cannot read.
func Poll(ctx context.Context, source sources.Source) ([]*record.Batch, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, silence, errSilent)
	defer cancel()
	for {
		event, err := source.Next(ctx)
		if ctx.Err() != nil && err != nil {
			return nil, context.Cause(ctx)
		} else if err != nil {
			return nil, err
		}
		switch e := event.(type) {
		case sources.Polled:
			return e.Batches, nil
		case sources.Revoked:
			if e.Done != nil {
				e.Done()
			}
		case sources.Held:
			if e.Reason != "" {
				return nil, errors.New(sources.Cause(e.Reason))
			}
		}
	}
}

// RangeOf returns the source's range of a chain in raw. A chain that was begun before its topic had
// an id has another name in the source.
func RangeOf(ctx context.Context, r *raw.Store, all map[record.Partition]record.Span, p record.Partition) (record.Span, bool) {
	if log, ok := all[p]; ok {
		return log, true
	}
	for q, log := range all {
		if q.Topic == p.Topic && q.Number == p.Number {
			if earlier, ok, err := r.Earlier(ctx, q); err == nil && ok && earlier == p {
				return log, true
			}
		}
	}
	return record.Span{}, false
}
