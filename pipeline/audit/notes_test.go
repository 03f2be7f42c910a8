package audit

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// note logs records as duplicates of the record at offset 90.
func (w *world) note(offsets ...int64) {
	w.Helper()
	var pairs [][2]int64
	for _, o := range offsets {
		pairs = append(pairs, [2]int64{o, 90})
	}
	w.noteFor(pairs...)
}

// log appends to the duplicate log, as a process that owns the partition.
func (w *world) log(list ...raw.Duplicate) {
	w.Helper()
	r, err := raw.Open(w.Context(), raw.Options{Bucket: w.bucket, Stream: "orders", Codec: "null"})
	w.check(err)
	defer r.Close()
	_, err = r.Begin(w.Context(), part, nil)
	w.check(err)
	w.check(r.Duplicates().Append(w.Context(), raw.Duplicates{part: list}))
}

// without makes the sink have all rows except some.
func (w *world) without(offsets ...int64) {
	w.sink.rows = func(s record.Span) int64 {
		n := rowsIn(s.From, s.To)
		for _, o := range offsets {
			n -= s.Intersect(*at(o, o+1)).Len()
		}
		return n
	}
}

func (w *world) reject(sink string, offset int64) {
	w.Helper()
	look := w.look()
	defer look.Close()
	ids := record.NewHasher(part)
	x := rejects.NewWriter(rejects.Options{Bucket: w.bucket, Stream: "orders", Node: "n", Instance: sink})
	w.check(look.Read(w.Context(), part, record.Span{From: offset, To: offset + 1}, func(b *record.Batch) error {
		return x.Append(w.Context(), []rejects.Entry{{Partition: part, Span: *at(offset, offset+1), Sink: sink, Reason: "sink", ID: ids.ID(&b.Records[0]), At: w.wrote}})
	}))
}

func (w *world) duplicates(change func(*Options)) int64 {
	w.Helper()
	return w.run(change).Partitions[0].Sinks[0].LeftOut["duplicate"]
}

// All records of a span are duplicates.
func TestAuditAccountsForDuplicates(t *testing.T) {
	both(t, func(w *world) {
		all := []int64{40, 41, 42, 43, 44, 45, 46, 47, 48}
		w.note(all...)
		w.note(61)
		w.without(append(slices.Clone(all), 61)...)
		w.wants("bookkeeping", nil, "accounted")
		w.wants("rows", rows, "accounted")
		w.wants("full", full, "accounted")
		for name, change := range map[string]func(*Options){"plain": nil, "rows": rows, "full": full} {
			if got := w.duplicates(change); got != 10 {
				t.Errorf("%s: %d duplicates are left out", name, got)
			}
		}
		w.without(all...)
		w.wants("one of them passed", rows, "accounted")
		w.without(append(slices.Clone(all), 61, 62)...)
		w.wants("one more is gone", rows, "unaccounted; rows_missing [60, 80)")
	})
}

// A log entry for another record at the same offset has no effect.
func TestAuditBelievesOnlyTheRightRecord(t *testing.T) {
	both(t, func(w *world) {
		w.log(raw.Duplicate{Offset: 47, ID: record.ID{1}})
		w.without(47)
		w.wants("a row is gone", rows, "unaccounted; rows_missing [40, 60)")
	})
}

// If the original was rejected, its duplicates are unaccounted for until they are written, or
// rejected themselves.
func TestAuditFindsTwinsOfARejectedRecord(t *testing.T) {
	both(t, func(w *world) {
		w.note(42, 43)
		w.without(42, 43, 90)
		w.reject("other", 90)
		w.wants("another sink has rejected it", nil, "accounted")
		w.reject("lake", 90)
		w.wants("this sink has", nil, "unaccounted; original_rejected [42, 44)")
		w.wants("rows", rows, "unaccounted; original_rejected [42, 44)")
		w.sink.coverage = set(0, 40, 50, 100)
		now := func(o *Options) { o.Sinks[0].Deadline = 1 << 62 }
		w.wants("they are pending", now, "accounted")
		w.sink.coverage = set(0, 100)
		w.without(42, 90)
		w.wants("one is written", nil, "unaccounted; original_rejected [42, 43)")
		w.reject("lake", 42)
		w.wants("the other was rejected too", nil, "accounted")
	})
}

// If the sink has accepted the original later, its duplicates need not be written. A file sink is
// not asked, because nothing is added to a file.
func TestAuditLeavesTwinsOfARecordThatWasTakenLater(t *testing.T) {
	both(t, func(w *world) {
		w.note(42, 43)
		w.noteFor([2]int64{60, 91})
		w.reject("lake", 90)
		w.without(42, 43, 60, 90)
		w.wants("it is not there", nil, "unaccounted; original_rejected [42, 44)")
		w.without(42, 43, 60)
		w.wants("it is", nil, "accounted")
		w.wants("rows", rows, "accounted")
		w.reject("lake", 91)
		w.without(42, 43, 60, 91)
		w.wants("one of two is not", nil, "unaccounted; original_rejected [60, 61)")
		w.opt.Sinks[0].Ranges = noRanges{}
		w.wants("files", nil, "unaccounted; original_rejected [42, 61)")
	})
}

// noRanges knows of no file.
type noRanges struct{ sinks.FileRanges }

func (noRanges) State(context.Context, record.Partition) (sinks.FileState, error) {
	return sinks.FileState{}, nil
}

func TestAuditNamesDamagedNotes(t *testing.T) {
	w := newWorld(t, "mem://"+t.Name())
	w.note(42)
	objects, err := w.bucket.List(w.Context(), "orders/_duplicates/logs/", "", 1)
	w.check(err)
	key := objects[0].Key
	body, err := w.bucket.Read(w.Context(), key)
	w.check(err)
	body[len(body)-20] ^= 1
	w.check(w.bucket.Replace(w.Context(), key, body))
	w.wants("damage", full, "damaged; damage")
}

// noteFor logs records as duplicates, each of another: pairs of offsets. Offset -1 is a record that
// raw does not have.
func (w *world) noteFor(pairs ...[2]int64) {
	w.Helper()
	look := w.look()
	defer look.Close()
	ids := record.NewHasher(part)
	id := func(o int64) (id record.ID) {
		w.check(look.Read(w.Context(), part, record.Span{From: max(o, 0), To: max(o, 0) + 1}, func(b *record.Batch) error {
			r := b.Records[0]
			r.Offset = o
			id = ids.ID(&r)
			return nil
		}))
		return id
	}
	var list []raw.Duplicate
	for _, p := range pairs {
		list = append(list, raw.Duplicate{Offset: p[0], ID: id(p[0]), Original: id(p[1]).Tail()})
	}
	w.log(list...)
}

func TestAuditFindsWhomNobodyStandsFor(t *testing.T) {
	f := func(want string, pairs ...[2]int64) {
		t.Helper()
		w := newWorld(t, "file://"+t.TempDir())
		w.noteFor(pairs...)
		gone := map[int64]bool{}
		for _, p := range pairs {
			gone[p[0]] = true
		}
		w.without(slices.Sorted(maps.Keys(gone))...)
		for _, whole := range []bool{false, true} {
			r := w.run(func(o *Options) { o.Rows, o.Full = whole, !whole })
			got := ""
			for _, x := range r.Findings {
				if x.Kind != "original_missing" {
					t.Errorf("%v: %s", pairs, x.Text)
				}
				got += x.Span.String()
			}
			if got != want {
				t.Errorf("%v with rows %v: orphans %q, want %q", pairs, whole, got, want)
			}
		}
	}
	f("", [2]int64{3, 90})
	f("[3, 4)", [2]int64{3, -1})
	f("", [2]int64{3, 5}, [2]int64{5, 7}, [2]int64{7, 90})
	f("[3, 4)[5, 6)", [2]int64{3, 5}, [2]int64{5, 3})
	f("[3, 4)[5, 6)[7, 8)", [2]int64{3, 5}, [2]int64{5, 3}, [2]int64{7, 3}, [2]int64{11, 90})
}
