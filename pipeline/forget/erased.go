package forget

import (
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// erasedOffsets is what remains of a batch after its request has ended. It lets an audit tell erased
// records from lost ones while the source still has them.
type erasedOffsets struct {
	Version int           `json:"version"`
	Offsets []record.Span `json:"offsets"`
}

const erasedVersion = 1

func erasedKey(stream, request string, p record.Partition, n int) string {
	return fmt.Sprintf("%s/_forget/erased/%s/%s/%d%s", stream, request, p.Path(), n, suffix)
}

func erasedOf(records []found) erasedOffsets {
	var set record.SpanSet
	for _, f := range records {
		set.Add(record.Span{From: f.Offset, To: f.Offset + 1})
	}
	return erasedOffsets{erasedVersion, set.Spans()}
}

// Erased describes the records that requests have removed from a partition of raw.
type Erased struct {
	Offsets record.SpanSet
	// Others counts the records whose offsets were not kept, as by release 0.2.0. All are before Below.
	Others, Below int64
}

// ErasedIn returns what the requests have removed from a partition, or are about to.
func ErasedIn(ctx context.Context, bucket objstore.Bucket, stream string, requests []Request, p record.Partition) (out Erased, err error) {
	for _, r := range requests {
		progress, err := ProgressOf(ctx, bucket, stream, r.ID, p)
		if err != nil {
			return out, err
		}
		others := progress.Records
		for n := range progress.Batches {
			var kept erasedOffsets
			if err := get(ctx, bucket, erasedKey(stream, r.ID, p, n+1), &kept); err != nil && !errors.Is(err, objstore.ErrNotFound) {
				return out, err
			}
			if kept.Version == erasedVersion {
				set := record.NewSpanSet(kept.Offsets...)
				out.Offsets.Union(set)
				others -= set.Len()
			}
		}
		if others > 0 {
			out.Others, out.Below = out.Others+others, max(out.Below, progress.End)
		}
	}
	return out, nil
}
