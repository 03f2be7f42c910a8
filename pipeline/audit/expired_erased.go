package audit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
)

// shortfall is a span older than raw in which a sink has too few rows.
type shortfall struct {
	proof.Count
	missing int64
	erased  int64 // of those
	counted bool  // by this audit
}

// removal is a forget.Removal with the end of its request, which is zero while that is open.
type removal struct {
	forget.Removal
	ended time.Time
	exact bool // it has removed all rows at its offsets
}

// omittedBy reports whether a count was taken after the request, and therefore does not include its rows. A span that
// had expired before the request was counted before it too, even if the clocks disagree. It matters for the counts and
// requests of releases that did not store proof.Count.Omitted.
func (r removal) omittedBy(c proof.Count) bool {
	return c.From >= r.Older && !r.ended.IsZero() && r.ended.Before(c.Counted)
}

// explain attributes the shortfalls of a partition in sink i to erasures. It reads nothing if all were explained before.
func (a *auditor) explain(ctx context.Context, f *PartitionFacts, i int, all []shortfall) error {
	explained := f.Sinks[i].progress.Erased
	if !slices.ContainsFunc(all, func(s shortfall) bool { return s.missing > explained[s.From] }) {
		for n := range all {
			all[n].erased = all[n].missing
		}
		return nil
	}
	sink := a.Sinks[i]
	var exact, rough []removal
	for _, r := range a.erasures.Requests {
		if r.Totals.Rows[sink.Name] == 0 && len(r.Totals.Others) == 0 {
			continue
		}
		located, older, err := r.RemovedFrom(ctx, a.Bucket, a.Stream, sink.Name, ability.Of(sink.Sink).BulkEraser != nil, f.Partition)
		if err != nil {
			return fmt.Errorf("some are missing, and forget request %s cannot be read: %w", r.ID, err)
		}
		for _, one := range located {
			if one.Manual {
				remaining, err := sink.Sink.Count(ctx, f.Partition, one.Offsets.Spans())
				if err != nil {
					return err
				}
				for _, rows := range remaining {
					one.Rows = max(one.Rows-rows, 0)
				}
			}
			exact = append(exact, removal{Removal: one, ended: r.Ended, exact: true})
		}
		rough = append(rough, removal{Removal: older, ended: r.Ended})
	}
	attribute(all, append(exact, rough...), sink.Table != nil)
	return nil
}
