package permit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

// suspendable delays replacements regardless of their deadline, as the suspension of a process does.
type suspendable struct {
	objstore.Bucket
	resumed chan struct{}
}

func (b *suspendable) Replace(ctx context.Context, key string, body []byte) error {
	<-b.resumed
	return b.Bucket.Replace(ctx, key, body)
}

func TestAResumedHolderLearnsOfATakeoverAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := control.Store{Bucket: storetest.NewFaultBucket(), Stream: "orders"}
		bucket := &suspendable{Bucket: store.Bucket, resumed: make(chan struct{})}
		held, hold, err := Take(t.Context(), control.Store{Bucket: bucket, Stream: store.Stream}, "apply", control.State{})
		must(t, err)
		time.Sleep(2 * control.AbandonedAfter)
		_, err = store.Update(t.Context(), func(s *control.State) error {
			s.Holder = &control.Holder{ID: "another"}
			return nil
		})
		must(t, err)

		close(bucket.resumed)
		synctest.Wait()
		if cause := context.Cause(held); !errors.Is(cause, ErrHoldLost) {
			t.Errorf("the holder's context has the cause %v", cause)
		}
		must(t, hold.Release(t.Context(), "", nil))
	})
}
