package tables

import (
	"context"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// offsetDecoder decodes each record to a row whose column n is its offset.
type offsetDecoder struct{ calls int }

var offsetShape = &column.Shape{Version: 1, Fields: []column.Field{{ID: 1, Name: "n", Type: column.Type{Kind: column.Int64}}}}

func (d *offsetDecoder) decode(b *sinks.Batch) (Slice, bool) {
	d.calls++
	rows := *b
	rows.Values = column.NewBatch(offsetShape)
	for _, r := range b.Records {
		rows.Values.Column(0).AppendInt64(r.Offset)
	}
	rows.Values.EndRows(len(b.Records))
	return Slice{Rows: &rows}, true
}

func (d *offsetDecoder) derive(t *testing.T, w *Worker, b *sinks.Batch) Slice {
	t.Helper()
	for {
		if s, ok := w.Derive(t.Context(), b, Decoding{Decode: d.decode, Refresh: func(context.Context) (bool, error) { return false, nil }}); ok {
			return s
		}
		if needed, err := w.Prepare(t.Context()); !needed || err != nil {
			t.Fatalf("Prepare returned %v, %v", needed, err)
		}
	}
}

func offsetBatch(n int64) *sinks.Batch {
	b := &sinks.Batch{Partition: record.Partition{Cluster: "c", Topic: "orders"}, Span: record.Span{To: n}, IDs: make([]record.ID, n)}
	for o := range n {
		b.Records = append(b.Records, record.Record{Offset: o, Value: []byte{}})
	}
	return b
}

// tapAll returns a graph with a sink for each of these tables.
func tapAll(t *testing.T, names ...string) (g *Graph, taps []*Tap) {
	bucket, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { bucket.Close() })
	g = New(Definitions{Stream: "orders", Tables: []Config{
		{Name: "even", SQL: "select n from orders where n % 2 = 0"},
		{Name: "tens", SQL: "select n * 10 as n from even"},
		{Name: "broken", SQL: "select missing from even"},
	}}, bucket, false)
	for i, name := range names {
		tap, err := g.Tap(string(rune('a'+i)), name, func(context.Context, record.Partition) (bool, error) { return false, nil })
		if err != nil {
			t.Fatal(err)
		}
		taps = append(taps, tap)
	}
	return g, taps
}

func TestLiveSinksShareDecodingAndCommonTables(t *testing.T) {
	g, taps := tapAll(t, "tens", "even", "even", "")
	var d offsetDecoder
	var workers []*Worker
	var got []*column.Batch
	b := offsetBatch(5)
	for _, tap := range taps {
		workers = append(workers, tap.Worker(true))
		got = append(got, d.derive(t, workers[len(workers)-1], b).Rows.Values)
	}
	for i, want := range [][]int64{{0, 20, 40}, {0, 2, 4}, {0, 2, 4}, {0, 1, 2, 3, 4}} {
		if values := got[i].Column(0).Int64s(); !slices.Equal(values, want) {
			t.Errorf("sink %d got %v, want %v", i, values, want)
		}
	}
	if d.calls != 1 || got[1] != got[2] || len(workers[1].programs)+len(workers[2].programs) != 0 {
		t.Errorf("the batch was decoded %d times, or a common table was computed again", d.calls)
	}
	if len(g.shared.entries) != 0 || g.shared.bytes != 0 {
		t.Errorf("%d results with %d bytes are kept after all sinks have taken them", len(g.shared.entries), g.shared.bytes)
	}
}

func TestAnIdleSinkHoldsBoundedMemory(t *testing.T) {
	g, taps := tapAll(t, "even", "tens")
	var d offsetDecoder
	w := taps[0].Worker(true)
	for range 50 {
		b := offsetBatch(10)
		b.Bytes = 1 << 20
		d.derive(t, w, b)
	}
	if g.shared.bytes > maxShared || len(g.shared.entries) == 0 || len(g.shared.entries) > 16 {
		t.Errorf("%d results with %d bytes are kept", len(g.shared.entries), g.shared.bytes)
	}
}

func TestCatchingUpEvaluatesOnlyAncestors(t *testing.T) {
	g, taps := tapAll(t, "even", "tens", "broken")
	var d offsetDecoder
	w := taps[0].Worker(false)
	s := d.derive(t, w, offsetBatch(5))
	if len(w.programs) != 1 || len(s.Tally) != 1 || s.Tally["even"].Filtered != 2 || s.Passed != 2 || len(g.shared.entries) != 0 {
		t.Errorf("got %d programs, the counts %+v and %d shared results", len(w.programs), s.Tally, len(g.shared.entries))
	}
}
