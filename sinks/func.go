package sinks

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
)

// Func returns the options of a write-only sink that calls f with each batch that has rows:
//
//	p.AddSink("print", "Prints records.", func() sinks.Config { return sinks.Func(printBatch) })
//
// Delivery is at least once. A batch counts as written when f returns nil. After an error, f is called
// again with the same batch; return an *Error of kind Blocked if an operator must act. Records may also be
// repeated after a restart, so use Batch.IDs to detect duplicates. The error's text appears in the status.
// A panic in f counts as an error of kind Blocked.
//
// The calls for one configured sink do not overlap, and deliver each partition in offset order. f must
// return when ctx is done, and must not modify or retain the batch.
//
// The sink has one option, rows. With typed, which is the default if the stream decodes its values or
// the sink takes a derived table, the data is in Batch.Values. Record.Value is then empty, or nil for a
// tombstone, because it would reveal masked fields. With bytes, Batch.Values is nil. Find a column by its name
// with Values.Shape().Index, since columns are added as fields appear, or convert the batch with package
// pipeline/codec/arrow.
//
// twgd cannot read or change what f has received, so the audit cannot compare it, and forget cannot erase it.
func Func(f func(ctx context.Context, b *Batch) error) Config { return &funcConfig{f: f} }

type funcConfig struct {
	Defaults
	Rows string `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" enum:"typed|bytes" auto:"typed if the stream decodes its values, otherwise bytes" example:"#typed" doc:"Whether the function receives decoded values or the original bytes."`

	f func(context.Context, *Batch) error
}

func (c *funcConfig) Complete(stream StreamInfo, given func(key string) bool) {
	switch {
	case given("rows"):
	case stream.Decodes || stream.Derived:
		c.Rows = "typed"
	default:
		c.Rows = "bytes"
	}
}

func (c *funcConfig) Typed() bool              { return c.Rows == "typed" }
func (c *funcConfig) CheckDerived(bool) string { return "" }

// Target is empty, because any number of sinks may call one function.
func (c *funcConfig) Target(string) string { return "" }

func (c *funcConfig) New(_ context.Context, deps Deps) (Sink, error) {
	if c.f == nil {
		return nil, errors.New("the function passed to sinks.Func is nil")
	}
	return &funcSink{f: c.f, target: "function " + deps.Stream + "/" + deps.Name, turn: make(chan struct{}, 1)}, nil
}

type funcSink struct {
	f      func(context.Context, *Batch) error
	target string
	turn   chan struct{} // held during a commit
}

func (s *funcSink) Traits() Traits             { return Traits{Kind: "func", Target: s.target, WriteOnly: true} }
func (s *funcSink) Open(context.Context) error { return nil }
func (s *funcSink) Close() error               { return nil }

func (s *funcSink) Coverage(context.Context, Partition) (SpanSet, error) {
	return SpanSet{}, errors.ErrUnsupported
}

func (s *funcSink) Count(context.Context, Partition, []Span) ([]int64, error) {
	return nil, errors.ErrUnsupported
}

func (s *funcSink) Begin() (Writer, error) {
	delivered := 0 // a repeated commit continues with the batch that failed
	return NewBufferedWriter(func(ctx context.Context, batches []*Batch) error {
		select {
		case s.turn <- struct{}{}:
			defer func() { <-s.turn }()
		case <-ctx.Done():
			return ctx.Err()
		}
		for _, b := range batches[delivered:] {
			if len(b.Records) > 0 {
				if err := s.call(ctx, withoutEncodedValues(b)); err != nil {
					return err
				}
			}
			delivered++
		}
		return nil
	}), nil
}

// call blocks the sink after a panic, which would otherwise stop the stream as an internal error.
func (s *funcSink) call(ctx context.Context, b *Batch) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = &Error{Kind: Blocked, Reason: fmt.Sprintf("the sink's function panicked: %v", cause), Err: errors.New(string(debug.Stack()))}
		}
	}()
	return s.f(ctx, b)
}

// withoutEncodedValues returns a typed batch with empty record values, and any other batch unchanged.
func withoutEncodedValues(b *Batch) *Batch {
	if b.Values == nil {
		return b
	}
	out := *b
	out.Records = slices.Clone(b.Records)
	for i, r := range out.Records {
		if r.Value != nil {
			out.Records[i].Value = []byte{}
		}
	}
	return &out
}
