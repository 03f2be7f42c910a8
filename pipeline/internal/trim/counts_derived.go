package trim

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// The count of a derived table comes from the sink itself. If the sink has already lost rows, that count would make all
// later audits accept the loss. This file corrects it.

// countLostRows raises the count of a sink's derived table to the number of rows that its queries yield. records is the
// number of records in the count's span. To keep retention cheap, the queries run only if they should yield one row
// for each record, and the sink has fewer.
func (t *Trimmer) countLostRows(ctx context.Context, p record.Partition, c *proof.Count, k Sink, records int64) error {
	sink := k.Lane.Name()
	if c.Rows[sink] >= records || !k.OneRowEach {
		return nil
	}
	if floor, err := t.floorsOf(k).Highest(ctx, p); floor > c.From || err != nil { // audits ignore such a count
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	if volatile, err := k.Tap.Volatile(ctx, p); volatile || err != nil {
		return err
	}
	rejected, err := rejectlog.Offsets(ctx, t.opt.Bucket, t.opt.Stream, sink, p)
	if err != nil || c.Rows[sink]+rejected.Within(c.Span).Len() >= records {
		return err
	}
	ledger, err := restore.Load(ctx, t.opt.Raw, p)
	if err != nil {
		return err
	}
	rowless := record.NewSpanSet(c.Omitted...)
	rowless.Union(rejected)
	rowless.Union(ledger.Unrelated(sink))
	if err := t.opt.Raw.Duplicates().Each(ctx, p, c.Span, func(d raw.Duplicate) { rowless.Add(record.Span{From: d.Offset, To: d.Offset + 1}) }); err != nil {
		return err
	}
	rows, err := deriveRows(ctx, t.opt.Raw, k.NewDeriver(), p, c.Span, rowless)
	if err == nil {
		c.Rows[sink] = max(c.Rows[sink], rows)
	}
	return err
}

// deriveRows counts the rows that the records of a span yield, except for the rowless ones.
func deriveRows(ctx context.Context, store *raw.Store, deriver *lane.Deriver, p record.Partition, span record.Span, rowless record.SpanSet) (rows int64, _ error) {
	ids := record.NewHasher(p)
	isRowless := func(r *record.Record) bool { return rowless.Overlaps(record.Span{From: r.Offset, To: r.Offset + 1}) }
	err := store.Read(ctx, p, span, func(b *record.Batch) error {
		others, _ := sinks.FromRecords(b, ids.IDs(nil, b.Records)).Filter(isRowless)
		_, err := deriver.Each(ctx, others, func(d lane.Derived) error {
			rows += int64(d.To - d.From)
			return nil
		})
		return err
	})
	return rows, err
}
