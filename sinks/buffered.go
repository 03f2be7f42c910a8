package sinks

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// NewBufferedWriter returns a Writer that keeps a copy of each batch in memory, and passes all of them to
// commit in the order in which they were added. It suits a sink without Traits.Files that rejects no
// records.
//
// commit must store the rows and the span of every batch as Writer.Commit describes, and must not modify
// the batches. An error that is not an *Error is reported with the kind Retry.
func NewBufferedWriter(commit func(ctx context.Context, batches []*Batch) error) Writer {
	return &bufferedWriter{commit: commit}
}

type bufferedWriter struct {
	commit  func(context.Context, []*Batch) error
	batches []*Batch
	size    Size
}

func (w *bufferedWriter) Add(b *Batch) error {
	kept, size := *b, w.size
	kept.Records, kept.IDs = slices.Clone(b.Records), slices.Clone(b.IDs)
	for i := range kept.Records {
		r := &kept.Records[i]
		r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), slices.Clone(r.Headers)
		for j, h := range r.Headers {
			r.Headers[j].Value = bytes.Clone(h.Value)
		}
		size.Rows, size.Held, size.Out = size.Rows+1, size.Held+r.Size()+int64(len(RecordID{})), size.Out+r.Payload()
	}
	if b.Values != nil {
		kept.Values = column.NewBatch(b.Values.Shape())
		if err := kept.Values.Append(b.Values); err != nil {
			return err
		}
		_, held := kept.Values.Size()
		size.Held += held
	}
	w.batches, w.size = append(w.batches, &kept), size
	return nil
}

func (w *bufferedWriter) Size() Size { return w.size }

func (w *bufferedWriter) Spans() map[Partition]SpanSet {
	spans := map[Partition]SpanSet{}
	for _, b := range w.batches {
		set := spans[b.Partition]
		set.Add(b.Span)
		spans[b.Partition] = set
	}
	return spans
}

func (w *bufferedWriter) Commit(ctx context.Context, _ Report) (Receipt, error) {
	switch err := w.commit(ctx, w.batches); {
	case err == nil:
		return Receipt{Spans: w.Spans(), Rows: w.size.Rows, Bytes: w.size.Out}, nil
	case errors.As(err, new(*Error)):
		return Receipt{}, err
	default:
		return Receipt{}, &Error{Kind: Retry, Reason: err.Error(), Err: err}
	}
}

func (w *bufferedWriter) Discard() { w.batches, w.size = nil, Size{} }
