package findings

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
)

// ReportSnapshot stores a doubt about a replica, because a snapshot of its source table begins after earlier records.
func (w *Watcher) ReportSnapshot(ctx context.Context, replica string, p record.Partition, begin int64) error {
	return w.Report(ctx, change.Finding{Kind: change.SnapshotRepeated, Sink: replica, Topic: p.Topic, Partition: &p.Number,
		Span: &record.Span{To: begin + 1}, Depth: change.Values, Detector: change.TheSource, At: time.Now().UTC()})
}
