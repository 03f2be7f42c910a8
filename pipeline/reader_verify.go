package pipeline

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit"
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
