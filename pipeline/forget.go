package pipeline

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/sinks"
)

// forgetter returns what carries out requests to forget records, for the partitions that this node owns.
func (s *Stream) forgetter(o *openStream) *forget.Worker {
	opt := forget.Options{Stream: s.cfg.Name, Bucket: o.bucket, Raw: o.raw, Owned: o.stillOwned, Log: s.log,
		Quarantine: func(ctx context.Context, gone func(*quarantine.Row) bool) error {
			_, err := quarantine.Erase(ctx, o.rejects.bucket, s.cfg.Name, gone)
			return err
		}}
	opt.Oldest = func(created time.Time) { s.opt.Metrics.oldestRequest(s.cfg.Name, created) }
	if _, local := o.bucket.Local(); local { // looking costs no request
		opt.Every = time.Second
	}
	for i, l := range o.lanes {
		eraser, ok := o.sinks[i].(sinks.Eraser)
		if !ok {
			continue
		}
		opt.Sinks = append(opt.Sinks, forget.Sink{Name: l.Name(), Eraser: eraser, Covers: func(p record.Partition, offsets record.SpanSet) bool {
			has, ours := o.owned(context.Background())[p]
			set, known := l.Coverage(p)
			for _, one := range offsets.Within(has).Spans() {
				known = known && set.Covers(one)
			}
			return ours && known && !slices.ContainsFunc(l.Holding(p), offsets.Overlaps)
		}})
	}
	return forget.NewWorker(opt)
}
