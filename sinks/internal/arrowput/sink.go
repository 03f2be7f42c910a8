// Package arrowput is the common part of the sinks that upload Arrow record batches with Flight's
// DoPut. It encodes rows, splits them into messages, and gives a receipt once a Protocol has had every
// message acknowledged. docs/internals/formats/arrow.md describes the rows.
package arrowput

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Protocol talks to one kind of server. Its methods are not called concurrently, and its errors are
// of type *sinks.Error.
type Protocol interface {
	// Open checks the connection and the credentials. probe has the columns that every row has, and no batches.
	Open(ctx context.Context, probe *Upload) error
	// Put sends u.Batches, and removes those that the server acknowledges from its front. It returns nil
	// only if none are left.
	Put(ctx context.Context, u *Upload) error
	Close() error
}

// Upload is a sequence of record batches with one schema.
type Upload struct {
	Topic   string // empty unless Options.ByTopic is set
	Layout  *Layout
	Batches []Message
}

// Message is an encoded record batch.
type Message struct {
	Header, Body []byte
	Rows         int64
	ID           string // unique, and the same in every attempt to send the message
}

// Options configure a Sink.
type Options struct {
	Kind, Target string
	Protocol     Protocol
	Format       Format // without its Metadata
	Metadata     metacol.Policy
	Notes        sinks.Notes // may be nil
	ByTopic      bool        // each topic gets an Upload of its own
	MaxMessage   int64       // a row that does not fit into a message of this size is rejected
}

// Sink is a write-only sinks.Sink.
type Sink struct {
	options Options
	turn    chan struct{} // held while the protocol is in use
	settled bool          // format has the metadata columns of earlier rows; guarded by turn

	mu      sync.Mutex
	format  Format
	layouts map[*column.Shape]*Layout
}

// New returns a sink that owns o.Protocol. It does no I/O.
func New(o Options) *Sink {
	s := &Sink{options: o, format: o.Format, turn: make(chan struct{}, 1), layouts: map[*column.Shape]*Layout{}}
	s.format.Metadata, s.settled = o.Metadata.New(), o.Notes == nil || !o.Format.Typed
	return s
}

// Traits implements sinks.Sink.
func (s *Sink) Traits() sinks.Traits {
	return sinks.Traits{Kind: s.options.Kind, Target: s.options.Target, WriteOnly: true}
}

// Open implements sinks.Sink.
func (s *Sink) Open(ctx context.Context) error {
	return s.exclusively(ctx, func(p Protocol) error {
		if err := s.settle(ctx); err != nil {
			return &sinks.Error{Kind: sinks.Retry, Reason: "look up the columns of earlier rows: " + err.Error(), Err: err}
		}
		return p.Open(ctx, &Upload{Layout: s.layout(nil)})
	})
}

// settle adopts the metadata columns of the sink's earlier rows, and records them for later runs.
func (s *Sink) settle(ctx context.Context) error {
	if s.settled {
		return nil
	}
	names, written, err := s.options.Notes.Load(ctx)
	if err != nil {
		return err
	}
	metadata, marker := s.options.Metadata.ForMarked(names, written)
	if marker != "" {
		if err := s.options.Notes.Add(ctx, marker); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.format.Metadata, s.settled = metadata, true
	clear(s.layouts)
	return nil
}

// Begin implements sinks.Sink.
func (s *Sink) Begin() (sinks.Writer, error) { return newWriter(s), nil }

// Coverage implements sinks.Sink.
func (s *Sink) Coverage(context.Context, record.Partition) (record.SpanSet, error) {
	return record.SpanSet{}, errors.ErrUnsupported
}

// Count implements sinks.Sink.
func (s *Sink) Count(context.Context, record.Partition, []record.Span) ([]int64, error) {
	return nil, errors.ErrUnsupported
}

// Close implements sinks.Sink.
func (s *Sink) Close() error { return s.exclusively(context.Background(), Protocol.Close) }

func (s *Sink) exclusively(ctx context.Context, f func(Protocol) error) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
		return f(s.options.Protocol)
	case <-ctx.Done():
		return &sinks.Error{Kind: sinks.Retry, Reason: "interrupted before the upload began", Err: ctx.Err()}
	}
}

// maxLayouts bounds the cache of layouts, which would otherwise keep every obsolete shape.
const maxLayouts = 256

func (s *Sink) layout(shape *column.Shape) *Layout {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.layouts[shape] == nil {
		if len(s.layouts) >= maxLayouts {
			clear(s.layouts)
		}
		s.layouts[shape] = newLayout(s.format, shape)
	}
	return s.layouts[shape]
}

// BatchConfig says when collected rows are sent.
type BatchConfig struct {
	Rows  int             `yaml:"rows" reload:"live" default:"100000" min:"1" max:"10000000" doc:"Number of rows."`
	Bytes config.Size     `yaml:"bytes" reload:"live" default:"8MiB" min:"1KiB" max:"1GiB" doc:"Size of the Arrow data."`
	Age   config.Duration `yaml:"age" reload:"live" default:"200ms" min:"1ms" max:"1h" doc:"Time since the first record. If uploads are slow, it grows to ten times their duration, up to 1s."`
}

// Roll returns the limits for sinks.Config.CommitAt.
func (b BatchConfig) Roll() sinks.Roll {
	return sinks.Roll{Rows: int64(b.Rows), Bytes: int64(b.Bytes), Age: time.Duration(b.Age)}
}

// DefaultRows is the value of the option rows if it is auto.
func DefaultRows(stream sinks.StreamInfo) string {
	if stream.Decodes || stream.Derived {
		return "typed"
	}
	return "bytes"
}
