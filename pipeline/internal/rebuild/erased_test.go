package rebuild

import (
	"errors"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

// The request waits for the lease of a killed rebuild, so the next rebuild must not wait for the request.
func TestRebuildTakesOverALeaseThatHoldsBackAnErasure(t *testing.T) {
	ctx, bucket, partitions := t.Context(), newBucket(t), []record.Partition{orders}
	_, err := AcquireForNode(ctx, bucket, "s")
	must(t, err)
	_, err = forget.Add(ctx, bucket, "s", "", forget.Selection{Topic: "orders"})
	must(t, err)

	known, err := ErasuresBeside(ctx, bucket, "s", partitions)
	must(t, err)
	lease, err := AcquireForNode(ctx, bucket, "s", known...)
	must(t, err)
	must(t, lease.renew(ctx))
	must(t, lease.Release(ctx))

	if _, err := ErasuresBeside(ctx, bucket, "s", partitions); !errors.Is(err, ErrForgetting) {
		t.Errorf("without a lease, got %v, want %v", err, ErrForgetting)
	}
}
