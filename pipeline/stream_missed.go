package pipeline

import (
	"context"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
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
		offsets := missed.Offsets(covered, record.SpanSet{}, firstInRaw)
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

// recordDropped stores what a table has lost permanently, because it no longer has the beginning of its noted coverage.
func (s *Stream) recordDropped(ctx context.Context, o *openStream, c *SinkConfig, p record.Partition, noted record.SpanSet) error {
	r := apply.Reader{Config: s.cfg.forApply(), Bucket: o.bucket, Raw: o.raw, RejectLog: o.rejects.Index()}
	offsets, err := r.RecordDropped(ctx, c.Name, o.sinks[slices.Index(s.cfg.SinkNames(), c.Name)], p, noted)
	if offsets.Len() == 0 || err != nil {
		return err
	}
	s.log.Error("a table lacks rows that raw no longer has; `twgd status` has the remedy", "sink", c.Name, "partition", p.String(), "offsets", offsets.String())
	o.findings.Expect()
	return o.findings.Sync(ctx)
}
