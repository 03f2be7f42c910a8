package pipeline

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
)

// Verify is the audit of `twgd audit` and of nodes. Unlike Audit, it confirms its findings, and stores them for Plan.
func (s *RawReader) Verify(ctx context.Context, o audit.Options) (audit.Report, error) {
	o.Confirm, o.Values = true, o.Values || o.Incremental || !o.Since.IsZero()
	if o.Budget > 0 {
		o.HideValues, o.Rules.AcceptGaps = true, true
	}
	began := time.Now()
	report, err := s.Audit(ctx, o)
	if err != nil {
		return report, err
	}
	if err := s.StoreFindings(ctx, &o, &report, began); err != nil {
		report.Notes = append(report.Notes, "the findings were not stored, so `twgd apply` does not know them; audit again with write access to raw: "+termtext.Line(err.Error()))
	}
	return report, nil
}

// noteRewrite tells audits that a rebuild starts or has ended. After an interruption, the end of its lease does.
func (r *rebuilder) noteRewrite(ctx context.Context, running bool) error {
	if ctx.Err() != nil {
		return nil
	}
	rewrite := proof.Rewrite{Offsets: r.job.Spans, Running: running, Lossy: r.job.Goal.Reshaped && r.opt.AllowLoss}
	for _, done := range r.result.Sinks {
		accepted := r.opt.AllowLoss && r.opt.Partial && r.job.Spans == nil && r.job.Topic == ""
		rewrite.Lossy = rewrite.Lossy || accepted || len(done.Discarded) > 0
	}
	return proof.Store{Bucket: r.Bucket, Stream: r.Config.Name}.NoteRewrite(ctx, r.sink.Name, rewrite)
}

// firstExpected returns the offsets from which on a sink should have its rows. It is empty without expect_rows_for.
func (s *RawReader) firstExpected(ctx context.Context, c *SinkConfig, partitions []record.Partition) (_ map[record.Partition]int64, err error) {
	first := map[record.Partition]int64{}
	for i := 0; i < len(partitions) && c.ExpectRowsFor > 0 && err == nil; i++ {
		first[partitions[i]], err = s.Raw.Since(ctx, partitions[i], time.Now().Add(-time.Duration(c.ExpectRowsFor)))
	}
	return first, err
}
