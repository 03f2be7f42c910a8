package unresolved

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// Resender sends open rejects to a sink that cannot be rewritten. It changes no coverage, so lanes may run beside it.
type Resender struct {
	Sink    string
	Begin   func() (sinks.Writer, error)
	Raw     sinks.Raw
	Deriver *lane.Deriver
	Repairs rejects.Repairs

	Rows, Resolved, Rejected int64 // so far
}

const (
	// maxSkipped is the distance up to which reading through other records is preferred to another read of raw.
	maxSkipped = 10_000
	commitTime = 5 * time.Minute
)

// Resend sends the open rejects in a span, which raw has and the sink covers.
func (s *Resender) Resend(ctx context.Context, p record.Partition, r Rejects, within record.Span) error {
	open, ids := r.Open().Within(within), record.NewHasher(p)
	for _, span := range coalesce(open.Spans()) {
		err := s.Raw.Read(ctx, p, span, func(b *record.Batch) error {
			chosen, _ := sinks.FromRecords(b, ids.IDs(nil, b.Records)).Filter(func(r *record.Record) bool { return !open.Overlaps(only(r.Offset)) })
			if len(chosen.Records) == 0 {
				return nil
			}
			var read record.SpanSet
			for i := range chosen.Records {
				read.Add(only(chosen.Records[i].Offset))
			}
			return s.Deriver.Derive(ctx, chosen, func(slice tables.Slice) error {
				refused, err := s.send(ctx, slice)
				if err != nil {
					return err
				}
				s.Rejected += refused.Len()
				return s.resolve(ctx, p, r, read.Within(slice.Rows.Span).Difference(refused[p]))
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Resender) resolve(ctx context.Context, p record.Partition, r Rejects, taken record.SpanSet) error {
	if taken.Len() == 0 {
		return nil
	}
	n, err := s.Repairs.Update(ctx, s.Sink, p, r.Logged, taken, taken)
	s.Resolved += n
	return err
}

// send commits the rows of a slice, and returns the records that are rejected again.
func (s *Resender) send(ctx context.Context, slice tables.Slice) (Offsets, error) {
	refused := Offsets{}
	refused.AddRejects(slice.Rejects)
	if len(slice.Rows.Records) == 0 {
		return refused, nil
	}
	w, err := s.Begin()
	if err != nil {
		return nil, err
	}
	defer w.Discard()
	if err := w.Add(slice.Rows); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(sinks.WithReplay(ctx), commitTime)
	defer cancel()
	for {
		receipt, err := w.Commit(ctx, func(_ context.Context, list []sinks.Reject) error {
			refused.AddRejects(list)
			return nil
		})
		if !errors.Is(err, sinks.ErrUnfinished) || ctx.Err() != nil {
			s.Rows += receipt.Rows
			return refused, err
		}
	}
}

func coalesce(spans []record.Span) (out []record.Span) {
	for _, s := range spans {
		if n := len(out); n > 0 && s.From-out[n-1].To <= maxSkipped {
			out[n-1].To = s.To
		} else {
			out = append(out, s)
		}
	}
	return out
}
