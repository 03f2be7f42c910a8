package pipeline

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/relay"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// checkLatest refuses the settings of a stream that contradict a sink which keeps the latest record of each key.
func (s *Config) checkLatest(d *config.File, path string) {
	for i, k := range s.Sinks {
		if len(sinks.DeletesBy(k.Options)) > 0 && s.Decode.Value.Unwrap != "debezium" {
			d.Problem(fmt.Sprintf("%s.sinks[%d].%s.key_from", path, i, k.Kind), config.Problem{
				Text: "value needs deletes: ignore, because a tombstone has no value; only with unwrap: debezium does a delete have the row"})
		}
	}
	for _, k := range s.Sinks {
		if s.Dedup.Mode == "drop" && sinks.KeepsLatest(k.Options) {
			d.Problem(path+".dedup.mode", config.Problem{Found: config.Quote(s.Dedup.Mode), Text: fmt.Sprintf(
				"sink %s has keep: latest, and of the values A, B, A dropping would leave B; use mode: measure or none", k.Name)})
			return
		}
	}
}

// valuesFor returns how values are decoded for a typed sink.
func (s *Config) valuesFor(raw objstore.Bucket, c *SinkConfig) *schema.Values {
	v := s.Decode.Values(raw, s.Name)
	if sinks.KeepsLatest(c.Options) {
		return v.ForReplica(sinks.DeletesBy(c.Options))
	}
	return v
}

// acceptRejects returns what looks up the topics of `twgd sink accept-rejects`, and gives it to a sink
// that blocks topics itself.
func (s *Config) acceptRejects(raw objstore.Bucket, c *SinkConfig, sink sinks.Sink) sinks.Accepts {
	accepts := func(ctx context.Context, topic string) (bool, error) {
		return rejects.Accepted(ctx, raw, s.Name, c.Name, topic)
	}
	if blocker, ok := sink.(sinks.TopicBlocker); ok {
		blocker.AcceptRejects(accepts)
	}
	return accepts
}

// Limits of probeKeys.
const (
	probedOffsets = 100 // of each topic
	probeKeysTime = 8 * time.Second
)

// probeKeys lets a sink judge the keys of each topic's last records. It skips records that it cannot
// read or decode in time, because the source and the registry have their own probes.
func (s *Config) probeKeys(ctx context.Context, sink sinks.Sink, c *SinkConfig) error {
	return s.withTrial(ctx, true, func(t *Trial) error {
		var values *schema.Values
		if c.Options.Typed() {
			values = s.valuesFor(t.bucket, c)
		}
		limited, cancel := context.WithTimeout(ctx, probeKeysTime)
		defer cancel()
		for b := range t.lastRecords(limited) {
			table, err := sinks.ForTopic(ctx, sink, b.Partition.Topic)
			checker, ok := table.(sinks.KeyChecker)
			if !ok || err != nil && !errors.Is(err, sinks.ErrNotCreated) {
				return err
			}
			var unfit error
			err = lane.NewDeriver(values, nil, trialMaxRecord).Derive(limited, lane.NewOffered(b, time.Time{}, lane.NewIDs(b.Partition)).Rows(), func(s tables.Slice) error {
				unfit = checker.CheckKeys(ctx, s.Rows) // that of the last slice counts
				return nil
			})
			if err == nil && unfit != nil {
				return unfit
			}
		}
		return nil
	})
}

// lastRecords yields the last records in the longest partition of each topic: from the source if that can
// be read again, and otherwise from raw.
func (t *Trial) lastRecords(ctx context.Context) iter.Seq[*record.Batch] {
	ranges := map[record.Partition]record.Span{}
	var read func(context.Context, record.Partition, record.Span, func(*record.Batch) error) error
	if source, ok := t.cfg.Source.Options.(sources.Rereadable); ok {
		r := relay.Reader{Source: source, Client: "twgd-validate", Lost: func(context.Context, *record.Batch) error { return nil }}
		ranges, _ = t.cfg.Source.Options.Ranges(ctx)
		read = r.Read
	} else if t.raw != nil {
		partitions, _ := t.raw.Partitions(ctx)
		for _, p := range partitions {
			if head, err := t.raw.Head(ctx, p); err == nil {
				ranges[p] = record.Span{From: head.Genesis, To: head.Next}
			}
		}
		read = t.raw.Read
	}
	longest := map[string]record.Partition{}
	for _, p := range slices.SortedFunc(maps.Keys(ranges), record.Partition.Compare) {
		if ranges[p].Len() > ranges[longest[p.Topic]].Len() {
			longest[p.Topic] = p
		}
	}
	return func(yield func(*record.Batch) bool) {
		for _, p := range slices.SortedFunc(maps.Values(longest), record.Partition.Compare) {
			all := &record.Batch{Partition: p, First: max(ranges[p].From, ranges[p].To-probedOffsets), Next: ranges[p].To}
			err := read(ctx, p, all.Span(), func(b *record.Batch) error {
				all.Records = append(all.Records, b.Records...)
				return nil
			})
			if ctx.Err() != nil || err == nil && len(all.Records) > 0 && !yield(all) {
				return
			}
		}
	}
}
