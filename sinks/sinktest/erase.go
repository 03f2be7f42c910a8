package sinktest

import (
	"maps"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// testErase removes single records. All others must stay as they are, and nothing may be written
// again.
func testErase(t *testing.T, s *suite) {
	if _, ok := s.sink.(sinks.Eraser); !ok {
		t.Skip("the sink cannot remove records")
	}
	p, q := s.partition(0), s.partition(1)
	first, second := Unusual(0), plains(20, 25)
	s.commit(t, s.load(t, s.sink, batch(p, 0, 20, first...)))
	s.commit(t, s.load(t, s.sink, batch(p, 20, 30, second...)))
	s.commit(t, s.load(t, s.sink, batch(q, 0, 20, Unusual(0)...)))
	f := func(wantRows int64, gone ...record.Record) {
		t.Helper()
		s.erase(t, p, wantRows, gone...)
		for _, g := range gone {
			same := func(r record.Record) bool { return r.Offset == g.Offset }
			first, second = slices.DeleteFunc(first, same), slices.DeleteFunc(second, same)
		}
		s.holds(t, p, slices.Concat(first, second)...)
		s.holds(t, q, Unusual(0)...)
		s.covered(t, p, span(0, 20), span(20, 30))
	}
	f(0)
	f(0, plain(27), plain(1000))
	f(4, first[0], first[7], first[9], second[2], plain(27))
	f(0, plain(0), plain(7), plain(9), plain(22))
	f(1, first[3])

	// Recovery writes a span again, out of raw, which has none of the erased records.
	s.commit(t, s.load(t, s.sink, batch(p, 0, 20, first...)))
	f(0)

	f(4, slices.Clone(second)...)
	f(int64(len(first)), slices.Clone(first)...)
}

// testEraseRetry erases while the destination is away.
func testEraseRetry(t *testing.T, s *suite) {
	eraser, ok := s.sink.(sinks.Eraser)
	if !ok {
		t.Skip("the sink cannot remove records")
	}
	p := s.partition(0)
	s.commit(t, s.load(t, s.sink, batch(p, 0, 5, plains(0, 5)...)))
	mend := s.Break(t)
	_, err := eraser.Erase(t.Context(), p, erased(p, plain(3)))
	kind(t, err, sinks.Retry)
	mend()
	s.holds(t, p, plains(0, 5)...)
	s.erase(t, p, 1, plain(3))
	s.holds(t, p, plain(0), plain(1), plain(2), plain(4))
}

// testSearch counts and removes rows by key and timestamp.
func testSearch(t *testing.T, s *suite) {
	eraser, ok := s.sink.(sinks.Eraser)
	if !ok {
		t.Skip("the sink cannot remove records")
	}
	p, other, rows := s.partition(0), s.partition(1), plains(0, 10)
	odd := []byte("\x00\"\\,\xff")
	rows[0].Key, rows[1].Key, rows[2].Key, rows[6].Key, rows[8].Key = nil, []byte{}, odd, odd, odd
	rows[4].Key, rows[7].Key = []byte("\x00\x00\x00\x00\x0a\x04ab"), []byte("\x01\x00\x00\x00\x0a\x04ab")
	rows[3].Timestamp, rows[3].TimestampType = -1, record.TimestampNone
	s.commit(t, s.load(t, s.sink, batch(p, 0, 5, rows[:5]...)))
	s.commit(t, s.load(t, s.sink, batch(p, 5, 10, rows[5:]...)))
	s.commit(t, s.load(t, s.sink, batch(other, 0, 10, plains(0, 10)...)))
	f := func(filter sinks.Filter, gone ...int64) {
		t.Helper()
		for _, erase := range []bool{false, true} {
			got, err := eraser.Search(t.Context(), p, sinks.Query{Filter: filter, Below: 8, Erase: erase})
			if err != nil || got.Rows != int64(len(gone)) || !got.Unsearched.Empty() {
				t.Fatalf("erase %v: %+v, %v, want the offsets %v", erase, got, err, gone)
			}
			offsets := record.NewSpanSet(got.Offsets...)
			unlisted := func(offset int64) bool { return !offsets.Covers(span(offset, offset+1)) }
			if offsets.Len() > 0 && (offsets.Len() != got.Rows || slices.ContainsFunc(gone, unlisted)) {
				t.Fatalf("erase %v: found the offsets %v, want %v", erase, got.Offsets, gone)
			}
			want := map[string]bool{}
			for _, r := range rows {
				if len(filter.Keys) > 0 && slices.Contains(gone, r.Offset) {
					want[string(r.Key)] = true
				}
			}
			if !maps.Equal(got.Keys, want) {
				t.Fatalf("erase %v: found the keys %v, want %v", erase, got.Keys, want)
			}
		}
		rows = slices.DeleteFunc(rows, func(r record.Record) bool { return slices.Contains(gone, r.Offset) })
		s.holds(t, p, rows...)
	}
	f(sinks.Filter{Keys: map[string]bool{"key": true}, First: plain(5).Timestamp, Last: plain(6).Timestamp}, 5)
	f(sinks.NewFilter(odd, []byte("ke")), 2, 6)
	f(sinks.NewFilter([]byte{}), 1)
	framed := sinks.NewFilter()
	framed.AddFramed([]byte("\x04ab"))
	f(framed, 4)
	f(sinks.Filter{First: -1, Last: plain(0).Timestamp}, 0, 3)
	s.holds(t, other, plains(0, 10)...)
	s.covered(t, p, span(0, 5), span(5, 10))
}

// erase expects that so many rows are removed.
func (s *suite) erase(t *testing.T, p record.Partition, want int64, gone ...record.Record) {
	t.Helper()
	got, err := s.sink.(sinks.Eraser).Erase(t.Context(), p, erased(p, gone...))
	if err != nil || got.Rows != want || len(got.Others) > 0 {
		t.Fatalf("erased %+v, %v, want %d rows", got, err, want)
	}
}

func erased(p record.Partition, records ...record.Record) (out []sinks.Erased) {
	for i, id := range record.NewHasher(p).IDs(nil, records) {
		out = append(out, sinks.Erased{Offset: records[i].Offset, ID: id})
	}
	return out
}
