package filesink

import (
	"context"
	"iter"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

var _ sinks.RowReader = (*Sink)(nil)

// ReadRows implements sinks.RowReader. It also reads files that other programs have merged, whose
// rows may be in any order.
func (s *Sink) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		files, others, err := s.Files(ctx, p)
		files = slices.DeleteFunc(files, func(e Entry) bool { return !offsets.Overlaps(e.Span) })
		if err == nil {
			err = s.format.MergeRows(ctx, files, others, s.only(p), offsets, func(r sinks.StoredRow) bool {
				if r.Layout.Foreign && placeOf(r).excludes(p) {
					return true
				}
				return yield(r, nil)
			})
		}
		if err != nil {
			yield(sinks.StoredRow{}, Classify("read the rows of "+p.String(), err))
		}
	}
}

// ReadsInParallel implements sinks.ParallelReader.
func (*Sink) ReadsInParallel() {}
