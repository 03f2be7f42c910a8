package rowstate

import (
	"context"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/sinks"
)

// RawStore is the part of the raw store that tells which records it has.
type RawStore interface {
	restore.States
	Head(ctx context.Context, p record.Partition) (sinks.Head, error)
}

// Sink identifies a sink.
type Sink struct {
	Bucket objstore.Bucket // raw's
	Stream string
	Name   string
}

// Records describes the records that raw has for one sink in one partition.
type Records struct {
	// Span has the offsets that raw stores, from the sink's floor on.
	Span record.Span
	// Hidden has the offsets whose records are not for this sink; see restore.Ledger.Hidden.
	Hidden record.SpanSet
	// Orphaned has the offsets at which the sink may have rows whose records raw has lost.
	Orphaned record.SpanSet

	sink   Sink
	ledger restore.Ledger
}

// Retained returns the offsets of raw whose rows a sink should still have. The rows below floor may have been deleted
// on purpose, so they are neither missed nor written again.
func Retained(raw record.Span, floor int64) record.Span {
	return record.Span{From: max(raw.From, floor), To: raw.To}
}

// Records reads what raw has of a partition. Call it after reading the sink, which is then never ahead of the result.
func (s Sink) Records(ctx context.Context, raw RawStore, p record.Partition, floor int64) (Records, error) {
	head, err := raw.Head(ctx, p)
	if err != nil {
		return Records{}, err
	}
	ledger, err := restore.Load(ctx, raw, p)
	if err != nil {
		return Records{}, err
	}
	span := Retained(record.Span{From: head.Genesis, To: head.Next}, floor)
	return Records{Span: span, Hidden: ledger.Hidden(s.Name), Orphaned: ledger.Orphaned(s.Name), sink: s, ledger: ledger}, nil
}

// Reproducible returns the offsets whose rows raw can write again.
func (r Records) Reproducible(ctx context.Context) (record.SpanSet, error) {
	stored := record.NewSpanSet(r.Span)
	doubtful, err := r.doubtful(ctx, stored)
	return stored.Difference(r.Orphaned).Difference(doubtful), err
}

// Origins returns the covered offsets whose rows were written from the records in Span.
func (r Records) Origins(ctx context.Context, covered record.SpanSet) (record.SpanSet, error) {
	doubtful, err := r.doubtful(ctx, covered)
	return covered.Within(r.Span).Difference(r.ledger.Unrelated(r.sink.Name)).Difference(doubtful), err
}

// doubtful returns the offsets whose rows may be from before a restore of raw, because no node has checked the sink yet.
func (r Records) doubtful(ctx context.Context, offsets record.SpanSet) (record.SpanSet, error) {
	return r.ledger.Doubtful(ctx, r.sink.Bucket, r.sink.Stream, r.sink.Name, offsets)
}
