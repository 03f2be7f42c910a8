package kafka

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/source/storedat"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// timedSource is opened as a stream opens it. Raw has stored all its records at one time.
type timedSource struct {
	*Source
	stored time.Time
}

func (s timedSource) Open(ctx context.Context, gate sources.Gate) error {
	times := func(context.Context, record.Partition, int64) (oldest, atOffset time.Time) { return s.stored, s.stored }
	return s.Source.Open(storedat.With(ctx, times), gate)
}

// readThrough reads the only partition up to an offset, and waits for notices.
func (w *world) readThrough(next int64, stored time.Time) *sourcetest.Reader {
	r := sourcetest.Read(w.T, timedSource{must(New(w.options())), stored}, w.gate)
	defer r.Close()
	p := r.Only()
	r.Until("the end", func() bool { return r.Next[p] == next })
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); {
		r.Step(time.Second)
	}
	return r
}

func TestAStopLongerThanTheRetentionOfTombstonesIsReported(t *testing.T) {
	for stop, want := range map[time.Duration]bool{time.Minute: false, 20 * time.Minute: true} {
		bubble(t, func(w *world) {
			w.check(w.cluster.CreateTopic("orders", 1, map[string]string{cleanupPolicy: "compact", deleteRetention: "600000"}))
			cl := w.client()
			send := func(key string, value []byte) {
				w.check(cl.ProduceSync(w.ctx, &kgo.Record{Topic: "orders", Key: []byte(key), Value: value}).FirstErr())
			}
			send("kept", []byte("kept")) // otherwise this broker moves the start of the log
			send("deleted", []byte("deleted"))
			stored := time.Now()
			w.readThrough(2, stored)
			send("deleted", nil)
			send("updated", []byte("old"))
			time.Sleep(stop)
			send("updated", []byte("new"))
			send("last", []byte("last"))
			w.cluster.Compact()
			if r := w.readThrough(6, stored); r.Noticed("tombstones_missed") != want {
				t.Errorf("after a stop of %v, the notices are %v", stop, r.Notices)
			}

			w.gate = sourcetest.NewGate() // a new stream
			if r := w.readThrough(6, time.Now()); r.Noticed("tombstones_missed") || slices.Contains(r.Values[r.Only()], "deleted") {
				t.Errorf("a first load has the values %v and the notices %v", r.Values, r.Notices)
			}
		})
	}
}

func TestNoRecordAfterAHoleIsDeliveredBeforeItsReportIsStored(t *testing.T) {
	bubble(t, func(w *world) {
		w.check(w.cluster.CreateTopic("orders", 1, map[string]string{cleanupPolicy: "compact"}))
		cl := w.client()
		for _, key := range []string{"kept", "updated", "updated", "last"} {
			w.check(cl.ProduceSync(w.ctx, &kgo.Record{Topic: "orders", Key: []byte(key), Value: []byte(key)}).FirstErr())
		}
		w.cluster.Compact()
		stored := make(chan record.Span, 1)
		writable := time.Now().Add(time.Minute)
		o := w.options()
		o.MissedDeletes = func(_ context.Context, _ record.Partition, removed record.Span) error {
			if time.Now().Before(writable) {
				return errors.New("the bucket is unreachable")
			}
			stored <- removed
			return nil
		}
		r := sourcetest.Read(t, timedSource{must(New(o)), time.Now().Add(-48 * time.Hour)}, w.gate)
		defer r.Close()
		p := r.Only()
		r.For(59 * time.Second)
		if r.Next[p] > 1 {
			t.Errorf("the offsets before %d were delivered without a stored report", r.Next[p])
		}
		r.Until("the end", func() bool { return r.Next[p] == 4 })
		if got := <-stored; got != (record.Span{From: 1, To: 2}) {
			t.Errorf("the report has the offsets %v", got)
		}
	})
}

func TestOnlyMissingRecordsAreAHole(t *testing.T) {
	for name, c := range map[string]struct {
		next batch
		want record.Span
	}{
		"the next batch":             {batch{first: 10, next: 12, count: 2}, record.Span{}},
		"a marker":                   {batch{first: 10, next: 11, count: 1, attributes: attrControl}, record.Span{}},
		"a removed marker":           {batch{first: 10, next: 11, attributes: attrControl}, record.Span{}},
		"a batch that was half read": {batch{first: 8, next: 12, count: 3}, record.Span{}},
		"removed batches":            {batch{first: 15, next: 16, count: 1}, record.Span{From: 10, To: 15}},
		"a thinned batch":            {batch{first: 10, next: 14, count: 1}, record.Span{From: 10, To: 14}},
	} {
		read := chunk{at: 10}
		read.noteHole(&c.next)
		if read.removed.span != c.want {
			t.Errorf("%s: got %v, want %v", name, read.removed.span, c.want)
		}
	}
}

func TestAFirstLoadIsNoBacklogEvenIfItWasInterrupted(t *testing.T) {
	cutoff := time.Now()
	old := hole{timestamp: cutoff.Add(-time.Hour).UnixMilli()}
	for name, c := range map[string]struct {
		backlog
		want bool
	}{
		"an interrupted first load":  {backlog{hole: old, resumed: true, oldestStored: cutoff.Add(time.Hour)}, false},
		"a slow stream":              {backlog{hole: old, oldestStored: cutoff.Add(-time.Hour), previousStored: cutoff.Add(time.Hour)}, true},
		"a first load without raw":   {backlog{hole: old}, false},
		"a later start without raw":  {backlog{hole: old, resumed: true}, true},
		"records without timestamps": {backlog{hole: hole{timestamp: -1}, resumed: true}, false},
	} {
		if got := c.beganBefore(cutoff); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
