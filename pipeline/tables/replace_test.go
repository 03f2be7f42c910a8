package tables

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

// Recovery and rebuild start a file again until all its slices have one shape.
func TestSlicesOfAFileAgreeAfterAPlanIsReplaced(t *testing.T) {
	g, taps := tapAll(t, "broken")
	b := offsetBatch(6)
	corrected := New(g.Definitions, g.bucket, false)
	tap, err := corrected.Tap(taps[0].sink, "tens", taps[0].written)
	if err != nil {
		t.Fatal(err)
	}
	for _, owner := range []*Tap{taps[0], tap} {
		if _, err := owner.Begin(t.Context(), b.Partition, b.Span.To, func() error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	empty := within(b, record.Span{To: 2})
	empty.Records, empty.IDs = nil, nil

	var d offsetDecoder
	w := tap.Worker(false)
	d.derive(t, w, empty)
	want := d.derive(t, w, from(b, 2)).Rows.Values.Shape()
	again := d.derive(t, w, empty)
	if got := again.Rows.Values.Shape(); got != want || again.Rows.Span != empty.Span {
		t.Errorf("the slice without records has %v and the columns %v, want %v and %v", again.Rows.Span, got.Fields, empty.Span, want.Fields)
	}
}
