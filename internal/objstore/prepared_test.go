package objstore_test

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
)

func TestPreparedObjectExistsOnlyOnceItIsCreated(t *testing.T) {
	onS3(t, func(t *testing.T, s *fakeS3, b objstore.Bucket) {
		prepare := func(body string) objstore.Prepared {
			return b.(objstore.Preparer).Prepare(t.Context(), "k", []byte(body))
		}
		first, second, third := prepare("first"), prepare("second"), prepare("third")
		_, err := b.Read(t.Context(), "k")
		wantIs(t, err, objstore.ErrNotFound)
		if err := first.Create(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantIs(t, second.Create(t.Context()), objstore.ErrExists)
		third.Discard(t.Context())
		wantHolds(t, b, "k", []byte("first"))
		if len(s.uploads) != 0 {
			t.Errorf("%d uploads are left", len(s.uploads))
		}
	})
}

func TestFailuresOfAPreparedObjectLeaveNoUpload(t *testing.T) {
	onS3(t, func(t *testing.T, s *fakeS3, b objstore.Bucket) {
		s.fault = always("part", denied)
		if b.(objstore.Preparer).Prepare(t.Context(), "k", []byte("x")) != nil {
			t.Error("an object whose bytes were refused is prepared")
		}
		s.fault = always("complete", errorIn200)
		wantIs(t, b.(objstore.Preparer).Prepare(t.Context(), "k", []byte("x")).Create(t.Context()), objstore.ErrUnknown)
		if len(s.objects) != 0 || len(s.uploads) != 0 {
			t.Errorf("%d objects and %d uploads are left", len(s.objects), len(s.uploads))
		}
	})
}
