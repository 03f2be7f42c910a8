package pipeline

import (
	"context"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// A replica that is restored from a backup older than raw never gets some changes. Audits cannot count its old rows, as
// they do for other sinks, so the node logs those offsets as expired.

// recordsMissed returns the lane.Options.Missed of a sink.
func (s *Stream) recordsMissed(o *openStream, c *SinkConfig) func(context.Context, record.Partition, record.SpanSet) error {
	if !sinks.KeepsLatest(c.Options) || s.cfg.Sole() {
		return nil
	}
	var logged sync.Map // of record.SpanSet, by partition
	return func(ctx context.Context, p record.Partition, missed record.SpanSet) error {
		known, ok := logged.Load(p)
		if ok && missed.Difference(known.(record.SpanSet)).Len() == 0 {
			return nil
		}
		err := s.logMissed(ctx, o, c.Name, p, missed)
		if err == nil {
			logged.Store(p, missed)
		}
		return err
	}
}

// logMissed adds the offsets that the reject log does not explain yet.
func (s *Stream) logMissed(ctx context.Context, o *openStream, sink string, p record.Partition, missed record.SpanSet) error {
	if err := o.rejects.index.Load(ctx); err != nil {
		return err
	}
	err := o.rejects.index.Partitions(ctx, func(of record.Partition, set *rejects.Set) {
		if of == p {
			missed = missed.Difference(rejects.ByReason(set.Spans(p, sink)).All())
		}
	})
	if err != nil || missed.Len() == 0 {
		return err
	}
	var entries []rejects.Entry
	for _, span := range missed.Spans() {
		entries = append(entries, rejects.Entry{Partition: p, Span: span, Sink: sink, Reason: rejects.Expired, At: time.Now()})
	}
	if err := o.rejects.writer.Append(ctx, entries); err != nil {
		return err
	}
	o.rejects.index.Add(entries...)
	s.log.Error("a replica has missed changes that raw no longer has, so it may have outdated, deleted or erased rows; restore a later backup, or have the source send all rows again",
		"sink", sink, "partition", p.String(), "offsets", missed.String())
	return nil
}
