package gaps

import (
	"reflect"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

func TestAcceptedGapIsNotMarkedAgain(t *testing.T) {
	ctx := t.Context()
	bucket, err := objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	store, p := &Store{Bucket: bucket, Stream: "s"}, record.Partition{Topic: "public.orders/eu", Number: 3, Generation: 1}
	ofRaw, ofSink := Of(p, record.Span{From: 5, To: 9}, ""), Of(p, record.Span{From: 20, To: 30}, "lake")
	for _, err := range []error{store.Mark(ctx, ofRaw), store.Mark(ctx, ofRaw), store.Accept(ctx, ofRaw), store.MarkNew(ctx, []Gap{ofRaw, Of(p, ofRaw.Span, "db"), ofSink})} {
		if err != nil {
			t.Fatal(err)
		}
	}
	state, err := store.Load(ctx)
	if want := (State{Open: map[string][]Gap{p.Path(): {ofSink}}, Accepted: map[string][]Gap{p.Path(): {ofRaw}}}); err != nil || !reflect.DeepEqual(state, want) {
		t.Errorf("got %+v and %v, want %+v", state, err, want)
	}
	if ofSink.Concerns("db") || !ofRaw.Concerns("db") {
		t.Error("a gap must concern all sinks exactly if raw lacks its records")
	}
}

func FuzzParseName(f *testing.F) {
	f.Add(Of(record.Partition{Topic: "orders"}, record.Span{From: 1, To: 2}, "lake").name())
	f.Fuzz(func(t *testing.T, name string) {
		g, err := parseName(name)
		if err != nil {
			return
		}
		if again, err := parseName(g.name()); err != nil || again != g {
			t.Errorf("%q is %+v, whose name gives %+v and %v", name, g, again, err)
		}
	})
}
