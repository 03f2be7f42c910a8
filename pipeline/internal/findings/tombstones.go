package findings

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
)

// ReportMissedDeletes stores a doubt for each of some replicas, because the source has removed offsets of a partition
// that may have had tombstones.
func (w *Watcher) ReportMissedDeletes(ctx context.Context, replicas []string, p record.Partition, removed record.Span) error {
	if len(replicas) == 0 {
		return nil
	}
	var doubts []change.Finding
	for _, sink := range replicas {
		doubts = append(doubts, change.Finding{Kind: change.TombstonesMissed, Sink: sink, Topic: p.Topic, Partition: &p.Number, Span: &removed,
			Reach: change.SourceRecords, Detector: change.TheSource, At: time.Now().UTC()})
	}
	return w.Report(ctx, doubts...)
}
