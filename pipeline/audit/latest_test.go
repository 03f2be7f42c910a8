package audit

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime/metrics"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// twice is a table that keeps the latest record of each key, of a log that has each key twice. It yields
// its rows in descending order.
type twice struct {
	scripted
	keys    int64
	stale   int64   // if not 0, the offset of a row that its key's second record has not replaced
	erased  []int64 // offsets without a row, whose keys the table has deleted
	lost    []int64 // other offsets without a row
	reading bool
	misused bool // DeletedAfter was called during ReadRows
}

func (s *twice) record(offset int64) record.Record {
	return record.Record{Offset: offset, Key: fmt.Appendf(nil, "key %d", offset%s.keys), Value: fmt.Appendf(nil, "value %d", offset)}
}

func (s *twice) KeepsLatest() bool    { return true }
func (s *twice) RowsInAnyOrder()      {}
func (s *twice) Keying() sinks.Keying { return sinks.Keying{} }

func (s *twice) Snapshot(_ context.Context, f func(sinks.Snapshot) error) error { return f(s) }

func (s *twice) DeletedAfter(_ record.Partition, r *record.Record, _ ...string) bool {
	s.misused = s.misused || s.reading
	return slices.Contains(s.erased, r.Offset) && string(r.Key) == string(s.record(r.Offset).Key)
}

func (s *twice) ReadRows(_ context.Context, p record.Partition, _ record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		s.reading = true
		defer func() { s.reading = false }()
		ids := record.NewHasher(p)
		for offset := 2*s.keys - 1; offset >= s.keys; offset-- {
			r := s.record(offset)
			if s.stale > 0 && offset == s.stale+s.keys {
				r = s.record(s.stale)
			}
			if !slices.Contains(s.erased, offset) && !slices.Contains(s.lost, offset) && !yield(sinks.RecordRow(p, ids.ID(&r), &r), nil) {
				return
			}
		}
	}
}

// store writes the log to raw, and returns the options of its audit.
func (s *twice) store(t testing.TB) Options {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	bucket, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	check(err)
	r, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: "orders", Codec: "null"})
	check(err)
	t.Cleanup(func() { check(errors.Join(r.Close(), bucket.Close())) })
	_, err = r.Begin(t.Context(), part, func(context.Context) (int64, error) { return 0, nil })
	check(err)
	for first := int64(0); first < 2*s.keys; first += 20_000 {
		b := &record.Batch{Partition: part, First: first, Next: min(first+20_000, 2*s.keys), LeaderEpoch: -1}
		for offset := b.First; offset < b.Next; offset++ {
			b.Records = append(b.Records, s.record(offset))
		}
		_, err := r.Append(t.Context(), part, []*record.Batch{b})
		check(err)
	}
	s.coverage = set(0, 2*s.keys)
	return Options{Stream: "orders", Raw: r, Bucket: bucket, SkipSource: true, Values: true, Sinks: []Sink{{Name: "db", Deadline: time.Minute, Sink: s}}}
}

func TestLatestRowsMayComeInAnyOrder(t *testing.T) {
	s := &twice{keys: 50, stale: 7, erased: []int64{60}, lost: []int64{90}}
	report, err := Run(t.Context(), s.store(t))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range report.Findings {
		got = append(got, fmt.Sprint(f.Kind, " ", *f.Offset, " ", f.Count))
	}
	if want := []string{"rows_missing 57 2", "rows_extra 7 1"}; !slices.Equal(got, want) || report.Values.Rows != 47 || s.misused {
		t.Errorf("%d rows compared, findings %q, want 47 and %q; asked while reading: %v", report.Values.Rows, got, want, s.misused)
	}
}

// BenchmarkLatestMemory reports the largest live heap of the audit of a keep: latest table, and fails if it
// is over 200 MiB. Run it with -benchtime 1x.
func BenchmarkLatestMemory(b *testing.B) {
	for _, keys := range []int64{1_000_000, 4_000_000, 20_000_000} {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			o := (&twice{keys: keys}).store(b)
			done, peak := make(chan struct{}), make(chan uint64)
			go func() {
				sample, most := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}, uint64(0)
				for tick := time.Tick(10 * time.Millisecond); ; {
					select {
					case <-tick:
						metrics.Read(sample)
						most = max(most, sample[0].Value.Uint64())
					case <-done:
						peak <- most
						return
					}
				}
			}()
			for b.Loop() {
				if report, err := Run(b.Context(), o); err != nil || report.Values.Rows != keys || len(report.Findings)+len(report.Unchecked) > 0 {
					b.Errorf("%v: %+v", err, report)
				}
			}
			close(done)
			mib := float64(<-peak) / (1 << 20)
			if b.ReportMetric(mib, "live-MiB"); mib > 200 {
				b.Errorf("the live heap reached %.0f MiB", mib)
			}
		})
	}
}
