package rename

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

func findFormerRows(ctx context.Context, bucket objstore.Bucket) ([]FormerRows, error) {
	checker := Checker{ID: "s", Name: "s", Configured: []string{"s"}, Sinks: []Sink{{ID: "db", Name: "db"}}, Bucket: bucket, Codec: "null"}
	return checker.FindFormerRows(ctx)
}

func TestSearchForFormerRowsFailsIfAStreamCannotBeListed(t *testing.T) {
	for name, c := range map[string]struct {
		fault storetest.Fault
		want  error
	}{
		"the credentials do not include it": {storetest.Deny, nil},
		"the store fails":                   {storetest.Refuse, storetest.ErrFault},
		"the store does not answer":         {storetest.Hang, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			bucket := storetest.NewFaultBucket()
			bucket.Put("former/_origin", nil)
			bucket.Script("list", storetest.None, c.fault) // the first listing opens the store
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if found, err := findFormerRows(ctx, bucket); len(found) > 0 || !errors.Is(err, c.want) {
				t.Errorf("%s: the search finds %v with the error %v, want the error %v", name, found, err, c.want)
			}
		})
	}
}

func TestSearchForFormerRowsSkipsTheFoldersOfOtherPrograms(t *testing.T) {
	bucket, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	if err := bucket.Create(t.Context(), "photos/2020/may/1.jpg", []byte("image")); err != nil {
		t.Fatal(err)
	}
	if found, err := findFormerRows(t.Context(), bucket); len(found) > 0 || err != nil {
		t.Errorf("the search finds %v with the error %v", found, err)
	}
}
