package audit

import (
	"context"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// history is a table with a row for each record of a twice.
type history struct {
	*twice
	*testing.T
	opt    Options
	lacks  record.SpanSet
	lookup ability.Lookup
	fault  error
}

func newHistory(t *testing.T, offsets int64) *history {
	h := &history{twice: &twice{keys: offsets / 2}, T: t}
	h.opt = h.store(t)
	h.opt.Sinks[0].Sink, h.opt.Incremental, h.opt.Confirm = h, true, true
	return h
}

func (h *history) KeepsLatest() bool { return false }

func (h *history) Lookup(context.Context, string) (ability.Lookup, error) { return h.lookup, h.fault }

func (h *history) ReadRows(_ context.Context, _ record.Partition, set record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	if h.lookup != ability.ByOffset {
		h.Error("a large table was scanned")
	}
	return h.stored(set, func(record.ID) bool { return true })
}

func (h *history) SeekRows(_ context.Context, _ record.Partition, within record.Span, ids []record.ID) iter.Seq2[sinks.StoredRow, error] {
	return h.stored(record.NewSpanSet(within), func(id record.ID) bool { return slices.Contains(ids, id) })
}

func (h *history) stored(set record.SpanSet, wanted func(record.ID) bool) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		ids := record.NewHasher(part)
		for _, s := range set.Difference(h.lacks).Spans() {
			for o := s.From; o < s.To; o++ {
				r := h.record(o)
				if id := ids.ID(&r); wanted(id) && !yield(sinks.RecordRow(part, id, &r), nil) {
					return
				}
			}
		}
	}
}

func (h *history) check(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h *history) wants(what, want string, compared, verified int64) Report {
	h.Helper()
	r, err := Run(h.Context(), h.opt)
	h.check(err)
	if v := r.Sinks[0]; inShort(r) != want || v.Verdict != r.Verdict || v.Compared != compared || v.Verified != verified {
		h.Fatalf("%s: %s, %+v; want %s with %d compared and %d verified", what, inShort(r), v, want, compared, verified)
	}
	return r
}

func (h *history) rewrite(r proof.Rewrite) {
	h.check(proof.Store{Bucket: h.opt.Bucket, Stream: "orders"}.NoteRewrite(h.Context(), "db", r))
}

func TestIncrementalAuditComparesNewOffsetsAndRotatesThroughOldOnes_Slow(t *testing.T) {
	h := newHistory(t, 42_000)
	h.coverage, h.opt.Budget = set(0, 41_000), time.Nanosecond
	h.wants("without time", "accounted", leastRound, leastRound)
	h.opt.Budget = 1000 * time.Hour
	h.wants("with time", "accounted", 41_000, 41_000)
	h.coverage, h.lacks = set(0, 42_000), set(5, 6)
	prints(t, h.wants("new offsets", "accounted", 21_000, 42_000), "50% of the values compared, 100% with earlier audits")
	h.wants("the rotation arrives", "unaccounted; rows_missing [5, 6)", leastRound, 41_999)
	h.lacks = set(0, 0)
	h.rewrite(proof.Rewrite{Offsets: offsets{part: set(0, 300)}})
	h.wants("rebuilt", "accounted", leastRound+300, 42_000)
	h.opt.Sinks[0].Settings, h.opt.Budget = "another plan", time.Nanosecond
	h.wants("edited", "accounted", leastRound, leastRound)
}

func TestIncrementalAuditCountsWhatItHadNoTimeFor_Slow(t *testing.T) {
	h := newHistory(t, 46_000)
	h.opt.Budget = time.Nanosecond
	for _, step := range []struct {
		written int64
		want    proof.Increment
	}{
		{1000, proof.Increment{New: 1000, Gained: 1000}},
		{45_000, proof.Increment{New: 44_000, Gained: leastRound, Skipped: 24_000}},
		{46_000, proof.Increment{New: 1000, Gained: leastRound, Skipped: 5000}},
		{46_000, proof.Increment{Gained: 5000}},
	} {
		h.coverage = set(0, step.written)
		r, err := Run(h.Context(), h.opt)
		h.check(err)
		if got := r.Sinks[0].Increment; got != step.want {
			t.Errorf("with %d offsets written: %+v, want %+v", step.written, got, step.want)
		}
	}
}

func TestFindingIsRepeatedEvenWithoutTime(t *testing.T) {
	h := newHistory(t, 21_000)
	h.lacks, h.opt.Values, h.opt.Incremental = set(5, 6), true, false
	h.wants("by hand", "unaccounted; rows_missing [5, 6)", 21_000, 20_999)
	h.opt.Incremental, h.opt.Budget = true, time.Nanosecond
	h.wants("in a node", "unaccounted; rows_missing [5, 6)", leastRound+1, 20_999)
}

func TestReplicaIsComparedFromItsCheckpointUntilARecheckIsDue_Slow(t *testing.T) {
	h := newHistory(t, 22_000)
	h.opt.Sinks[0].Sink = h.twice
	h.wants("first", "accounted", 22_000, 22_000)
	h.stale = 7
	h.wants("second", "accounted", probedOffsets, 22_000)
	h.wants("third", "unaccounted; rows_missing [11007, 11008); rows_extra [7, 8)", 22_000, 21_998)
	h.stale, h.opt.Budget = 0, time.Nanosecond
	h.rewrite(proof.Rewrite{Offsets: offsets{part: set(11_007, 11_008)}})
	r, err := Run(t.Context(), h.opt)
	if got := inShort(r); err != nil || got != "unaccounted; value [7, 8)" {
		t.Errorf("out of reach: %s, %v", got, err)
	}
}

func TestPassingDifferenceIsNoFinding(t *testing.T) {
	h := newHistory(t, 100)
	h.lacks = set(5, 6)
	lease, err := permit.Acquire(t.Context(), h.opt.Bucket, "orders", permit.Command, rebuild.NewErasure(h.opt.Bucket, "orders", nil))
	h.check(err)
	h.rewrite(proof.Rewrite{Running: true})
	prints(t, h.wants("during a rebuild", "incomplete", 100, 99), "is being rewritten", " 0 differences")
	h.check(lease.Release(t.Context()))
	h.wants("after a killed one", "unaccounted; rows_missing [5, 6)", 100, 99)
	h.opt.Progress = func(step string) {
		if step == "taking a second look" {
			h.lacks = set(0, 0)
		}
	}
	h.wants("gone at the second look", "accounted", 100, 100)
}

func TestRowsThatAnInterruptedEditHasNotReachedAreNoDamage(t *testing.T) {
	h := newHistory(t, 100)
	h.lacks = set(5, 6)
	h.rewrite(proof.Rewrite{Running: true})
	h.opt.Sinks[0].HalfEdited = true
	prints(t, h.wants("after a killed apply", "incomplete", 100, 99), "run `twgd apply` and audit again", " 1 difference")
	h.opt.Sinks[0].HalfEdited = false
	h.wants("after the next one", "unaccounted; rows_missing [5, 6)", 100, 99)
}

func TestShareIncludesWhatASinkHasNotWritten(t *testing.T) {
	h := newHistory(t, 100)
	h.opt.Budget = time.Hour
	for _, n := range []int64{0, 25, 100} {
		h.coverage = set(0, n)
		if v := h.wants("behind", "accounted", n, n).Sinks[0]; v.Share != float64(n)/100 || v.Behind != 100-n {
			t.Errorf("with %d of 100 offsets: %+v", n, v)
		}
	}
}

// twoTables has lost the table of the topic "gone".
type twoTables struct{ *history }

func (twoTables) TableName(topic string) string { return topic }

func (s twoTables) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if p.Topic == "gone" {
		return record.SpanSet{}, &sinks.Error{Kind: sinks.Blocked, Reason: "table missing"}
	}
	return s.history.Coverage(ctx, p)
}

func TestMissingTableDoesNotHideDifferencesInOthers(t *testing.T) {
	h, gone := newHistory(t, 100), part
	gone.Topic = "gone"
	store := h.opt.Raw.(*raw.Store)
	_, err := store.Begin(t.Context(), gone, func(context.Context) (int64, error) { return 0, nil })
	h.check(err)
	_, err = store.Append(t.Context(), gone, []*record.Batch{{Partition: gone, Next: 1, LeaderEpoch: -1, Records: []record.Record{h.record(0)}}})
	h.check(err)
	h.opt.Sinks[0].Sink, h.lacks, h.opt.Budget = twoTables{h}, set(5, 6), time.Hour
	if f := h.wants("both", "unaccounted; sink; rows_missing [5, 6)", 100, 99).Findings[0]; f.Topic != "gone" {
		t.Errorf("the finding lacks its topic: %+v", f)
	}
}

type refusal struct{ error }

func (refusal) SQLState() string { return "42501" }

func TestNodeNeitherScansNorBlamesATableThatItCannotRead(t *testing.T) {
	h := newHistory(t, 100)
	h.opt.Budget, h.lookup, h.lacks = time.Hour, ability.ByID, set(5, 6)
	h.wants("by id", "unaccounted; rows_missing [5, 6)", 100, 99)
	h.lookup = ability.ByScan
	prints(t, h.wants("no index", "incomplete", 0, 99), "create an index")
	h.fault = &sinks.Error{Kind: sinks.Blocked, Reason: "denied", Err: refusal{}}
	h.wants("denied", "incomplete", 0, 99)
}

func TestNodeBlamesABlockedSinkOnlyForDamage(t *testing.T) {
	h := newHistory(t, 100)
	h.opt.Budget = time.Hour
	h.open = &sinks.Error{Kind: sinks.Blocked, Reason: "the certificate has expired"}
	prints(t, h.wants("refused", "incomplete", 0, 0), "the certificate has expired")
	unfit := &sinks.Error{Kind: sinks.Blocked, Reason: "column missing", Err: remedy.ErrApply}
	h.open = unfit
	h.wants("damaged", "unaccounted; sink", 0, 0)
	h.opt.Sinks[0].AwaitsApply = true
	h.wants("edited", "incomplete", 0, 0)
	h.open = nil
	h.fault = unfit
	h.wants("edited, and refused when it is read", "incomplete", 0, 0)
	h.fault = nil
	h.lacks = set(5, 6)
	h.wants("edited, and damaged", "unaccounted; rows_missing [5, 6)", 100, 99)
}

func TestIncrementalAuditSkipsRecordsBeyondItsAge(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.lake(except(3, 24))
	w.opt.Incremental = true
	r := w.run(func(o *Options) { o.Since = w.wrote.Add(-6 * time.Minute) })
	if v := r.Sinks[0]; r.Verdict != Accounted || v.Compared != 70 || v.Share != 1 {
		t.Errorf("%s, %+v", inShort(r), v)
	}
}

func TestPlainAuditLooksUpBothEndsOfATable(t *testing.T) {
	h := newHistory(t, 1000)
	h.opt.Values, h.opt.Incremental = false, false
	prints(t, h.wants("sound", "accounted", 0, 0), "no rows counted or values compared\n")
	h.lacks = set(0, 500)
	h.wants("truncated, with new rows", "unaccounted; rows_missing [0, 1)", 0, 0)
	h.lacks = set(990, 1000)
	h.wants("restored", "unaccounted; rows_missing [990, 991)", 0, 0)
}

func TestAgeLimitsTheComparedAndTheExpectedRows(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.lake(except(3, 24))
	prints(t, w.run(func(o *Options) { o.Since = w.wrote.Add(-6 * time.Minute) }), "every offset is accounted for; 70% of the values compared")
	w.opt.Sinks[0].ExpectRowsFor = 67 * time.Minute
	w.wants("one is too young", nil, "unaccounted; rows_missing [24, 25)")
	w.opt.Sinks[0].ExpectRowsFor = 66 * time.Minute
	w.wants("both are old", rows, "accounted")
}

func TestRowCountsOutliveRetention(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.lake(except(3, 4))
	flawed := w.opt.Sinks[0].Sink
	bucket, files := w.lake(except(3))
	w.reject("lake", 3)
	w.change(func(s *raw.Store) error { _, err := s.Drop(context.Background(), part, 50); return err })
	w.opt.Retains = true
	prints(t, w.run(nil), "50% of the values compared; 50% is older than raw, 0% of that counted")
	store := proof.Store{Bucket: w.bucket, Stream: "orders"}
	w.check(store.AddCount(t.Context(), part, nil, proof.Count{Span: record.Span{To: 50}, Stored: w.wrote, Counted: w.wrote, Rows: map[string]int64{"lake": 45}}))
	const missing = "unaccounted; old_rows_missing [0, 50)"
	for _, incremental := range []bool{false, true} {
		w.wants("a row", func(o *Options) { o.Incremental, o.Sinks = incremental, []Sink{{Name: "lake", Sink: flawed}} }, missing)
	}
	prints(t, w.run(nil), "every offset is accounted for", "100% of that counted")
	w.check(bucket.Delete(t.Context(), files[0].Key))
	w.wants("a file", func(o *Options) { o.Values = false }, missing)
	w.opt.Sinks[0].ExpectRowsFor = time.Minute
	w.wants("on purpose", nil, "accounted")
}

func TestLongUnreadRecordsFailAStrictAudit(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.opt.Broker = broker{map[record.Partition]record.Span{part: {To: 130}}}
	produced := w.opt.Now()
	w.opt.Source.Read = func(_ context.Context, _ record.Partition, s record.Span, f func(*record.Batch) error) error {
		return f(&record.Batch{Records: []record.Record{{Offset: s.From, Timestamp: produced.UnixMilli()}}})
	}
	strict := func(o *Options) { o.Rules.Strict = true }
	w.wants("recent", strict, "accounted")
	produced = produced.Add(-2 * unreadFor)
	prints(t, w.run(nil), "every offset is accounted for", "; 30 unread offsets\n")
	w.wants("old", strict, "unaccounted; unread")
	w.opt.Broker, w.opt.EndToEnd = broker{}, true
	w.wants("no longer listed", strict, "unaccounted; uncompared")
}

func TestLargerBudgetCostsAQuietStreamNothing_Slow(t *testing.T) {
	h := newHistory(t, 62_000)
	h.coverage, h.opt.Budget = set(0, 60_000), 1000*time.Hour
	h.wants("the first audit", "accounted", 60_000, 60_000)
	h.coverage = set(0, 61_000)
	h.wants("with time", "accounted", 1000+leastRound, 61_000)
	h.coverage, h.opt.Budget = set(0, 62_000), time.Nanosecond
	h.wants("without time", "accounted", 1000+leastRound, 62_000)
}
