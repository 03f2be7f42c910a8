package rebuild

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// TryMask applies the goal's mask to a sample of the rows that are older than raw. It sets the effect's Sampled and Columns.
func (j *Job) TryMask(ctx context.Context) (effect change.Effect, _ error) {
	masker := recast.NewMasker(j.Goal.Mask)
	masker.Holds = strings.EqualFold // a table may have the name in lower case
	var failure error
	err := j.SampleOldRows(ctx, func(p record.Partition, row sinks.StoredRow) {
		if failure != nil || !j.Goal.Mask.Selects(p, only(row.Offset)) {
			return
		}
		var masked sinks.StoredRow
		masked, failure = masker.Apply(ctx, p, row)
		effect.Sampled++
		for i, c := range masked.Layout.Columns {
			was := null
			if i < len(row.Values) {
				was = row.Values[i].String()
			}
			if c.Name != column.Extra {
				noteValue(&effect, column.Field{Name: c.Name}, was, masked.Values[i].String(), keyOf(row))
			}
		}
	})
	return effect, cmp.Or(err, failure)
}

// keyOf returns the stored key of a row's record, or nil.
func keyOf(row sinks.StoredRow) []byte {
	at := slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == "__kafka_key" })
	if at < 0 {
		return nil
	}
	return []byte(row.Values[at].Text)
}
