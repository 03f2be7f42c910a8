package rowstate

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
)

// Erasures is a fixed list of erasure requests. The methods read the current progress of those that are open, and are
// safe for concurrent use. The zero value has no requests.
type Erasures struct {
	Requests []forget.Request // the oldest first

	bucket   objstore.Bucket
	stream   string
	replaced *replaced.Store
}

// LoadErasures lists the requests of a stream. After an error, the result is usable and has no requests.
func LoadErasures(ctx context.Context, bucket objstore.Bucket, stream string) (Erasures, error) {
	requests, err := forget.List(ctx, bucket, stream)
	return Erasures{Requests: requests, bucket: bucket, stream: stream, replaced: &replaced.Store{Bucket: bucket, Stream: stream}}, err
}

// Where returns the requests for which keep returns true.
func (e Erasures) Where(keep func(forget.Request) bool) Erasures {
	e.Requests = slices.DeleteFunc(slices.Clone(e.Requests), func(r forget.Request) bool { return !keep(r) })
	return e
}

// Ended returns the requests that have ended.
func (e Erasures) Ended() Erasures {
	return e.Where(func(r forget.Request) bool { return !r.Ended.IsZero() })
}

// In returns what the requests have removed from a partition, or are about to remove.
func (e Erasures) In(ctx context.Context, p record.Partition) (forget.Erased, error) {
	return forget.ErasedIn(ctx, e.bucket, e.stream, e.Requests, p)
}

// Replaced returns the offsets of the records that erased records had replaced in a replica. Raw may still have them.
// lists names the replica's lists in package replaced. The result covers all requests of the stream, even after Where.
// It must not be called on the zero value.
func (e Erasures) Replaced(ctx context.Context, p record.Partition, lists []string) (record.SpanSet, error) {
	return e.replaced.Offsets(ctx, p, lists)
}

// Forbidden returns the erased and the replaced offsets, whose records must get no row. lists is empty unless the sink
// is a replica.
func (e Erasures) Forbidden(ctx context.Context, p record.Partition, lists []string) (record.SpanSet, error) {
	erased, err := e.In(ctx, p)
	if err != nil || len(e.Requests) == 0 {
		return erased.Offsets, err
	}
	forbidden, err := e.Replaced(ctx, p, lists)
	forbidden.Union(erased.Offsets)
	return forbidden, err
}
