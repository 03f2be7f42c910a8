package rebuild

import (
	"context"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
)

// smallLake is the number of offsets up to which a plan counts rows in an Iceberg or Delta table. That may read the
// offsets in all of its files.
const smallLake = 100_000

// lackingRows returns how many rows of a sample the table should have and does not, for example because its owner has
// deleted old rows. A rewrite writes them again. It leaves out the partitions that cannot be counted cheaply.
func (t *Trial) lackingRows(ctx context.Context, sample Offsets) (lacking int64) {
	if ability.RowExpirerOf(t.Sink) == nil || t.Before == nil || t.Found.Unsound {
		return 0
	}
	for p, offsets := range sample {
		covered := offsets.Intersection(t.Found.Covered[p])
		stored, ok := t.countCheaply(ctx, p, covered)
		if !ok {
			continue
		}
		var expected int64
		for _, o := range t.outcomes[p] {
			if covered.Overlaps(only(o.Offset)) {
				expected += int64(o.before)
			}
		}
		lacking += max(expected-stored, 0)
	}
	return lacking
}

// countCheaply returns the number of rows at some offsets, or false if that fails or needs the scan of a large table.
func (t *Trial) countCheaply(ctx context.Context, p record.Partition, offsets record.SpanSet) (rows int64, ok bool) {
	if offsets.Len() == 0 {
		return 0, false
	}
	cheap := t.effect.Offsets <= smallLake
	if seeker := ability.SeekerOf(t.Sink); seeker != nil {
		how, err := seeker.Lookup(ctx, p.Topic)
		cheap = how == ability.ByOffset && err == nil
	}
	if !cheap {
		return 0, false
	}
	counts, err := t.Sink.Count(ctx, p, offsets.Spans())
	for _, n := range counts {
		rows += n
	}
	return rows, err == nil
}
