package lakehouse

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// WithRows implements sinks.TableRewriter. It searches the tables whose coverage was read.
func (f *Front) WithRows(ctx context.Context, records []sinks.Erased) (stored record.SpanSet, _ error) {
	if len(records) == 0 {
		return stored, nil
	}
	for _, t := range f.shared.Seen() {
		if err := withCurrent(ctx, t, "look up rows of", func(v Version) error { return v.Rows().AddStored(ctx, records, &stored) }); err != nil {
			return stored, err
		}
	}
	return stored, nil
}

// PlanRetype implements sinks.TableRewriter. A commit widens a column if the format permits it. Any other change
// is left to the table's owner, unless Inspect asks for a replacement.
func (f *Front) PlanRetype(field column.Field) sinks.Alteration {
	for _, t := range f.shared.Seen() {
		columns := t.Columns()
		l, err := f.shared.Encoder.Layout(columns, &column.Shape{Fields: []column.Field{field}})
		if err != nil {
			continue
		}
		if _, err := columns.Fit(l.Schema()); err != nil {
			c, _ := columns.Column(field.Name)
			return sinks.Alteration{Statement: t.DropStatement(c.Name), Manual: true}
		}
	}
	return sinks.Alteration{}
}

// Retype implements sinks.TableRewriter. Every change is either Manual or made by the next commit.
func (*Front) Retype(context.Context, column.Field) (string, error) { return "", nil }
