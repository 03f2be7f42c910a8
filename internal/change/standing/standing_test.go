package standing

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
)

type lab struct {
	*testing.T
	Store
	bucket *storetest.FaultBucket
}

func newLab(t *testing.T) *lab {
	bucket := storetest.NewFaultBucket()
	return &lab{t, Store{Bucket: bucket, Stream: "s", Sinks: []string{"db", "lake"}}, bucket}
}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *lab) load() State {
	l.Helper()
	state, err := l.Load(l.Context())
	l.must(err)
	return state
}

func (l *lab) record(c Check) {
	l.Helper()
	_, err := l.Record(l.Context(), c)
	l.must(err)
}

func (l *lab) report(found ...change.Finding) { l.record(Check{Found: found}) }

// hasOpen compares the open findings, each as kind, sink and topic.
func (l *lab) hasOpen(want string) {
	l.Helper()
	var got []string
	for _, f := range l.load().Open() {
		got = append(got, strings.TrimSpace(f.Kind+" "+f.Sink+" "+f.Topic))
	}
	if slices.Sort(got); strings.Join(got, ", ") != want {
		l.Errorf("the open findings are %q, want %q", got, want)
	}
}

// sameTime shows that no decision depends on a clock.
var sameTime = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func changed(topic string) change.Finding {
	return change.Finding{Kind: "value", Sink: "db", Topic: topic, Depth: change.Values, At: sameTime}
}

func oldRows(from, to, count int64) change.Finding {
	return change.Finding{Kind: change.OldRowsMissing, Sink: "db", Topic: "a", Partition: new(int32), Span: &record.Span{From: from, To: to}, Count: count, At: sameTime}
}

func TestCheckEndsOnlyTheReportThatItHasLoaded(t *testing.T) {
	l := newLab(t)
	l.report(changed("a"), changed("b"))
	before := l.load()
	l.report(changed("b"), changed("c"))
	l.record(Check{Ended: before.Open()})
	l.hasOpen("value db b, value db c")
}

func TestRepeatedFindingKeepsItsFirstTimeAndItsDepth(t *testing.T) {
	l := newLab(t)
	l.report(changed("a"))
	again := changed("a")
	again.At, again.Depth = sameTime.Add(time.Hour), change.Coverage
	l.report(again)
	if open := l.load().Open(); len(open) != 1 || !open[0].First.Equal(sameTime) || !open[0].At.Equal(again.At) || open[0].Depth != change.Values {
		t.Errorf("the findings are %+v", open)
	}
}

// A background audit that was running when a repair began reports the same damage again.
func TestRepairEndsTheReportsOfEarlierChecksOnly(t *testing.T) {
	l := newLab(t)
	l.report(changed("a"), changed("b"), changed("c"))
	known, began := l.load(), sameTime.Add(time.Hour)
	earlier, later := changed("a"), changed("b")
	earlier.At, later.At = began.Add(-time.Minute), began.Add(time.Minute)
	l.report(earlier, later)

	l.record(Check{Ended: l.load().Preceding(known, began).Open()})
	if open := l.load().Open(); len(open) != 1 || open[0].Subject() != later.Subject() {
		t.Errorf("the findings are %+v, want only %+v", open, later)
	}
	if ended := known.Preceding(known, sameTime.Add(-time.Hour)).Open(); len(ended) != 3 {
		t.Errorf("with a clock that lags, a repair ends only %+v", ended)
	}
}

func TestCheckWithoutEffectWritesNothing(t *testing.T) {
	l := newLab(t)
	l.record(Check{Ended: []change.Finding{changed("a")}})
	if keys := l.bucket.Keys(); len(keys) > 0 {
		t.Errorf("it has written %q", keys)
	}
}

func TestAcceptanceExcusesOnlyTheAcceptedRows(t *testing.T) {
	for _, c := range []struct {
		name  string
		later change.Finding
		open  string
	}{
		{"the same rows", oldRows(0, 10, 2), ""},
		{"a span that retention has extended", oldRows(0, 15, 2), ""},
		{"more rows", oldRows(0, 10, 3), "old_rows_missing db a"},
		{"other offsets", oldRows(10, 20, 1), "old_rows_missing db a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t)
			l.report(oldRows(0, 10, 2))
			_, err := l.Accept(t.Context(), func(change.Finding) bool { return true })
			l.must(err)
			l.report(c.later)
			l.hasOpen(c.open)
		})
	}
}

func TestAcceptanceWithoutOffsetsExcusesNoLaterFinding(t *testing.T) {
	l := newLab(t)
	l.report(changed("a"))
	_, err := l.Accept(t.Context(), func(change.Finding) bool { return true })
	l.must(err)
	l.hasOpen("")
	l.report(changed("a"))
	l.hasOpen("value db a")
}

func TestManyFindingsMergeWithinTheirTopics(t *testing.T) {
	l := newLab(t)
	var found []change.Finding
	for i := range int64(mostFindings + 1) {
		f := changed([]string{"a", "b"}[i%2])
		f.Partition, f.Span = new(int32), &record.Span{From: i, To: i + 1}
		found = append(found, f)
	}
	l.report(found...)
	l.hasOpen("value db a, value db b")
	if f := l.load().Open()[0]; f.Span != nil || f.Partition != nil {
		t.Errorf("a merged finding still has offsets: %+v", f)
	}
}

func TestCorruptEntryIsDamageToEverySinkUntilItIsEnded(t *testing.T) {
	l := newLab(t)
	l.report(changed("a"))
	l.must(l.Bucket.Create(t.Context(), l.log().Key(2), []byte(`{"version":1,"findi`)))
	l.hasOpen("findings_corrupt db, findings_corrupt lake, value db a")
	l.record(Check{Ended: slices.DeleteFunc(l.load().Open(), func(f change.Finding) bool { return f.Sink != "db" })})
	l.hasOpen("findings_corrupt lake")
}

func TestEntryOfALaterFormatIsRefused(t *testing.T) {
	l := newLab(t)
	l.must(l.Bucket.Create(t.Context(), l.log().Key(1), []byte(`{"version":2}`)))
	if _, err := l.Load(t.Context()); err == nil || !strings.Contains(err.Error(), "needs a newer version") {
		t.Errorf("the error is %v", err)
	}
}

func TestEarlierReleasesAndTheLogSeeEachOthersFindings(t *testing.T) {
	l := newLab(t)
	stored := func() (topics []string) {
		all, err := l.copies().Findings(t.Context(), "db")
		l.must(err)
		for _, f := range all {
			topics = append(topics, f.Topic)
		}
		return slices.Sorted(slices.Values(topics))
	}
	l.must(l.copies().UpdateFindings(t.Context(), "db", func(change.Finding) bool { return false }, []change.Finding{changed("earlier")}))
	l.hasOpen("value db earlier")
	l.report(changed("later"), oldRows(0, 10, 1))
	if got := stored(); !slices.Equal(got, []string{"earlier", "later"}) {
		t.Errorf("an earlier release would repair the topics %q", got)
	}
	l.record(Check{Ended: l.load().Open()})
	l.hasOpen("")
	if got := stored(); len(got) > 0 {
		t.Errorf("an earlier release would still repair the topics %q", got)
	}
}

func TestRefreshOfAnUnchangedLogTakesOneRequest(t *testing.T) {
	l := newLab(t)
	l.report(changed("a"))
	known, requests := l.load(), 0
	l.bucket.Fault(func(storetest.Call) storetest.Fault {
		requests++
		return storetest.None
	})
	if _, err := l.Refresh(t.Context(), known); err != nil || requests != 1 {
		t.Errorf("it has made %d requests, with the error %v", requests, err)
	}
}

// Writers damage tables and then report them. Clearers load the log, repair a table, and then end what they have loaded.
// Whatever the order of their requests, each table that is still damaged must have an open finding.
func TestNoRaceOfWritersAndClearersHidesDamage(t *testing.T) {
	for seed := range uint64(100) {
		l := newLab(t)
		var mu sync.Mutex
		damaged := map[string]bool{}
		set := func(topic string, value bool) {
			mu.Lock()
			defer mu.Unlock()
			damaged[topic] = value
		}
		var all sync.WaitGroup
		for worker := range uint64(4) {
			random := rand.New(rand.NewPCG(seed, worker))
			all.Go(func() {
				for range 3 {
					topic := fmt.Sprint(random.IntN(2))
					check := Check{Found: []change.Finding{changed(topic)}}
					if random.IntN(2) == 0 {
						state, _ := l.Load(t.Context()) // the bucket does not fail
						check = Check{Ended: slices.DeleteFunc(state.Open(), func(f change.Finding) bool { return f.Topic != topic })}
					}
					set(topic, len(check.Found) > 0)
					runtime.Gosched()
					if _, err := l.Record(t.Context(), check); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		for topic, is := range damaged {
			if is && !slices.ContainsFunc(l.load().Open(), func(f change.Finding) bool { return f.Topic == topic }) {
				t.Fatalf("with the seed %d, the damaged table %s has no finding", seed, topic)
			}
		}
	}
}

func FuzzEntry(f *testing.F) {
	f.Add([]byte(`{"version":1,"findings":[{"kind":"value","sink":"db","partition":1,"span":[0,2],"depth":2,"entry":1}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		l := newLab(t)
		l.must(l.Bucket.Create(t.Context(), l.log().Key(1), body))
		added := changed("added")
		state, err := l.Record(t.Context(), Check{Found: []change.Finding{added}})
		if err == nil && !slices.ContainsFunc(state.Open(), func(f change.Finding) bool { return f.Subject() == added.Subject() }) {
			t.Errorf("the finding is not open: %+v", state)
		}
	})
}
