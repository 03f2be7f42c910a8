package audit

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

// RowKey lets an erasure assign records to the rows of a replica exactly as an audit does. decode is nil for a stream
// whose values are not decoded. The result is not safe for concurrent use.
func RowKey(decode *schema.Values, k sinks.Keying) replaced.Key {
	k.Typed = decode != nil
	comparer := compare.New(decode, true)
	return replaced.Key{Keying: k, Identify: func(ctx context.Context, p record.Partition, r *record.Record) (string, bool, error) {
		id, err := comparer.Identify(ctx, compare.Record{Record: r, Partition: p}, k)
		if compare.IsUndecodable(err) {
			return "", false, nil
		}
		return id.Row, id.Deleted, err
	}}
}
