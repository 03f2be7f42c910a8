package forget

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/sinks"
)

// A sink that was restored or added back can have rows of records that an earlier request has erased. No search of raw
// finds those, so every request also removes the rows at their offsets.

// erasedEarlier returns the offsets from is.Older on that ended requests have removed from raw. It reads them once for
// each request, and knows the requests as of the last call of leftEarlier.
func (w *Worker) erasedEarlier(ctx context.Context, m *matcher, p record.Partition, is *Progress) (record.SpanSet, error) {
	span := m.narrow(p, record.Span{From: is.Older, To: is.End})
	if len(w.ended.read) == 0 || span.Empty() {
		return record.SpanSet{}, nil
	}
	if known, ok := m.erased.Load(p); ok {
		return known.(record.SpanSet), nil
	}
	proofs := proof.Store{Bucket: w.opt.Bucket, Stream: w.opt.Stream}
	offsets, err := proofs.ErasedBy(ctx, p, span, func(request string) bool { return w.ended.read[request] })
	if err == nil {
		m.erased.Store(p, offsets)
	}
	return offsets, err
}

// eraseReturned removes the rows at those offsets. It returns false while a sink is not ready.
func (w *Worker) eraseReturned(ctx context.Context, m *matcher, p record.Partition, is *Progress) (done bool, _ error) {
	offsets, err := w.erasedEarlier(ctx, m, p, is)
	if err != nil {
		return false, err
	}
	for _, s := range w.opt.Sinks {
		if s.Rows == nil || s.Eraser == nil || offsets.Len() == 0 {
			continue
		}
		if !s.Covers(p, offsets) {
			return false, s.problem()
		}
		seen := map[string]bool{}
		records, err := w.returnedTo(ctx, s, p, offsets, seen, &is.Totals)
		is.Matched = m.numbers(is.Matched, seen)
		if err == nil {
			err = w.erase(ctx, s, p, records, is)
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// returnedTo is recordsAt for erased offsets. It scans a large table only if a request has missed some sink. It
// reports in t if it leaves rows out.
func (w *Worker) returnedTo(ctx context.Context, s Sink, p record.Partition, offsets record.SpanSet, seen map[string]bool, t *Totals) ([]sinks.Erased, error) {
	unchecked := Totals{RestoresUnchecked: []string{s.Name}}
	if s.Rows.Lookup != nil && !w.ended.missedPlace {
		how, err := s.Rows.Lookup(ctx, p.Topic)
		if err != nil {
			return nil, &sinkError{s.Name, err}
		}
		if how != ability.ByOffset {
			t.add(unchecked)
			return nil, nil
		}
	}
	records, err := s.recordsAt(ctx, p, offsets, seen)
	if errors.Is(err, objstore.ErrArchived) { // an unrelated request must not wait for old files
		t.add(unchecked)
		return nil, nil
	}
	return records, err
}

// countReturned adds those rows to a dry run, and their keys to seen.
func (d *dryRun) countReturned(ctx context.Context, erased offsetsByPartition, t *Totals, seen map[string]bool) error {
	for p, offsets := range erased {
		for _, s := range d.opt.Sinks {
			if s.Rows == nil || offsets.Len() == 0 {
				continue
			}
			records, err := d.returnedTo(ctx, s, p, offsets, seen, t)
			if err != nil {
				return err
			}
			if len(records) > 0 {
				t.AddSink(s.Name, p, sinks.EraseResult{Rows: int64(len(records))})
			}
		}
	}
	return nil
}
