package parquet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/sinktest"
)

func TestConformanceByHour(t *testing.T) {
	sinktest.Run(t, func(t *testing.T) sinktest.Fixture { return fixture(t, memURL(t), Options{PartitionBy: "hour"}) })
}

func same[T any](t *testing.T, what string, got T, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: got %v, want %s", what, got, want)
	}
}

func expectBlocked(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a blocked sink and %q", err, text)
	}
}

// dayLake is a sink that is partitioned by day.
type dayLake struct {
	*Sink
	t      *testing.T
	bucket *faulty
}

func newDayLake(t *testing.T, o Options) *dayLake {
	b := openFaulty(t, "file://"+t.TempDir())
	o.PartitionBy, o.SpoolDir = "day", t.TempDir()
	l := &dayLake{newSink(t, b, o), t, b}
	noError(t, l.Open(t.Context()))
	return l
}

// onDays returns a record for each digit, which is its day in January 1970. A space is an offset without one.
func onDays(from int64, days string) *sinks.Batch {
	var records []record.Record
	for i, d := range days {
		if d != ' ' {
			records = append(records, record.Record{Offset: from + int64(i), Timestamp: int64(d-'1') * dayMillis, Key: []byte{byte(d)}, Value: []byte("v")})
		}
	}
	return rowsOf(partition, from, from+int64(len(days)), records...)
}

func (l *dayLake) write(b *sinks.Batch) error {
	w, err := l.Begin()
	noError(l.t, err)
	defer w.Discard()
	noError(l.t, w.Add(b))
	_, err = w.Commit(l.t.Context(), nil)
	return err
}

// expect checks the offsets in each file by day, and the coverage.
func (l *dayLake) expect(files string, covered ...record.Span) {
	l.t.Helper()
	own, _, err := l.Files(l.t.Context(), partition)
	noError(l.t, err)
	var got []string
	for _, f := range own {
		offsets, err := l.readOffsets(l.t.Context(), partition, f)
		noError(l.t, err)
		_, day, _ := strings.Cut(f.Key, "dt=1970-01-0")
		got = append(got, fmt.Sprint(day[:1], offsets))
	}
	same(l.t, "files", strings.Join(got, " "), files)
	set, err := l.Coverage(l.t.Context(), partition)
	noError(l.t, err)
	same(l.t, "coverage", set, record.NewSpanSet(covered...).String())
}

func (l *dayLake) holds(s record.Span) bool {
	held, err := l.Holds(l.t.Context(), partition, s)
	noError(l.t, err)
	return held
}

func spanOf(from, to int64) record.Span { return record.Span{From: from, To: to} }

func TestKeysByDay(t *testing.T) {
	l := newDayLake(t, Options{})
	noError(t, l.write(onDays(0, "21 2")))
	const name = "00000000000000000000-00000000000000000004"
	var keys []string
	listed, err := l.bucket.List(t.Context(), "", "", 0)
	noError(t, err)
	for _, e := range listed {
		keys = append(keys, strings.Replace(e.Key, name, "R", 1))
	}
	same(t, "keys", keys, "[orders/_partition_by.day orders/_ranges/orders~01020304/7/R.json orders/_types.portable "+
		"orders/orders~01020304/dt=1970-01-01/7-R.parquet orders/orders~01020304/dt=1970-01-02/7-R.parquet]")
	body, err := l.bucket.Read(t.Context(), l.manifestKey(partition, spanOf(0, 4)))
	noError(t, err)
	same(t, "manifest", string(body), `{"format":1,"periods":["1970-01-01","1970-01-02"]}`)
}

func TestRejectInLaterPeriodIsReported(t *testing.T) {
	l, b := newDayLake(t, Options{}), onDays(0, "1232")
	b.Records[2].Headers = []record.Header{{Key: "\xff"}}
	w, err := l.Begin()
	noError(t, err)
	defer w.Discard()
	noError(t, w.Add(b))
	var rejected []int64
	_, err = w.Commit(t.Context(), func(_ context.Context, rejects []sinks.Reject) error {
		for _, r := range rejects {
			rejected = append(rejected, r.Offset)
		}
		return nil
	})
	noError(t, err)
	same(t, "rejected offsets", rejected, "[2]")
	l.expect("1[0] 2[1 3]", spanOf(0, 4))
}

func TestSpilledValuesOfEveryType(t *testing.T) {
	for seed := range uint64(12) {
		r := &filler{Rand: rand.New(rand.NewPCG(seed, 5)), nulls: 0.2}
		l := newDayLake(t, Options{Typed: true, KeyOnly: seed%2 == 0, RowGroup: []int64{4 << 10, 1 << 20}[seed/2%2]})
		b, elsewhere := typedBatch(partition, 0, r.rows(randomShape(r.Rand), 300)), make([][]int, 3)
		for i := range b.Records {
			day := r.IntN(3)
			b.Records[i].Timestamp = int64(day) * dayMillis
			elsewhere[(day+1)%3], elsewhere[(day+2)%3] = append(elsewhere[(day+1)%3], i), append(elsewhere[(day+2)%3], i)
		}
		noError(t, l.write(b))
		files, _, err := l.Files(t.Context(), partition)
		if err != nil || len(files) != 3 {
			t.Fatal(files, err)
		}
		for day, f := range files {
			expectValues(t, readArrow(t, l.Sink, f), b.Values.Without(elsewhere[day]))
		}
	}
}

func TestMemoryDoesNotGrowWithPeriods(t *testing.T) {
	const limit, days, rows = 1 << 20, 400, 40_000
	l := newDayLake(t, Options{RowGroup: limit})
	w, err := l.Begin()
	noError(t, err)
	defer w.Discard()
	value, random := make([]byte, 400), rand.NewChaCha8([32]byte{})
	for o := range int64(rows) {
		random.Read(value)
		noError(t, w.Add(rowsOf(partition, o, o+1, record.Record{Offset: o, Timestamp: o % days * dayMillis, Value: value})))
		if held := w.Size().Held; held > 3*limit {
			t.Fatalf("%d rows hold %d bytes", o, held)
		}
	}
	if size := w.Size(); size.Rows != rows || size.Out < rows*400*9/10 {
		t.Errorf("the size is %+v", size)
	}
}

func TestInterruptedRangeIsCompleted(t *testing.T) {
	for _, again := range []string{"the same writer", "a new writer", "a new writer after forget"} {
		l := newDayLake(t, Options{})
		w, err := l.Begin()
		noError(t, err)
		noError(t, w.Add(onDays(0, "213213")))
		var published atomic.Int32
		l.bucket.set(func(op string) error {
			if op == "publish" && published.Add(1) > 2 {
				return errors.New("unreachable")
			}
			return nil
		})
		if _, err := w.Commit(t.Context(), nil); err == nil || sinks.KindOf(err) != sinks.Retry || l.holds(spanOf(0, 6)) {
			t.Fatalf("%s: an interrupted commit returned %v", again, err)
		}
		l.bucket.set(nil)
		switch again {
		case "the same writer":
			r, err := w.Commit(t.Context(), nil)
			same(t, "receipt", fmt.Sprint(r.Rows, err), "6 <nil>")
			l.expect("1[1 4] 2[0 3] 3[2 5]", spanOf(0, 6))
		case "a new writer":
			expectBlocked(t, l.write(onDays(0, "213214")), "does not list dt=1970-01-04/")
			noError(t, l.write(onDays(0, "213213")))
			l.expect("1[1 4] 2[0 3] 3[2 5]", spanOf(0, 6))
		default:
			noError(t, l.write(onDays(0, "   2  ")))
			erase(t, l.Sink, 0, 1, 2, 4, 5)
			l.expect("1[] 2[3] 3[]", spanOf(0, 6))
		}
		if w.Discard(); !l.holds(spanOf(0, 6)) {
			t.Errorf("%s: the range is incomplete", again)
		}
	}
}

func TestLostFileUncoversOnlyItsRows(t *testing.T) {
	l := newDayLake(t, Options{})
	noError(t, l.write(onDays(0, "112231")))
	noError(t, l.bucket.Delete(t.Context(), l.periodKey(partition, spanOf(0, 6), 1)))
	l.expect("1[0 1 5] 3[4]", spanOf(0, 2), spanOf(4, 6))
	noError(t, l.write(onDays(2, "22")))
	l.expect("1[0 1 5] 3[4] 2[2 3]", spanOf(0, 6))

	w, had, err := l.RewriteFile(t.Context(), partition, spanOf(0, 6))
	noError(t, err)
	if w.Discard(); had.String() != "[0, 2) [4, 6)" {
		t.Errorf("a rebuild is offered %v, not the remaining rows", had)
	}
	below, err := l.WrittenBefore(t.Context(), partition, time.Now().Add(time.Hour))
	noError(t, errors.Join(err, l.Drop(t.Context(), partition, below)))
	l.expect("")
}

func TestRebuildByDay(t *testing.T) {
	l := newDayLake(t, Options{})
	noError(t, l.write(onDays(0, "12 12")))
	erase(t, l.Sink, 0)
	own, _, err := l.StoredFiles(t.Context(), partition)
	same(t, "ranges", fmt.Sprint(len(own), err), "1 <nil>")
	w, had, err := l.RewriteFile(t.Context(), partition, own[0])
	noError(t, err)
	same(t, "rows", had, record.NewSpanSet(spanOf(1, 2), spanOf(3, 5)).String())
	defer w.Discard()
	noError(t, w.Add(onDays(0, " 23 2")))
	var staged atomic.Int32
	l.bucket.set(func(op string) error { // the first file after the empty one fails
		if op == "stage" && staged.Add(1) == 2 {
			return errors.New("the disk is full")
		}
		return nil
	})
	if _, err := w.Commit(t.Context(), nil); err == nil || !l.holds(own[0]) {
		t.Errorf("an interrupted rebuild returned %v, or left the range incomplete", err)
	}
	_, err = w.Commit(t.Context(), nil)
	noError(t, err)
	l.expect("1[] 2[1 4] 3[2]", spanOf(0, 5))
	expectBlocked(t, l.write(onDays(0, "11111")), "already exists with different content")
	noError(t, l.write(onDays(0, "12  2"))) // a stale writer that still has the erased record
	l.expect("1[] 2[1 4] 3[2]", spanOf(0, 5))
}

func TestDropByDay(t *testing.T) {
	l := newDayLake(t, Options{})
	noError(t, errors.Join(l.write(onDays(0, "123")), l.write(onDays(3, "31")), l.Drop(t.Context(), partition, 4)))
	l.expect("1[4] 3[3]", spanOf(3, 5))
	first, err := l.First(t.Context(), partition)
	same(t, "first range", fmt.Sprint(first, err), fmt.Sprint(spanOf(3, 5), nil))

	noError(t, l.bucket.Replace(t.Context(), l.manifestKey(partition, first), []byte(`{"format":2}`)))
	expectBlocked(t, l.Drop(t.Context(), partition, 5), "unsupported format version 2")
	l.expect("1[4] 3[3]", spanOf(3, 5))
}

func TestMergedFileHasSeveralPartitions(t *testing.T) {
	l, other := newDayLake(t, Options{}), onDays(0, "111111")
	other.Partition.Number++
	noError(t, errors.Join(l.write(onDays(0, "1122")), l.bucket.Delete(t.Context(), l.periodKey(partition, spanOf(0, 4), 0))))
	layout, err := l.newLayout(nil, metacol.Layout{})
	noError(t, err)
	spool, key := parquetfile.NewSpool(l.bucket), l.lake.TopicFolder(partition)+"dt=1970-01-01/merged.parquet"
	w := parquetfile.NewWriter(layout.Layout, spool, 1<<20, &l.ratio)
	w.Add(other, 0, 6, nil)
	w.Add(onDays(0, "11"), 0, 2, nil)
	_, err = w.Finish(nil)
	noError(t, err)
	stage, err := spool.Staged(t.Context())
	noError(t, err)
	noError(t, stage.Replace(t.Context(), key))

	l.expect("2[2 3]", spanOf(0, 4))
	counts, err := l.Count(t.Context(), partition, []record.Span{spanOf(0, 10)})
	same(t, "count", fmt.Sprint(counts, err), "[4] <nil>")
	var read []int64
	for row, err := range l.ReadRows(t.Context(), partition, record.NewSpanSet(spanOf(0, 10))) {
		noError(t, err)
		read = append(read, row.Offset)
	}
	same(t, "rows", read, "[0 1 2 3]")
	want, filter := "[{"+key+" 2}]", sinks.NewFilter([]byte("1"), []byte("2"))
	found, err := l.Search(t.Context(), partition, sinks.Query{Filter: filter, Below: 10})
	same(t, "search", fmt.Sprint(found.Rows, found.Others, err), "2 "+want+" <nil>")
	copies, err := l.Copies(t.Context(), filter, map[record.Partition]sinks.Sought{partition: {Below: 10}, other.Partition: {}})
	same(t, "copies", fmt.Sprint(copies, err), want+" <nil>")
	same(t, "erase", erase(t, l.Sink, 0, 1, 2).Others, want)
}

func TestPartitioningIsFixed(t *testing.T) {
	settings := []string{"none", "day", "hour"}
	for _, was := range settings {
		b := openFaulty(t, memURL(t)+was)
		l := &dayLake{newSink(t, b, Options{PartitionBy: was}), t, b}
		noError(t, errors.Join(l.Open(t.Context()), l.write(onDays(0, "1"))))
		for _, marked := range []bool{true, false} {
			for _, is := range settings {
				s := newSink(t, b, Options{PartitionBy: is, ReadOnly: true})
				if err := s.Open(t.Context()); is == was {
					noError(t, err)
				} else if marked || is != "none" {
					expectBlocked(t, err, "uses partition_by: "+was+", not "+is)
				}
				if _, err := s.Coverage(t.Context(), partition); is != was && (marked || is != "none") { // audit and migrate do not call Open
					expectBlocked(t, err, "uses partition_by: "+was)
				}
			}
			noError(t, b.Delete(t.Context(), "orders/_partition_by."+was))
		}
		expectBlocked(t, newSink(t, b, Options{PartitionBy: was, Typed: true}).Open(t.Context()), "rows: bytes, not typed")
	}
}

func TestFieldsDoNotShadowPartitionColumns(t *testing.T) {
	l := newDayLake(t, Options{Typed: true})
	nested := column.Field{Name: "s", Type: column.MapOf(column.Type{Kind: column.Struct, Fields: longFields("dt t T")})}
	shape, _ := new(column.Shape).Grow(append(longFields("dt DT hour"), nested), column.Rules{})
	same(t, "columns", l.ColumnNames(shape), "[dt__2 DT__3 hour s]")
	noError(t, l.write(typedBatch(partition, 0, (&filler{Rand: rand.New(rand.NewPCG(1, 1))}).rows(shape, 3))))
	erase(t, l.Sink, 1)
	r := newestFile(t, l.Sink)
	var got []string
	for i := parquetfile.ColValue + 1; i < r.MetaData().Schema.NumColumns(); i++ {
		n := r.MetaData().Schema.Column(i).SchemaNode()
		got = append(got, n.Name()+"="+r.FieldName(n))
	}
	same(t, "leaves", got, "[dt__2=dt DT__3=DT hour=hour key=key dt=dt t=t T__2=T]")
}
