package pipeline

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/source/cursored"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/relay"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/schema"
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
	source, rereadable := s.cfg.Source.Options.(sources.Rereadable)
	if !rereadable && !s.cfg.keepsCursors() || len(s.cfg.Sinks) != 1 {
		return fmt.Errorf("stream %s %w to start: without raw it needs exactly one sink, and a source that can be read again", s.cfg.Name, ErrRefused)
	}
	sink := s.cfg.Sinks[0].Name
	lost := func(ctx context.Context, gap *record.Batch) error {
		e := rejects.Entry{Partition: gap.Partition, Span: gap.Span(), Sink: sink, Reason: rejects.Gap, Detail: gap.Gap, At: time.Now()}
		if err := o.rejects.Append(ctx, e); err != nil {
			return fmt.Errorf("recording a gap: %w", err)
		}
		s.log.Error("the source no longer has records that the sink lacks; recorded as a gap", "sink", sink, "partition", gap.Partition.String(), "offsets", e.Span.String())
		return nil
	}
	if rereadable {
		o.relay = relay.New(o.raw, &relay.Reader{Source: source, Raw: o.raw, Client: s.opt.client(), Lost: lost})
		return nil
	}
	journal := s.cfg.journal(o.bucket, o.raw, s.opt.client())
	journal.Lost = lost
	o.relay = relay.NewNumbered(journal)
	return nil
}

// keepsCursors reports whether the stream has no raw store, and reads its source again from the cursors in its state.
func (s *Config) keepsCursors() bool {
	_, ok := s.Source.Options.(cursored.Source)
	return ok && s.Sole()
}

// journal returns the cursors of a stream for which keepsCursors is true.
func (s *Config) journal(bucket objstore.Bucket, state *raw.Store, client string) *relay.Journal {
	schemas := schema.NewEmbedded(bucket, s.Name) // the first read has stored them
	deps := sources.Deps{Client: client, Schema: func(_ context.Context, text string) (record.Header, error) {
		h, err := schemas.Header(text)
		if err != nil {
			err = fmt.Errorf("%w: %w", sources.ErrSchemaRefused, err)
		}
		return h, err
	}}
	return &relay.Journal{State: state, Source: s.Source.Options.(cursored.Source), Deps: deps}
}

// replayable returns what `twgd recover` reads.
func (s *Stream) replayable(o *openStream) sinks.Raw {
	switch {
	case o.relay == nil:
		return o.raw
	case s.cfg.keepsCursors():
		return relay.Retained{Relay: o.relay, Log: s.cfg.journal(o.bucket, o.raw, s.opt.client()).Log}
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

// auditWithoutRaw makes an audit read the source in place of raw, if the stream has none.
func (s *RawReader) auditWithoutRaw(o *audit.Options) {
	const client = "twgd-audit"
	lost := func(_ context.Context, gap *record.Batch) error {
		return fmt.Errorf("the source deleted offsets %v during the audit", gap.Span())
	}
	source, rereadable := s.Config.Source.Options.(sources.Rereadable)
	switch {
	case s.Config.keepsCursors():
		journal := s.Config.journal(s.Bucket, s.Raw, client)
		journal.Lost = lost
		journal.OnlyNewGaps = true
		o.Journal, o.Reread = journal, journal.Read
	case rereadable && s.Config.Sole():
		o.Reread = (&relay.Reader{Source: source, Raw: s.Raw, Client: client, Lost: lost}).Read
	}
}

// NeedsRaw returns an error if the stream has no raw store for a command to read.
func (s *Config) NeedsRaw() error {
	if !s.Sole() {
		return nil
	}
	return fmt.Errorf("stream %s has state instead of raw, and this command needs the records in raw; read them from the source or from sink %s", s.Name, s.Sinks[0].Name)
}
