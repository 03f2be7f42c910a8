package pipeline

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/relay"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// recordStore is where the intake puts records: raw, or the relay of a stream without raw.
type recordStore interface {
	sinks.Raw
	Skip(ctx context.Context, p record.Partition, to int64, reason string) (sinks.Stored, error)
}

func (o *openStream) records() recordStore {
	if o.relay != nil {
		return o.relay
	}
	return o.raw
}

func (o *openStream) gate() Gate {
	if o.relay == nil {
		return nil
	}
	return o.relay
}

// openRelay prepares a stream without raw. Records that the source has deleted go to the reject log.
func (s *Stream) openRelay(o *openStream) error {
	source, ok := s.cfg.Source.Options.(sources.Rereadable)
	if !ok || len(s.cfg.Sinks) != 1 {
		return fmt.Errorf("stream %s %w to start: without raw it needs exactly one sink, and a source that can be read again", s.cfg.Name, ErrRefused)
	}
	sink := s.cfg.Sinks[0].Name
	o.relay = relay.New(o.raw, &relay.Reader{Source: source, Raw: o.raw, Client: s.opt.client(), Lost: func(ctx context.Context, gap *record.Batch) error {
		e := rejects.Entry{Partition: gap.Partition, Span: gap.Span(), Sink: sink, Reason: rejects.Gap, Detail: gap.Gap, At: time.Now()}
		if err := o.rejects.writer.Append(ctx, []rejects.Entry{e}); err != nil {
			return fmt.Errorf("recording a gap: %w", err)
		}
		o.rejects.index.Add(e)
		s.log.Error("the source no longer has records that the sink lacks; recorded as a gap", "sink", sink, "partition", gap.Partition.String(), "offsets", e.Span.String())
		return nil
	}})
	return nil
}

// replayable returns what `twgd recover` reads.
func (s *Stream) replayable(o *openStream) sinks.Raw {
	if o.relay == nil {
		return o.raw
	}
	return relay.Retained{Relay: o.relay, Log: s.cfg.sourceLog(o.raw)}
}

// sourceLog returns a function that asks for the offsets that the source has of a partition.
func (s *Config) sourceLog(store *raw.Store) func(context.Context, record.Partition) (record.Span, error) {
	return func(ctx context.Context, p record.Partition) (record.Span, error) {
		all, err := s.Source.Options.Ranges(ctx)
		if log, ok := relay.RangeOf(ctx, store, all, p); ok {
			return log, nil
		}
		return record.Span{}, errors.Join(fmt.Errorf("the source does not list %v", p), err)
	}
}

// reread returns how an audit reads the source, or nil if the stream has raw.
func (s *Config) reread(store *raw.Store) func(context.Context, record.Partition, record.Span, func(*record.Batch) error) error {
	source, ok := s.Source.Options.(sources.Rereadable)
	if !ok || !s.Sole() {
		return nil
	}
	r := relay.Reader{Source: source, Raw: store, Client: "twgd-audit", Lost: func(_ context.Context, gap *record.Batch) error {
		return fmt.Errorf("the source deleted offsets %v during the audit", gap.Span())
	}}
	return r.Read
}

// NeedsRaw returns an error if the stream has no raw store for a command to read.
func (s *Config) NeedsRaw() error {
	if !s.Sole() {
		return nil
	}
	return fmt.Errorf("stream %s has state instead of raw, and this command needs the records in raw; read them from the source or from sink %s", s.Name, s.Sinks[0].Name)
}
