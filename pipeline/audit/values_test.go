package audit

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// lake replaces the sink with two Parquet files, which have the records that edit returns, and
// makes audits compare values. It returns the bucket and the files.
func (w *world) lake(edit func([]record.Record) []record.Record) (objstore.Bucket, []parquet.Entry) {
	bucket, err := objstore.Open(w.Context(), fmt.Sprintf("mem://%x", objstore.NewNonce()), objstore.Options{})
	w.check(err)
	s, err := parquet.New(parquet.Options{Bucket: bucket, Stream: "orders", Compression: "none", RowGroup: 1})
	w.check(err)
	w.Cleanup(func() { s.Close() })
	w.check(s.Open(w.Context()))
	look := w.look()
	defer look.Close()
	for _, span := range []record.Span{{To: 50}, {From: 50, To: 100}} {
		file, err := s.Begin()
		w.check(err)
		w.check(look.Read(w.Context(), part, span, func(b *record.Batch) error {
			records := edit(slices.Clone(b.Records))
			return file.Add(&sinks.Batch{Partition: part, Span: b.Span(), Records: records, IDs: record.NewHasher(part).IDs(nil, records)})
		}))
		_, err = file.Commit(w.Context(), nil)
		file.Discard()
		w.check(err)
	}
	w.opt.Sinks[0].Sink, w.opt.Values = s, true
	files, _, err := s.Files(w.Context(), part)
	w.check(err)
	return bucket, files
}

func except(offsets ...int64) func([]record.Record) []record.Record {
	return func(all []record.Record) []record.Record {
		return slices.DeleteFunc(all, func(r record.Record) bool { return slices.Contains(offsets, r.Offset) })
	}
}

func TestValuesNameOffsetAndColumn(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.lake(except())
	prints(t, w.run(nil), "every offset is accounted for; 100% of the values compared\nvalues: 90 rows compared with raw, 0 differences\n")
	prints(t, w.run(func(o *Options) { o.Sample.Offsets = 20 }), "0 differences; SAMPLED")
	_, files := w.lake(func(all []record.Record) []record.Record {
		if all[1].ProducerID = 7; all[0].Offset == 60 {
			all[2].Value = nil
		}
		return all
	})
	prints(t, w.run(nil), "VALUES DIFFER", "12 differences", "twgd apply -c FILE --stream orders",
		`sink lake, partition orders/0, offset 62, column __kafka_value: raw has "NjI=", the sink has null in `+files[1].Key,
		"offset 62, column _twg_record_id", "column __kafka_producer_id: raw has 0, the sink has 7", "(10 in total, at offsets 1, 11, 21, 31, 41, …)")
}

func TestValuesExpectOnlyTheRowsThatShouldExist(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	bucket, files := w.lake(except(3, 24, 35))
	erase := func(o int64) {
		w.change(func(s *raw.Store) error { _, err := s.Erase(context.Background(), part, set(o, o+1)); return err })
	}
	w.wants("rows are missing", nil, "unaccounted; rows_missing [3, 4)")
	w.reject("lake", 3)
	w.wants("one was rejected", nil, "unaccounted; rows_missing [24, 25)")
	w.note(24)
	w.wants("one is a duplicate", nil, "unaccounted; rows_missing [35, 36)")
	erase(35)
	w.wants("one was forgotten", nil, "accounted")
	erase(11)
	w.wants("a forgotten record has a row", nil, "unaccounted; rows_extra [11, 12)")
	prints(t, w.run(during("comparing values", func() {
		w.change(func(s *raw.Store) error { _, err := s.Drop(context.Background(), part, 20); return err })
	})), "70 rows compared with raw, 0 differences; 20 offsets are no longer in raw")
	w.check(bucket.Delete(t.Context(), files[1].Key))
	w.wants("a file is pending", func(o *Options) { o.Sinks[0].Deadline = 1 << 62 }, "accounted")
}

func TestValuesOfCopiedAndCorruptFiles(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	bucket, files := w.lake(except())
	key := files[0].Key
	body, err := bucket.Read(t.Context(), key)
	w.check(err)
	w.check(bucket.Create(t.Context(), key+".merged.parquet", body))
	prints(t, w.run(nil), "offset 0: the row is repeated", "(45 in total")
	w.check(bucket.Replace(t.Context(), key, body[:len(body)/2]))
	w.wants("a file is truncated", nil, "unaccounted; unreadable")
	w.check(bucket.Delete(t.Context(), key))
	prints(t, w.run(nil), "90 rows compared with raw, 0 differences")
}

func TestValuesThatCannotBeReadAreIncomplete(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.opt.Values = true
	prints(t, w.run(nil), "stream orders: INCOMPLETE", "cannot read its rows back")
	w.sink.err = errors.New("no route")
	w.wants("the sink is unreachable", func(o *Options) { o.Sinks[0].Deadline = 1 << 62 }, "incomplete")
}

func TestSample(t *testing.T) {
	all, random := set(5, 105, 1000, 1900), rand.New(rand.NewPCG(1, 2))
	for text, want := range map[string]int64{"1": 1, "17": 17, "999": 999, "5000": 1000, "10%": 100, "0.001%": 1, "100%": 1000} {
		s, err := ParseSample(text)
		if got := s.choose(all, random); err != nil || intersect(all, got).Len() != want || len(got.Spans()) > sampleRanges {
			t.Errorf("%s selects %v, %v", text, got, err)
		}
	}
	var seen record.SpanSet
	for range 1000 {
		seen.Union(Sample{Percent: 10}.choose(all, random))
	}
	if never := subtract(all, seen); never.Len() > 0 {
		t.Errorf("%v is never selected", never)
	}
	for _, bad := range []string{"", "0", "-1", "0.5", "0%", "101%", "NaN%", "1k"} {
		if _, err := ParseSample(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// recreated adds a row with another id before each row, as a recreated topic does in a table.
type recreated struct{ *watched }

func (s recreated) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		for row, err := range s.Sink.ReadRows(ctx, p, offsets) {
			row.Layout.Shared = true
			other := row
			other.Values = make([]datum.Value, len(row.Values))
			if !yield(other, err) || !yield(row, err) {
				return
			}
		}
	}
}

func TestValuesIgnoreRowsOfARecreatedTopic(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.lake(except())
	s := w.watch()
	s.withoutDigests = true
	w.opt.Sinks[0].Sink = recreated{s}
	prints(t, w.run(nil), "90 rows compared with raw, 0 differences")
}

func TestJudgeValues(t *testing.T) {
	f := func(o compare.Outcome, name string, erasing bool, want, strictly Verdict) {
		t.Helper()
		facts := whole(func(f *Facts, _ *PartitionFacts, h *Holding) {
			f.Values, h.values = true, &valueFacts{erasing: erasing, fed: func(column string) bool { return column == "total" }}
			h.values.Add(o, name, 7)
		})
		if a, b := Judge(facts, Rules{}).Verdict, Judge(facts, Rules{Strict: true}).Verdict; a != want || b != strictly {
			t.Errorf("outcome %d of %q: %s, and %s if strict", o, name, a, b)
		}
	}
	f(compare.Extra, "total", false, Accounted, Accounted)
	f(compare.Misfit, "total", false, Accounted, Unaccounted)
	f(compare.Dropped, "total", false, Accounted, Unaccounted)
	f(compare.Unexplained, "remark", false, Accounted, Accounted)
	f(compare.Unexplained, "total", false, Unaccounted, Unaccounted)
	f(compare.Skipped, "", false, Incomplete, Incomplete)
	f(compare.NoRecord, "", true, Incomplete, Incomplete)
	f(compare.Differs, "total", true, Unaccounted, Unaccounted)
}

func TestMisfitsSuggestARetype(t *testing.T) {
	facts := whole(func(f *Facts, _ *PartitionFacts, h *Holding) {
		f.Values, h.values = true, &valueFacts{}
		h.values.Add(compare.Misfit, "total", 7)
	})
	prints(t, Judge(facts, Rules{}), "in decode.value.columns", "twgd apply -c FILE --stream orders")
	facts.Sinks[0].Derived = true
	prints(t, Judge(facts, Rules{}), "unless an edited query has changed the type")
}

func TestComparisonOfValuesReadsEachCommitOnce(t *testing.T) {
	both(t, func(w *world) {
		w.lake(except())
		r := w.run(full)
		if w.reads != 10 {
			w.Errorf("10 commits took %d reads", w.reads)
		}
		sampled := w.run(func(o *Options) { o.Full, o.Sample.Offsets = true, 35 }) // which cuts commits
		for _, r := range []Report{r, sampled} {
			if chain := r.Partitions[0].Raw; chain.Commits != 10 || chain.Records != 90 {
				w.Errorf("the report has %+v, want 10 commits with 90 records", chain)
			}
		}
		w.remove(40)
		w.wants("a missing segment", full, w.audit(func(o *Options) { o.Full, o.Values = true, false }))
	})
}

// repeating is a raw store that returns its third commit twice.
type repeating struct{ Raw }

func (r repeating) Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
	return r.Raw.Read(ctx, p, s, func(b *record.Batch) error {
		if err := f(b); err != nil || b.First != 20 {
			return err
		}
		return f(b)
	})
}

func TestComparisonOfValuesReportsOverlappingCommitsAsCorruption(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.lake(except())
	prints(t, w.run(func(o *Options) { o.Raw = repeating{o.Raw} }), "found offsets [20, 30) of orders/0, expected offset 30")
}

func TestTheTablesOfAReportOmitWhatWasNotLookedUp(t *testing.T) {
	r := Report{Partitions: []PartitionReport{
		{Topic: "t", Raw: &RawReport{Next: 3, Commits: 1, Records: 3}, Sinks: []SinkReport{{Name: "lake", From: "sink", Covered: 3, Values: &ComparedReport{Rows: 3}}}},
		{Topic: "t", Partition: 1, Raw: &RawReport{}},
	}}
	var text strings.Builder
	if err := r.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	const want = `
  partition  raw     commits  records  gaps
  t/0        [0, 3)  1        3        none
  t/1        empty   0        0        none

  partition  sink  covered  excluded  pending  unaccounted  compared  coverage from
  t/0        lake  3        none      0        0            3         sink
`
	if !strings.HasSuffix(text.String(), want) {
		t.Errorf("the report is\n%s\nwant it to end with%s", &text, want)
	}
}

func TestExpiredOffsetsOfSeveralSinksAreCalledASum(t *testing.T) {
	report := ValuesReport{Expired: 900}
	for sinks, want := range map[int]bool{1: false, 3: true} {
		if text := report.summary(false, sinks); strings.HasSuffix(text, "(summed over all sinks)") != want {
			t.Errorf("with %d sinks: %s", sinks, text)
		}
	}
}
