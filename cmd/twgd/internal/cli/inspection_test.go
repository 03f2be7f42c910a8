package cli

import (
	"context"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// A finding that is stored after a repair has begun would stay open although the repair succeeds.
func TestAnInspectionStoresNoFindingWhileARepairIsStarting(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.load()
	deleteFile(l)

	// A repair takes the lease and marks the sink's checkpoint before it stores any progress.
	bucket, err := objstore.Open(l.Context(), "file://"+l.dir+"/raw", objstore.Options{})
	l.must(err)
	defer bucket.Close()
	lease, err := permit.Acquire(l.Context(), bucket, "s", permit.Command, func(context.Context) (bool, error) { return false, nil })
	l.must(err)
	l.must(bucket.Replace(l.Context(), "s/_audit/sinks/db.json", []byte(`{"version":1,"content":{"rewrite":"first","rewriting":true}}`)))
	l.run(exit.Audit, waitLine(hit, l.through), "an apply or an erasure may be changing it")
	if l.storedTime(hit).IsZero() {
		t.Fatal("the wait has stored a finding, and withdrawn the time")
	}

	// If the repair is interrupted, its mark stays, but no longer hides the damage.
	l.must(lease.Release(l.Context()))
	waits(l)
}
