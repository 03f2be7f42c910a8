package rename

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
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

// filledSink is a file sink whose destination has rows of every topic.
type filledSink struct{ sinks.Sink }

func (filledSink) Traits() sinks.Traits { return sinks.Traits{Files: true} }
func (filledSink) Close() error         { return nil }

func (filledSink) Origins(context.Context, string) ([]sinks.Origin, error) {
	return []sinks.Origin{{}}, nil
}

// storeFormerStream gives raw a stream that has loaded one partition from the source with this origin.
func storeFormerStream(t *testing.T, bucket *storetest.FaultBucket, id string, origin []byte) {
	store, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: id, Codec: "null"})
	if err != nil {
		t.Fatal(err)
	}
	p := record.Partition{Cluster: "c", Topic: "orders"}
	_, err = store.Begin(t.Context(), p, func(context.Context) (int64, error) { return 0, nil })
	if err := errors.Join(err, store.Close()); err != nil {
		t.Fatal(err)
	}
	bucket.Put(earlier.OriginKey(id), origin)
}

func TestSearchForFormerRowsKeepsWhatItHasFoundBeforeAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket, origin, db := storetest.NewFaultBucket(), []byte("source"), Sink{ID: "db", Name: "db"}
		storeFormerStream(t, bucket, "first", origin)
		storeFormerStream(t, bucket, "second", origin)
		checker := Checker{ID: "s", Name: "s", Configured: []string{"s"}, Sinks: []Sink{db}, Origin: origin, Bucket: bucket, Codec: "null"}
		checker.NewSink = func(_ context.Context, _ *raw.Store, _ int, streamID, _ string) (sinks.Sink, error) {
			if streamID == "second" {
				return nil, storetest.ErrFault
			}
			return filledSink{}, nil
		}
		want := []FormerRows{{stream: "first", sink: db}}
		if found, err := checker.FindFormerRows(t.Context()); !slices.Equal(found, want) || !errors.Is(err, storetest.ErrFault) {
			t.Errorf("the search finds %v with the error %v, want %v with the error of the second stream", found, err, want)
		}
	})
}
