package findings

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
)

var (
	changed  = change.Finding{Kind: "value", Sink: "db", Topic: "a", Depth: change.Values, Detector: change.AnAudit}
	unsound  = change.Finding{Kind: change.Unsound, Sink: "db", Topic: "a", Depth: change.Values, Detector: change.AnInspection}
	oldRows  = change.Finding{Kind: change.OldRowsMissing, Sink: "db", Topic: "a", Depth: change.Rows}
	ofSource = change.Finding{Kind: "source_missing", Reach: change.SourceRecords}
)

func TestAuditDisprovesOnlyWhatItHasCovered(t *testing.T) {
	verified := audit.SinkVerdict{Name: "db", Offsets: 10, Compared: 2, Verified: 10, Expired: 5}
	counted := verified
	counted.ExpiredCounted, counted.OldRowsCounted = 5, true
	unprovable := oldRows
	unprovable.Depth = change.Unprovable
	for _, c := range []struct {
		name      string
		finding   change.Finding
		options   audit.Options
		sink      audit.SinkVerdict
		unchecked []audit.Finding
		disproved bool
	}{
		{"all values", changed, audit.Options{Values: true}, verified, nil, true},
		{"only a count", changed, audit.Options{Rows: true}, verified, nil, false},
		{"a skipped sink", changed, audit.Options{Values: true}, audit.SinkVerdict{Name: "other"}, nil, false},
		{"an obstacle", changed, audit.Options{Values: true}, verified, []audit.Finding{{Kind: "values", Sink: "db"}}, false},
		{"an obstacle of another sink", changed, audit.Options{Values: true}, verified, []audit.Finding{{Kind: "values", Sink: "other"}}, true},
		{"a checkpoint that knows the finding", changed, audit.Options{Values: true, Incremental: true}, verified, nil, true},
		{"a checkpoint that does not", unsound, audit.Options{Values: true, Incremental: true}, verified, nil, false},
		{"all old rows", oldRows, audit.Options{Rows: true}, counted, nil, true},
		{"some old rows", oldRows, audit.Options{Values: true, Incremental: true}, verified, nil, false},
		{"old rows that nothing counts", unprovable, audit.Options{Values: true}, counted, nil, false},
		{"the source", ofSource, audit.Options{EndToEnd: true}, verified, nil, true},
		{"no source", ofSource, audit.Options{Values: true}, verified, nil, false},
		{"a part of the source", ofSource, audit.Options{EndToEnd: true}, verified, []audit.Finding{{Kind: "source"}}, false},
	} {
		a := Audit{Options: &c.options, Report: &audit.Report{Sinks: []audit.SinkVerdict{c.sink}, Unchecked: c.unchecked}}
		if got := a.Disproves(c.finding); got != c.disproved {
			t.Errorf("%s: the finding is disproved: %v", c.name, got)
		}
	}
}

func TestAuditEndsALossOlderThanRawOnlyIfItCountsOrRestatesIt(t *testing.T) {
	lost := change.Finding{Kind: change.Lost, Sink: "db", Topic: "a", Partition: new(int32), Span: &record.Span{From: 4, To: 6}}
	missingIn := func(span record.Span) []audit.Finding {
		return []audit.Finding{{Kind: change.OldRowsMissing, Sink: "db", Topic: "a", Partition: new(int32), Span: &span}}
	}
	for name, c := range map[string]struct {
		genesis   int64
		counted   bool
		expired   int64
		derived   []string
		replicas  []string
		found     []audit.Finding
		disproved bool
	}{
		"raw has the records":        {genesis: 4, disproved: true},
		"raw has deleted one":        {genesis: 5},
		"the old rows are counted":   {genesis: 9, counted: true, disproved: true},
		"retention stored no counts": {genesis: 9, counted: true, expired: 9},
		"the sink gave the counts":   {genesis: 9, counted: true, derived: []string{"db"}},
		"a replica has no counts":    {genesis: 9, replicas: []string{"db"}, disproved: true},
		"the audit restates it":      {genesis: 9, found: missingIn(record.Span{To: 9}), disproved: true},
		"it finds another loss":      {genesis: 9, found: missingIn(record.Span{To: 4})},
	} {
		a := Audit{Options: &audit.Options{}, Derived: c.derived, Replicas: c.replicas, Report: &audit.Report{Findings: c.found,
			Sinks:      []audit.SinkVerdict{{Name: "db", OldRowsCounted: c.counted, Expired: c.expired}},
			Partitions: []audit.PartitionReport{{Topic: "a", Raw: &audit.RawReport{Genesis: c.genesis, Next: 20}}}}}
		if got := a.Disproves(lost); got != c.disproved {
			t.Errorf("%s: the finding is disproved: %v", name, got)
		}
	}
}

func TestFailedVerdictLastsExactlyAsLongAsItsFindings(t *testing.T) {
	failed := verdicts.Verdict{State: verdicts.Failed, Repairable: true, Entry: new(int64(2))}
	withFault := failed
	withFault.Faults = 1
	for _, c := range []struct {
		name    string
		state   standing.State
		verdict verdicts.Verdict
		want    string
	}{
		{"open", standing.State{Number: 2, Findings: []change.Finding{changed}}, failed, verdicts.Failed},
		{"repaired", standing.State{Number: 3}, failed, verdicts.Unverified},
		{"not read yet", standing.State{Number: 1}, failed, verdicts.Failed},
		{"repaired, but with a fault", standing.State{Number: 3}, withFault, verdicts.Failed},
		{"not logged", standing.State{Number: 3}, verdicts.Verdict{State: verdicts.Failed, Repairable: true}, verdicts.Failed},
		{"found since the audit", standing.State{Number: 1, Findings: []change.Finding{unsound}}, verdicts.Verdict{State: verdicts.Verified}, verdicts.Failed},
	} {
		if got := Of(c.state, gaps.State{}).Correct("db", c.verdict).State; got != c.want {
			t.Errorf("%s: the state is %s, want %s", c.name, got, c.want)
		}
	}
}

func TestFindingConcernsTheTopicsThatShareItsTable(t *testing.T) {
	tableOf := func(topic string) string { return map[string]string{"a": "shared", "b": "shared", "c": "own"}[topic] }
	for topic, want := range map[string]int{"a": 2, "b": 2, "c": 1, "": 2} {
		if got := (List{changed, ofSource}).OfTable(topic, tableOf); len(got) != want {
			t.Errorf("topic %q has the findings %+v", topic, got)
		}
	}
}

func TestReportCountsTheRowsOfAllPartitionsAndAcceptsOnlyItsSink(t *testing.T) {
	var list List
	for partition, rows := range []int64{11, 15} {
		f := oldRows
		f.Partition, f.Span, f.Count = new(int32(partition)), &record.Span{To: 16}, rows
		list = append(list, f)
	}
	got := list.Describe(Names{Stream: "s", Sink: "db", TableOf: func(string) string { return "" }})
	const want = "sink db is damaged: rows that are older than raw are missing or unreadable (26 rows) at offsets [0, 16) of a/0, and in 1 other range"
	if len(got) != 1 || got[0].Text != want || !strings.Contains(got[0].Remedy, "--topic a --sink db --kind old_rows_missing`") {
		t.Errorf("the reports are %+v", got)
	}
}

// running runs work until the test ends.
func running(t *testing.T, work func(context.Context)) {
	var done sync.WaitGroup
	done.Go(func() { work(t.Context()) })
	t.Cleanup(done.Wait)
}

func newWatcher(t *testing.T, bucket *storetest.FaultBucket) *Watcher {
	w := NewWatcher(WatcherOptions{Store: standing.Store{Bucket: bucket, Stream: "s", Sinks: []string{"db"}}, Markers: &gaps.Store{Bucket: bucket, Stream: "s"},
		Log: slog.New(slog.DiscardHandler), Changed: func() {}})
	if err := w.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	running(t, w.Run)
	return w
}

func TestNodeObeysAFindingThatItCannotStoreAndRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := storetest.NewFaultBucket()
		finder, other := newWatcher(t, bucket), newWatcher(t, bucket)
		knows := func(w *Watcher) bool { return len(w.Standing().OfSink("db", verdicts.Verdict{})) == 1 }
		bucket.Fault(func(storetest.Call) storetest.Fault { return storetest.Refuse })
		if err := finder.Report(t.Context(), unsound); err == nil || !knows(finder) || finder.Entry() != nil {
			t.Fatalf("the error is %v, and the node obeys the finding: %v", err, knows(finder))
		}
		bucket.Fault(nil)
		time.Sleep(2*pollEvery + time.Second)
		if !knows(finder) || !knows(other) || finder.Entry() == nil {
			t.Errorf("the finder knows the finding: %v; the other node: %v", knows(finder), knows(other))
		}
	})
}

func TestWatcherOfASoundStreamMakesAboutTwoRequestsAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := storetest.NewFaultBucket()
		newWatcher(t, bucket)
		var requests atomic.Int64
		bucket.Fault(func(storetest.Call) storetest.Fault {
			requests.Add(1)
			return storetest.None
		})
		time.Sleep(time.Hour + time.Second)
		if n := requests.Load(); n > 2*60+6 { // and a listing of the markers every ten minutes
			t.Errorf("it has made %d requests in an hour", n)
		}
	})
}

func TestLastingSuspicionIsInspectedEverMoreRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var mu sync.Mutex
		var minutes []int
		s := NewSuspects(func(context.Context, Table) error {
			mu.Lock()
			defer mu.Unlock()
			minutes = append(minutes, int(time.Since(began).Minutes()))
			return errors.New("unreachable")
		})
		running(t, s.Run)
		s.Add(Table{"db", "a"})
		time.Sleep(3 * time.Hour)
		mu.Lock()
		defer mu.Unlock()
		if want := []int{0, 1, 3, 7, 15, 31, 63, 123}; !slices.Equal(minutes, want) {
			t.Errorf("the table was inspected in the minutes %v, want %v", minutes, want)
		}
	})
}

func TestSlowReviewRunsOnceForAClientThatKeepsAsking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		r := NewReviews(func(_ context.Context, sink, _ string) Review {
			time.Sleep(3 * time.Minute)
			return Review{NotChecked: []string{fmt.Sprint(sink, runs.Add(1))}}
		})
		running(t, r.Run)
		var review *Review
		for review == nil {
			ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
			review = r.Await(ctx, Request{ID: "1", Sink: "db"})
			cancel()
		}
		if !slices.Equal(review.NotChecked, []string{"db1"}) {
			t.Errorf("the review is %+v", review)
		}
	})
}
