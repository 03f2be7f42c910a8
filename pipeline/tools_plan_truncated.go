package pipeline

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

const (
	probedOffsets = 100     // in which the oldest record is sought
	smallStream   = 100_000 // offsets in raw
)

// truncatable is a table whose coverage outlasts a TRUNCATE.
type truncatable interface {
	LooksTruncated(ctx context.Context, oldest func() (*record.ID, error)) (bool, error)
}

// findTruncation adds a repair if a table of sink i was emptied, and has got rows since. A lookup of its oldest record
// raises the suspicion, and an audit confirms it.
func (s *RawReader) findTruncation(ctx context.Context, f *change.Facts, i int) error {
	c, all, offsets := &s.Config.Sinks[i], change.Spans{}, int64(0)
	for p, span := range f.Raw {
		all[p], offsets = record.NewSpanSet(span), offsets+span.Len()
	}
	mayFilter := f.Sinks[i].Settings[change.From] != "" // which would cost each plan an audit
	if c.Kind != "postgres" || sinks.KeepsLatest(c.Options) || mayFilter && offsets > smallStream {
		return nil
	}
	suspect, err := s.looksTruncated(ctx, i, f.Raw)
	if suspect && errors.Is(s.auditEmptySink(ctx, i), errEmptied) {
		f.Found = append(f.Found, change.Step{Kind: change.Rewrite, Sink: c.Name, Spans: all, Reasons: []string{"the oldest rows are missing, as after a TRUNCATE"}})
	}
	return err
}

func (s *RawReader) looksTruncated(ctx context.Context, i int, inRaw map[record.Partition]record.Span) (bool, error) {
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		return false, err
	}
	defer sink.Close()
	if err := sink.Open(ctx); err != nil {
		return false, ignoreNotCreated(err)
	}
	rejected := sync.OnceValues(func() (change.Spans, error) {
		index, err := rejects.NewIndex(s.Bucket, s.Config.Name).OfSink(ctx, s.Config.Sinks[i].Name)
		all := change.Spans{}
		for p := range index {
			all[p] = index[p].All()
		}
		return all, err
	})
	partitions := slices.SortedFunc(maps.Keys(inRaw), record.Partition.Compare)
	for _, topic := range topicNames(partitions) {
		table, err := sinks.ForTopic(ctx, sink, topic)
		probed, ok := table.(truncatable)
		if err != nil || !ok { // the inspection reports a table that does not open
			continue
		}
		first := partitions[slices.IndexFunc(partitions, func(p record.Partition) bool { return p.Topic == topic }):]
		suspect, err := probed.LooksTruncated(ctx, func() (id *record.ID, _ error) {
			except, err := rejected()
			for n := 0; n < len(first) && first[n].Topic == topic && id == nil && err == nil; n++ {
				id, err = s.oldestID(ctx, sink, first[n], record.NewSpanSet(inRaw[first[n]]).Difference(except[first[n]]))
			}
			return id, err
		})
		if suspect || err != nil {
			return suspect, err
		}
	}
	return false, nil
}

// oldestID returns the id of the first record among some offsets that a sink covers.
func (s *RawReader) oldestID(ctx context.Context, sink sinks.Sink, p record.Partition, among record.SpanSet) (id *record.ID, _ error) {
	covered, err := sink.Coverage(ctx, p)
	spans := covered.Intersection(among).Spans()
	if err != nil || len(spans) == 0 {
		return nil, err
	}
	hasher, span := record.NewHasher(p), spans[0]
	span.To = min(span.To, span.From+probedOffsets)
	err = s.Raw.Read(ctx, p, span, func(b *record.Batch) error {
		if id == nil && len(b.Records) > 0 {
			id = new(hasher.ID(&b.Records[0]))
		}
		return nil
	})
	return id, err
}
