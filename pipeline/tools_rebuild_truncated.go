package pipeline

import (
	"context"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

const (
	probedOffsets = 100     // in which the oldest record is sought
	smallStream   = 100_000 // offsets in raw
)

// looksTruncated looks up the oldest record of each topic, to find a table that was emptied and has got rows since.
func (r *rebuilder) looksTruncated(ctx context.Context, offsets int64) (bool, error) {
	j := r.job
	if sinks.KeepsLatest(j.Sink) || j.Table.Derives() && offsets > smallStream { // a filter would cost each plan an audit
		return false, nil
	}
	rejected := sync.OnceValues(func() (change.Spans, error) {
		return everRejected(ctx, rejects.NewIndex(r.Bucket, j.Stream), j.Name)
	})
	for _, topic := range topicNames(j.Partitions) {
		table, err := sinks.ForTopic(ctx, j.Sink, topic)
		probed := ability.Of(table).Truncatable
		if err != nil || probed == nil { // a table that does not open is reported already
			continue
		}
		suspect, err := probed.LooksTruncated(ctx, func() (id *record.ID, _ error) {
			except, err := rejected()
			for _, p := range j.Partitions {
				if p.Topic == topic && id == nil && err == nil {
					id, err = r.oldestID(ctx, p, except[p])
				}
			}
			return id, err
		})
		if suspect || err != nil {
			return suspect, err
		}
	}
	return false, nil
}

// oldestID returns the id of the first record in raw that the sink covers, apart from some offsets.
func (r *rebuilder) oldestID(ctx context.Context, p record.Partition, except record.SpanSet) (id *record.ID, _ error) {
	inRaw, err := r.job.Reproducible(ctx, p)
	if err != nil {
		return nil, err
	}
	covered, err := r.job.Sink.Coverage(ctx, p)
	spans := covered.Intersection(inRaw).Difference(except).Spans()
	if err != nil || len(spans) == 0 {
		return nil, err
	}
	hasher, span := record.NewHasher(p), spans[0]
	span.To = min(span.To, span.From+probedOffsets)
	err = r.Raw.Read(ctx, p, span, func(b *record.Batch) error {
		if id == nil && len(b.Records) > 0 {
			id = new(hasher.ID(&b.Records[0]))
		}
		return nil
	})
	return id, err
}
