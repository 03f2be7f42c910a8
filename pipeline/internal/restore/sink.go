package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/refill"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/fileranges"
)

// Sink is the part of a Guard that concerns one sink.
type Sink struct {
	Name    string
	Sink    sinks.Sink
	Ranges  *fileranges.Ranges // nil unless it writes files
	Derived bool               // it takes a derived table
	Lane    *lane.Lane

	guard *Guard
	turns chan struct{} // limits concurrent questions

	found   sync.Map // Mark → int64: where a marked sink has said that it ends
	taken   sync.Map // record.Partition → int64: raw's end at Begin, until Observe has compared it
	adopted sync.Map // record.Partition → bool: raw knows all its files
	listed  sync.Map // record.Partition → []record.Span: its latest files

	lookedForFiles atomic.Bool // checkVolume has listed one partition
}

// Add adds a sink.
func (g *Guard) Add(s *Sink) {
	questions := 1 // a table answers over one connection
	if s.Ranges != nil {
		questions = 16
	}
	s.guard, s.turns = g, make(chan struct{}, questions)
	g.sinks = append(g.sinks, s)
}

// skips reports whether the destination itself remembers offsets.
func (s *Sink) skips() bool {
	return ability.Of(s.Sink).Tailer != nil || !s.Sink.Traits().WriteOnly
}

// noted returns the end of the offsets that raw notes as written to the sink, or as reserved for its files.
func (s *Sink) noted(ctx context.Context, p record.Partition) (end int64, err error) {
	if s.Ranges != nil {
		state, err := s.Ranges.State(ctx, p)
		return state.Reserved.To, err
	}
	set, err := s.guard.opt.Raw.NotedCoverage(ctx, p, s.Name)
	return endOf(set.Spans()), err
}

// tail is ability.Tail, with a file that begins before from.
func (s *Sink) tail(ctx context.Context, p record.Partition, from int64) ([]record.Span, error) {
	if s.Ranges != nil {
		state, err := s.Ranges.State(ctx, p)
		if err != nil {
			return nil, err
		}
		if err := s.checkVolume(ctx, p, state); err != nil {
			return nil, err
		}
		from = min(from, state.Covered.ContiguousFrom(0))
	}
	return ability.Tail(ctx, s.Sink, p, from)
}

var errUnavailable = errors.New("the sink is paused or unavailable")

// ask is tail, once the lane has opened the sink.
func (s *Sink) ask(ctx context.Context, p record.Partition, from int64) ([]record.Span, error) {
	select {
	case s.turns <- struct{}{}:
		defer func() { <-s.turns }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for {
		switch paused := s.paused(); {
		case !paused && (s.Ranges != nil || s.Lane.Reached()):
			return s.tail(ctx, p, from)
		case paused || s.Lane.Status().Reason != "":
			return nil, errUnavailable
		}
		if err := retry.Sleep(ctx, 5*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// showsRecords reports whether the sink's rows tell which records it has taken.
func (s *Sink) showsRecords() bool {
	return ability.Of(s.Sink).RowReader != nil && s.Sink.Traits().Readable() && !sinks.KeepsLatest(s.Sink) && !ability.OmitsIDs(s.Sink)
}

func (s *Sink) paused() bool {
	paused, _ := s.Lane.Paused()
	return paused
}

// idsIn returns the ids of the rows that any of some sinks has. A sink that fails counts only if the others leave
// offsets without a row.
func idsIn(p record.Partition, of ...*Sink) refill.IDs {
	return func(ctx context.Context, span record.Span) (ids []record.ID, failed error) {
		ids = make([]record.ID, span.Len())
		for _, s := range of {
			if err := s.readIDs(ctx, p, span, ids); err != nil {
				failed = fmt.Errorf("%s, and sink %s cannot show which records it has: %w; repair it, or run `twgd sink pause %s/%[2]s` to continue with possible duplicates",
					Reason, s.Name, err, s.guard.opt.Stream)
			} else if !slices.Contains(ids, record.ID{}) {
				return ids, nil
			}
		}
		if failed != nil {
			return nil, failed
		}
		return ids, nil
	}
}

// readTime limits one reading of ids.
const readTime = 10 * time.Minute

// readIDs stores the id of each row in a span at its place in ids.
func (s *Sink) readIDs(ctx context.Context, p record.Partition, span record.Span, ids []record.ID) error {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	for row, err := range ability.Of(s.Sink).RowReader.ReadRows(ctx, p, record.NewSpanSet(span)) {
		if err != nil {
			return err
		}
		column := slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == "_twg_record_id" })
		if column < 0 {
			return fmt.Errorf("the row at offset %d has no record id", row.Offset)
		}
		if span.From <= row.Offset && row.Offset < span.To {
			copy(ids[row.Offset-span.From][:], row.Values[column].Text)
		}
	}
	return nil
}
