package forget_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

// sweptSink answers each sweep with left, and records its query.
type sweptSink struct {
	*desk
	left  sinks.EraseResult
	asked sinks.SweepQuery
}

func (s *sweptSink) Sweep(_ context.Context, q sinks.SweepQuery) (sinks.EraseResult, error) {
	s.asked = q
	return s.left, s.away
}

// repeat carries out a request that has no match in raw, with a new worker.
func (d *desk) repeat(s forget.Selection) forget.Totals {
	d.Helper()
	time.Sleep(time.Second)
	r, err := forget.Add(d.Context(), d.bucket, "s", "", s)
	d.must(err)
	d.work()
	d.must(d.worker.Work(d.Context()))
	r, err = forget.Get(d.Context(), d.bucket, "s", r.ID)
	if d.must(err); r.Ended.IsZero() || r.Totals.Records > 0 {
		d.Fatalf("%+v", r)
	}
	return r.Totals
}

var onlyErased = forget.Selection{From: time.UnixMilli(3), To: time.UnixMilli(4)}

func TestRepeatedRequestSweepsTheSinks(t *testing.T) {
	withRequest(t, func(d *desk, r forget.Request) {
		files := []string{"a.parquet (in a tag)"}
		sink := &sweptSink{desk: d, left: sinks.EraseResult{Others: []sinks.OthersFile{{Key: files[0]}}}}
		d.sinks[0].Eraser = sink
		d.work()
		got, q := d.finish(r, "[33] [33]"), sink.asked
		if !slices.Equal(got.Others, files) || !q.Erase || q.Partial || len(q.Reported) > 0 || q.Rows[orders].Offsets.Len() != 6 || q.Rows[orders].Below != 32 {
			d.Errorf("%+v after %+v", got, q)
		}
		if got := d.repeat(onlyErased); !got.Incomplete() || !slices.Equal(sink.asked.Reported, files) {
			d.Errorf("%+v after %+v", got, sink.asked)
		}

		sink.left = sinks.EraseResult{Keys: map[string]bool{"3": true}}
		byKey := forget.Selection{Keys: [][]byte{[]byte("3")}, To: time.UnixMilli(30)}
		if got := d.repeat(byKey); got.Incomplete() || got.NoMatch {
			d.Errorf("after the sink has removed the last copy: %+v", got)
		}
		if d.repeat(forget.Selection{Topic: "other", Where: []forget.Condition{{Field: "a", Value: "x"}}}); !sink.asked.Partial || len(sink.asked.Rows) > 0 {
			d.Errorf("conditions for another topic gave %+v", sink.asked)
		}
	})
}

func TestRepeatedRequestReportsUnerasableSinks(t *testing.T) {
	withRequest(t, func(d *desk, r forget.Request) {
		d.sinks = append(d.sinks, forget.Sink{Name: "queue"})
		d.work()
		d.finish(r, "[33] [33]")
		if got := d.repeat(onlyErased); fmt.Sprint(got.Unsearched) != "[{queue orders/0 [0, 38) no_eraser}]" {
			d.Errorf("%+v", got)
		}
	})
}
