package upsert

import (
	"context"
	"iter"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

var _ sinks.RowScanner = (*snapshot)(nil)

func (s *snapshot) ScanRows(ctx context.Context, offsets tablesink.Spans) iter.Seq2[sinks.RowGroup, error] {
	return tablesink.WithFailure(s.keeper.RowGroups(ctx, s.view.Rows, s.view.Renamed, offsets), s.failure)
}

// RowGroups is ReadRows for several partitions in one pass, as in sinks.RowScanner.
func (k *Keeper) RowGroups(ctx context.Context, s Files, renamed [][2]string, offsets tablesink.Spans) iter.Seq2[sinks.RowGroup, error] {
	scan := tablesink.Scan{Finder: s.Finder, Encoder: k.encoder,
		HasTwin: func(context.Context, record.Partition, record.Span) (bool, error) { return false, nil }} // versions tell them apart
	for _, f := range s.Files {
		scan.Files = append(scan.Files, f.File)
	}
	return func(yield func(sinks.RowGroup, error) bool) {
		for group, err := range scan.RowGroups(ctx, offsets, renamed) {
			if !yield(withoutState(group), err) {
				return
			}
		}
	}
}

func withoutState(group sinks.RowGroup) sinks.RowGroup {
	return func(take func(record.Partition, sinks.StoredRow) error) error {
		var r rowReader
		var current *record.Partition
		return group(func(p record.Partition, in sinks.StoredRow) error {
			if current == nil || *current != p {
				current, r.log = new(p), logFor(p)
			}
			row, ours, err := r.convert(in)
			if err != nil {
				return tablesink.Blocked("%s is corrupt: %v", in.Layout.File, err)
			} else if !ours {
				return nil
			}
			return take(p, row)
		})
	}
}
