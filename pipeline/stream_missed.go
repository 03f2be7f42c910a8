package pipeline

import (
	"context"
	"sync"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/missed"
	"github.com/stream-arrow/twgd/sinks"
)

// recordsMissed returns the lane.Options.Missed of a sink.
func (s *Stream) recordsMissed(o *openStream, c *SinkConfig) func(context.Context, record.Partition, record.SpanSet, int64) error {
	replica := sinks.KeepsLatest(c.Options)
	if s.cfg.Sole() || !replica && s.cfg.whyNoTime(c) != "" {
		return nil
	}
	var handled sync.Map // of record.SpanSet, by partition
	return func(ctx context.Context, p record.Partition, covered record.SpanSet, firstInRaw int64) error {
		offsets := missed.Offsets(covered, firstInRaw)
		known, ok := handled.Load(p)
		if offsets.Len() == 0 || ok && offsets.Difference(known.(record.SpanSet)).Len() == 0 {
			return nil
		}
		if err := o.gaps.MarkNew(ctx, gaps.OfAll(p, offsets, c.Name)); err != nil {
			return err
		}
		if !replica { // audits count its old rows
			handled.Store(p, offsets)
			return nil
		}
		logged, err := o.rejects.AppendMissed(ctx, c.Name, p, offsets)
		if err != nil {
			return err
		}
		handled.Store(p, offsets)
		if logged.Len() > 0 {
			s.log.Error("a replica has missed changes that raw no longer has, so it may have outdated, deleted or erased rows; "+
				"restore a later backup or have the source send all rows again, and then audit with --accept-gaps",
				"sink", c.Name, "partition", p.String(), "offsets", logged.String())
		}
		return nil
	}
}
