package sinks

import (
	"fmt"
	"iter"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Index returns the column.RowIndex of each row, or nil if the batch has no such column or no rows.
func (b *Batch) Index() []int32 {
	if b.Values == nil || len(b.Records) == 0 {
		return nil
	}
	fields := b.Values.Shape().Fields
	if last := len(fields) - 1; last >= 0 && fields[last].Name == column.RowIndex {
		return b.Values.Column(last).Int32s()
	}
	return nil
}

// EachRecord yields the rows [from, to) of each record. Only an indexed batch has several for one.
func (b *Batch) EachRecord() iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		indexed := b.Index() != nil
		for from, to := 0, 0; from < len(b.Records); from = to {
			for to++; indexed && to < len(b.Records) && b.Records[to].Offset == b.Records[from].Offset; {
				to++
			}
			if !yield(from, to) {
				return
			}
		}
	}
}

// CheckIndex returns a Blocked error unless the rows have the key that the sink was created for; see
// Deps.Indexed.
func (b *Batch) CheckIndex(indexed bool) error {
	if len(b.Records) == 0 || indexed == (b.Index() != nil) {
		return nil
	}
	return &Error{Kind: Blocked, Reason: fmt.Sprintf("the rows at %v of %v are identified by %s, but the sink's by %s: restore the query, or run `twgd apply`",
		b.Span, b.Partition, RowKey(!indexed), RowKey(indexed))}
}

// RowKey names the columns that identify a row, for messages.
func RowKey(indexed bool) string {
	if indexed {
		return "(_twg_record_id, " + column.RowIndex + ")"
	}
	return "(_twg_record_id)"
}
