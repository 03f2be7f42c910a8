package pipeline

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
	"github.com/stream-arrow/twgd/pipeline/internal/rename"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// renameChecker connects a stream to package rename. bucket is raw's.
func (s *Config) renameChecker(bucket objstore.Bucket) *rename.Checker {
	c := &rename.Checker{ID: s.Name, Name: s.DisplayName(), Configured: s.configured, Source: s.Source.Options,
		Origin: earlier.Origin(s.Source.Kind, s.Source.Options), Bucket: bucket, Codec: s.Raw.Compression, Shared: s.Raw.Shared}
	for _, k := range s.Sinks {
		c.Sinks = append(c.Sinks, rename.Sink{ID: k.Name, Name: k.DisplayName()})
	}
	c.NewSink = func(ctx context.Context, store *raw.Store, i int, streamID, sinkID string) (sinks.Sink, error) {
		former := *s
		former.Name = streamID
		former.Sinks = slices.Clone(s.Sinks)
		former.Sinks[i].Name = sinkID
		return (&RawReader{Config: &former, Bucket: bucket, Raw: store}).NewSink(ctx, i)
	}
	return c
}

// admitNew refuses a renamed stream without id, and stores what will identify its source after a rename.
func (s *Config) admitNew(ctx context.Context, bucket objstore.Bucket) error {
	checker := s.renameChecker(bucket)
	if why, err := checker.RefuseStream(ctx); err != nil {
		return err
	} else if why != "" {
		return fmt.Errorf("stream %s %w to start: %s", s.DisplayName(), ErrRefused, why)
	}
	return checker.RecordOrigin(ctx)
}

// renameSteps returns a step that cannot be applied for each rename without id.
func (s *RawReader) renameSteps(ctx context.Context) ([]change.Step, error) {
	return s.Config.renameChecker(s.Bucket).Steps(ctx, s.Raw)
}

// probeRenames returns the error with which a node would refuse a rename without id.
func (s *RawReader) probeRenames(ctx context.Context) error {
	steps, _ := s.renameSteps(ctx) // the source and the sinks have their own probes
	if len(steps) == 0 {
		return nil
	}
	return &sinks.Error{Kind: sinks.Blocked, Reason: steps[0].Blocked}
}

// formerRowsTimeout limits FormerRows, which opens every sink for each stream in raw that is not configured.
const formerRowsTimeout = time.Minute

// FormerRows describes the rows in the stream's destinations that a stream which is not configured has loaded from the same source.
func (s *RawReader) FormerRows(ctx context.Context) (texts []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, formerRowsTimeout)
	defer cancel()
	found, err := s.Config.renameChecker(s.Bucket).FindFormerRows(ctx)
	for _, f := range found {
		texts = append(texts, f.String()+"; only a configuration with that stream can audit or erase them")
	}
	return texts, err
}
