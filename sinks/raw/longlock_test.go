package raw_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/sinks/raw"
)

func TestEndWaitsForACommitInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openStore(t, raw.Options{Bucket: storetest.NewFaultBucket(), Gather: time.Second})
		b.begin(0)
		began, ended := time.Now(), make(chan time.Duration)
		time.AfterFunc(time.Millisecond, func() {
			b.End(orders)
			ended <- time.Since(began)
		})
		got, err := b.Append(t.Context(), orders, batches(orders, 0, 5))
		if took := <-ended; err != nil || !got.Ours || took != time.Second {
			t.Errorf("stored %+v, %v; End returned after %v", got, err, took)
		}
	})
}
