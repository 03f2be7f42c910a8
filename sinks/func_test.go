package sinks_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/sinktest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// receiver is a destination for sinks.Func that can fail, or receive without returning.
type receiver struct {
	mu       sync.Mutex
	rows     map[sinks.Partition][]sinktest.Row
	err      error
	withheld func()
}

func (r *receiver) receive(ctx context.Context, b *sinks.Batch) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return r.err
	}
	for i, record := range b.Records {
		r.rows[b.Partition] = append(r.rows[b.Partition], sinktest.Row{ID: b.IDs[i], Record: record})
	}
	if r.withheld != nil {
		r.withheld()
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestFuncPassesTheSuite(t *testing.T) {
	sinktest.Run(t, func(*testing.T) sinktest.Fixture {
		r := &receiver{rows: map[sinks.Partition][]sinktest.Row{}}
		return sinktest.Fixture{
			Topic: "orders",
			Sink:  func(t *testing.T) sinks.Sink { return must(sinks.Func(r.receive).New(t.Context(), sinks.Deps{})) },
			Read:  func(_ *testing.T, p sinks.Partition) []sinktest.Row { return r.rows[p] },
			Break: func(*testing.T) func() {
				r.err = errors.New("unreachable")
				return func() { r.err = nil }
			},
			Withhold: func(*testing.T) (<-chan struct{}, func()) {
				received := make(chan struct{})
				r.withheld = sync.OnceFunc(func() { close(received) })
				return received, func() { r.withheld = nil }
			},
		}
	})
}

func batchAt(offset int64, value []byte) *sinks.Batch {
	return &sinks.Batch{Span: sinks.Span{From: offset, To: offset + 1}, Records: []sinks.Record{{Offset: offset, Value: value}}, IDs: make([]sinks.RecordID, 1)}
}

func writerOf(t *testing.T, sink sinks.Sink, batches ...*sinks.Batch) sinks.Writer {
	w := must(sink.Begin())
	t.Cleanup(w.Discard)
	for _, b := range batches {
		if err := w.Add(b); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

func TestFuncContinuesWithTheBatchThatFailed(t *testing.T) {
	var calls []int64
	sink := must(sinks.Func(func(_ context.Context, b *sinks.Batch) error {
		if calls = append(calls, b.Span.From); len(calls) == 2 {
			return &sinks.Error{Kind: sinks.Blocked, Reason: "quota exceeded"}
		}
		return nil
	}).New(t.Context(), sinks.Deps{}))
	w := writerOf(t, sink, batchAt(0, nil), batchAt(1, nil), &sinks.Batch{Span: sinks.Span{From: 2, To: 3}}, batchAt(3, nil))
	if _, err := w.Commit(t.Context(), nil); sinks.KindOf(err) != sinks.Blocked {
		t.Fatalf("the first commit returned %v, want the function's error", err)
	}
	receipt := must(w.Commit(t.Context(), nil))
	if covered := receipt.Spans[sinks.Partition{}].String(); !slices.Equal(calls, []int64{0, 1, 1, 3}) || receipt.Rows != 3 || covered != "[0, 4)" {
		t.Errorf("called for %v; the receipt has %d rows and %s", calls, receipt.Rows, covered)
	}
}

func TestPanicInFuncBlocksItsSink(t *testing.T) {
	sink := must(sinks.Func(func(context.Context, *sinks.Batch) error { panic("oops") }).New(t.Context(), sinks.Deps{}))
	var fault *sinks.Error
	_, err := writerOf(t, sink, batchAt(0, nil)).Commit(t.Context(), nil)
	if !errors.As(err, &fault) || fault.Kind != sinks.Blocked || fault.Reason != "the sink's function panicked: oops" {
		t.Errorf("got %v", err)
	}
}

func TestFuncCallsDoNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		entered, proceed := make(chan struct{}, 2), make(chan struct{})
		sink := must(sinks.Func(func(context.Context, *sinks.Batch) error {
			entered <- struct{}{}
			<-proceed
			return nil
		}).New(t.Context(), sinks.Deps{}))
		var commits sync.WaitGroup
		for offset := range int64(2) {
			w := writerOf(t, sink, batchAt(offset, nil))
			commits.Go(func() { must(w.Commit(t.Context(), nil)) })
		}
		synctest.Wait()
		if len(entered) != 1 {
			t.Errorf("%d calls are in progress", len(entered))
		}
		close(proceed)
		commits.Wait()
	})
}

func TestTypedFuncGetsColumnsWithoutTheEncodedValue(t *testing.T) {
	shape := &column.Shape{Fields: []column.Field{{ID: 1, Name: "n", Type: column.Type{Kind: column.Int64}}}}
	values := column.NewBatch(shape)
	values.Column(0).AppendInt64(7)
	values.EndRows(1)
	values.AppendNull()
	b := &sinks.Batch{Span: sinks.Span{To: 2}, Records: []sinks.Record{{Value: []byte(`{"n":7,"card":"4111"}`)}, {Offset: 1}}, IDs: make([]sinks.RecordID, 2), Values: values}

	var got []string
	sink := must(sinks.Func(func(_ context.Context, b *sinks.Batch) error {
		for i, r := range b.Records {
			got = append(got, fmt.Sprintf("%s %q %v", b.Values.Row(i).AppendJSON(nil), r.Value, r.Value == nil))
		}
		return nil
	}).New(t.Context(), sinks.Deps{}))
	w := writerOf(t, sink, b)
	values.Truncate(0) // the caller reuses its buffers
	values.Column(0).AppendInt64(8)
	must(w.Commit(t.Context(), nil))
	if want := []string{`{"n":7} "" false`, `null "" true`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFuncIsTypedIfTheStreamDecodes(t *testing.T) {
	for stream, want := range map[sinks.StreamInfo]bool{{}: false, {Decodes: true}: true, {Derived: true}: true} {
		options := sinks.Func(nil)
		options.(sinks.Completer).Complete(stream, func(string) bool { return false })
		if options.Typed() != want {
			t.Errorf("%+v: Typed is %v", stream, !want)
		}
	}
}
