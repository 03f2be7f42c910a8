package pipeline

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// sinkUse has the fields of sinks.Deps that depend on who opens the sink: a lane, a rebuild, or a
// command that only reads.
type sinkUse struct {
	readOnly   bool
	spoolDir   string
	queue      int64
	notDurable bool
	resumes    func(context.Context) (bool, error)
	log        *slog.Logger // nil discards the sink's messages
}

// newSink creates a sink of the stream, whose raw store is in bucket. It does not connect.
func (s *Config) newSink(ctx context.Context, bucket objstore.Bucket, c *SinkConfig, use sinkUse) (sinks.Sink, error) {
	return c.Options.New(ctx, sinks.Deps{
		Stream: s.Name, Name: c.Name, StreamID: streamID(bucket, s.Name), Indexed: s.traitsOf(c).Indexed,
		ReadOnly: use.readOnly, SpoolDir: use.spoolDir, Queue: use.queue, NotDurable: use.notDurable, Resumes: use.resumes,
		Log: cmp.Or(use.log, slog.New(slog.DiscardHandler)).With("sink", c.Name),
	})
}

// streamID returns what tells the stream from others of its name.
func streamID(bucket objstore.Bucket, stream string) func(context.Context) (record.ID, error) {
	return func(ctx context.Context) (id record.ID, err error) {
		hash, err := raw.Identity(ctx, bucket, stream)
		if errors.Is(err, objstore.ErrNotFound) {
			return id, nil
		}
		copy(id[:], hash[:])
		return id, err
	}
}
