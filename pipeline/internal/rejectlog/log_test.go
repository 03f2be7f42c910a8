package rejectlog

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// A process remembers what it has reported until the sink covers it, and stores it once until
// then.
func TestReportedRejectsAreForgottenOnceCovered(t *testing.T) {
	orders := record.Partition{Cluster: "c", Topic: "orders"}
	b := storetest.NewFaultBucket()
	r := New(Options{Bucket: b, Stream: "s", Node: "n", Log: slog.New(slog.DiscardHandler),
		Quarantine: quarantine.New(quarantine.Options{Bucket: b, Stream: "s", Node: "n", Budget: 1 << 20})})
	report := func(objects int, offsets ...int64) {
		t.Helper()
		var list []sinks.Reject
		for _, o := range offsets {
			list = append(list, sinks.Reject{Partition: orders, Offset: o, Reason: sinks.ReasonSink, ID: record.ID{15: byte(o)}, Record: &record.Record{Offset: o}})
		}
		if err := r.Report(t.Context(), "db", list); err != nil {
			t.Fatal(err)
		}
		if n := len(b.Keys()); n != objects {
			t.Errorf("after %v there are %d objects, want %d", offsets, n, objects)
		}
	}
	covered := record.SpanSet{}
	remembers := func(want string) {
		t.Helper()
		r.forget(func(string, record.Partition) record.SpanSet { return covered })
		if got := fmt.Sprint(r.reported[sinkPartition{"db", orders}]); got != want {
			t.Errorf("%s is remembered, want %s", got, want)
		}
	}
	report(1, 1, 5)
	report(1, 1, 5) // the load is retried
	report(2, 1, 5, 9)
	remembers("[1, 2) [5, 6) [9, 10)")
	covered.Add(record.Span{From: 0, To: 6})
	remembers("[9, 10)")
	covered.Add(record.Span{From: 6, To: 20})
	remembers("<nil>")
	many := make([]int64, maxReported+1)
	for i := range many {
		many[i] = 100 + 2*int64(i)
	}
	report(3, many...)
	remembers("<nil>")
	if n := r.index.Counts()[rejects.Count{Sink: "db", Reason: sinks.ReasonSink}]; n != maxReported+4 {
		t.Errorf("%d records are counted", n)
	}
}

// If the duplicate log refuses one partition, the duplicates of the others still count as dropped.
func TestOnlyLoggedDuplicatesCountAsDropped(t *testing.T) {
	store, err := raw.Open(t.Context(), raw.Options{Bucket: storetest.NewFaultBucket(), Stream: "s", Codec: "null"})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	owned, foreign := record.Partition{Topic: "a"}, record.Partition{Topic: "b"}
	if _, err := store.Begin(t.Context(), owned, func(context.Context) (int64, error) { return 0, nil }); err != nil {
		t.Fatal(err)
	}
	log := New(Options{Duplicates: store.Duplicates()})
	err = log.LogDuplicates(t.Context(), raw.Duplicates{owned: {{Offset: 1}}, foreign: {{Offset: 2}}})
	if !raw.Logged(owned, err) || raw.Logged(foreign, err) || log.dropped != 1 {
		t.Errorf("%d duplicates count as dropped, want 1; error: %v", log.dropped, err)
	}
}

func TestEachRejectReasonIsLoggedOnce(t *testing.T) {
	r := New(Options{})
	f := func(sink string, want []int64, list ...sinks.Reject) {
		t.Helper()
		var got []int64
		for i := range list {
			list[i].Offset = int64(i)
		}
		for _, e := range r.unlogged(sink, list) {
			got = append(got, e.Offset)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: %v, want %v", sink, got, want)
		}
	}
	utf8, null := sinks.Reject{Reason: sinks.ReasonSink, Detail: "22021"}, sinks.Reject{Reason: sinks.ReasonSink, Detail: "23502"}
	large, larger := sinks.Reject{Reason: sinks.ReasonOversize, Detail: "9"}, sinks.Reject{Reason: sinks.ReasonOversize, Detail: "10"}
	f("db", []int64{0, 2}, utf8, utf8, large, larger)
	f("db", []int64{2}, utf8, larger, null)
	f("lake", []int64{0}, utf8)
	many := make([]sinks.Reject, 100)
	for i := range many {
		many[i] = sinks.Reject{Reason: sinks.ReasonSink, Detail: fmt.Sprint("header ", i)}
	}
	if got := len(r.unlogged("many", many)); got != maxLogged {
		t.Errorf("%d reasons of one sink are logged, want %d", got, maxLogged)
	}
}
