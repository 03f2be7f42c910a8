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
		if a := (Topic{f.shared, t}).PlanRetype(field); a.Manual {
			return a
		}
	}
	return sinks.Alteration{}
}

// PlanRetype is that of Front for the topic's table.
func (t Topic) PlanRetype(field column.Field) sinks.Alteration {
	columns := t.table.Columns()
	l, err := t.shared.Encoder.Layout(columns, &column.Shape{Fields: []column.Field{field}})
	if err != nil {
		return sinks.Alteration{}
	}
	if _, err := columns.Fit(l.Schema()); err != nil {
		c, _ := columns.Column(field.Name)
		return sinks.Alteration{Statement: t.table.DropStatement(c.Name), Manual: true}
	}
	return sinks.Alteration{}
}

// Retype implements sinks.TableRewriter. Every change is either Manual or made by the next commit.
func (*Front) Retype(context.Context, column.Field) (string, error) { return "", nil }
