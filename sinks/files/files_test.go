package files

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sinks/sinktest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var formats = []string{"arrow", "avro", "ndjson"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// store is a bucket in memory that cannot be written while broken is set.
type store struct {
	objstore.Bucket
	broken atomic.Bool
}

var stores atomic.Int64

func newStore(t *testing.T) *store {
	b, err := objstore.Open(t.Context(), fmt.Sprintf("mem://files%d", stores.Add(1)), objstore.Options{SpoolDir: t.TempDir()})
	must(t, err)
	t.Cleanup(func() { b.Close() })
	return &store{Bucket: b}
}

func (b *store) Stage(ctx context.Context) (objstore.Stage, error) {
	s, err := b.Bucket.Stage(ctx)
	return stage{s, b}, err
}

type stage struct {
	objstore.Stage
	store *store
}

func (s stage) Publish(ctx context.Context, key string) error {
	if s.store.broken.Load() {
		return errors.New("the network is unreachable")
	}
	return s.Stage.Publish(ctx, key)
}

func (s stage) Replace(ctx context.Context, key string) error {
	if s.store.broken.Load() {
		return errors.New("the network is unreachable")
	}
	return s.Stage.Replace(ctx, key)
}

func (b *store) sink(t *testing.T, c Config, indexed bool) *filesink.Sink {
	s, err := c.newSink(b, sinks.Deps{Stream: "orders", Indexed: indexed, SpoolDir: t.TempDir()})
	must(t, err)
	return s
}

func (b *store) open(t *testing.T, c Config) *filesink.Sink {
	s := b.sink(t, c, false)
	must(t, s.Open(t.Context()))
	return s
}

var everything = record.NewSpanSet(record.Span{To: math.MaxInt64})

// rowsOf returns the stored rows of p as objects.
func rowsOf(t *testing.T, s *filesink.Sink, p record.Partition) (rows []datum.Value) {
	for row, err := range s.ReadRows(t.Context(), p, everything) {
		must(t, err)
		object := datum.Value{Kind: datum.Object}
		for i, v := range row.Values {
			object.Items = append(object.Items, v.Named(row.Layout.Columns[i].Name))
		}
		rows = append(rows, object)
	}
	return rows
}

func recordOf(row datum.Value) sinktest.Row {
	number := func(name string) int64 { n, _ := strconv.ParseInt(row.Member(name).Text, 10, 64); return n }
	blob := func(v datum.Value) []byte {
		if v.Kind != datum.Bytes {
			return nil
		}
		return []byte(v.Text)
	}
	r := record.Record{Offset: number("__kafka_offset"), Timestamp: -1, TimestampType: int8(number("__kafka_timestamp_type")),
		LeaderEpoch: int32(number("__kafka_leader_epoch")), ProducerID: number("__kafka_producer_id"), ProducerEpoch: int16(number("__kafka_producer_epoch")),
		Key: blob(row.Member("__kafka_key")), Value: blob(row.Member("__kafka_value"))}
	if at := row.Member("__kafka_timestamp"); at.Kind == datum.Timestamp {
		r.Timestamp = time.Unix(at.Int, int64(at.Nanos)).UnixMilli()
	}
	for _, h := range row.Member("__kafka_headers").Items {
		r.Headers = append(r.Headers, record.Header{Key: h.Member("key").Text, Value: blob(h.Member("value"))})
	}
	return sinktest.Row{ID: record.ID([]byte(row.Member("_twg_record_id").Text)), Record: r}
}

func spoil(r *record.Record) { r.Headers = []record.Header{{Key: "a"}, {Key: "\xff"}} }

func TestConformance_Slow(t *testing.T) {
	for _, format := range formats {
		for _, by := range []string{"none", "hour"} {
			t.Run(format+"/"+by, func(t *testing.T) {
				sinktest.Run(t, func(t *testing.T) sinktest.Fixture {
					b, c := newStore(t), Config{Format: format, PartitionBy: by}
					return sinktest.Fixture{Topic: "orders", Spoil: spoil,
						Sink: func(t *testing.T) sinks.Sink { return b.sink(t, c, false) },
						Read: func(t *testing.T, p record.Partition) (rows []sinktest.Row) {
							for _, row := range rowsOf(t, b.sink(t, c, false), p) {
								rows = append(rows, recordOf(row))
							}
							return rows
						},
						Break: func(*testing.T) func() {
							b.broken.Store(true)
							return func() { b.broken.Store(false) }
						}}
				})
			})
		}
	}
}

func TestOnlyFormatsWithASchemaStoreEmptyFiles(t *testing.T) {
	for format, want := range map[string]int{"arrow": 2, "avro": 2, "ndjson": 1} {
		s, p := newStore(t).open(t, Config{Format: format}), record.Partition{Cluster: "c", Topic: "orders"}
		for offset, records := range [][]record.Record{{{Value: []byte("v")}}, nil} {
			w, err := s.Begin()
			must(t, err)
			defer w.Discard()
			span := record.Span{From: int64(offset), To: int64(offset) + 1}
			must(t, w.Add(&sinks.Batch{Partition: p, Span: span, Records: records, IDs: record.NewHasher(p).IDs(nil, records)}))
			receipt, err := w.Commit(t.Context(), nil)
			must(t, err)
			if receipt.Rows == 0 {
				must(t, ability.OfWriter(w).EmptyStorer.StoreEmpty(t.Context()))
			}
		}
		files, _, err := s.Files(t.Context(), p)
		must(t, err)
		if rows := rowsOf(t, s, p); len(files) != want || len(rows) != 1 {
			t.Errorf("%s: %d files have %d rows; want %d files with 1 row", format, len(files), len(rows), want)
		}
	}
}

func TestSpillingFreesMemoryAndKeepsTheRows(t *testing.T) {
	for _, format := range formats {
		s, p := newStore(t).open(t, Config{Format: format}), record.Partition{Cluster: "c", Topic: "orders"}
		w, err := s.Begin()
		must(t, err)
		defer w.Discard()
		const size = 200 << 10
		spiller := ability.OfWriter(w).Spiller
		for offset := range int64(3) {
			b := &sinks.Batch{Partition: p, Span: record.Span{From: offset, To: offset + 1}, Records: []record.Record{{Offset: offset, Value: make([]byte, size)}}}
			b.IDs = record.NewHasher(p).IDs(nil, b.Records)
			must(t, w.Add(b))
			if got := spiller.Spillable(); got < size {
				t.Fatalf("%s: %d bytes can be spilled", format, got)
			}
			if spiller.Spill(); w.Size().Held > size/4 || spiller.Spillable() != 0 {
				t.Errorf("%s: %d bytes are held after spilling", format, w.Size().Held)
			}
		}
		_, err = w.Commit(t.Context(), nil)
		must(t, err)
		rows := rowsOf(t, s, p)
		if len(rows) != 3 {
			t.Errorf("%s: the file has %d rows", format, len(rows))
		}
		for i, row := range rows {
			if r := recordOf(row).Record; r.Offset != int64(i) || len(r.Value) != size {
				t.Errorf("%s: row %d has offset %d and %d bytes", format, i, r.Offset, len(r.Value))
			}
		}
	}
}

func TestDerivedTables(t *testing.T) {
	for _, c := range []Config{{Format: "arrow"}, {Format: "avro"}, {Format: "ndjson", PartitionBy: "hour"}} {
		t.Run(c.Format, func(t *testing.T) {
			sinktest.RunDerived(t, func(t *testing.T) sinktest.DerivedFixture {
				b := newStore(t)
				c.Rows = "typed"
				return sinktest.DerivedFixture{Topic: "orders", Spoil: spoil, Sink: func(t *testing.T, indexed bool) sinks.Sink { return b.sink(t, c, indexed) }}
			})
		})
	}
}

var partition = record.Partition{Cluster: "c", Topic: "orders", TopicID: [16]byte{1}}

// people returns n typed rows, each with its person in the key and in nested values.
func people(t *testing.T, n int) *sinks.Batch {
	of := func(name string, k column.Kind) column.Field {
		return column.Field{Name: name, Type: column.Type{Kind: k}}
	}
	text := column.Type{Kind: column.Text}
	shape, _ := new(column.Shape).Grow([]column.Field{of("dt", column.Int32), of("a-b", column.Float64), of("a_b", column.UUID), of("doc", column.JSON),
		{Name: "price", Type: column.Type{Kind: column.Decimal, Precision: 30, Scale: 2}},
		{Name: "tags", Type: column.MapOf(column.ListOf(text))},
		{Name: "home", Type: column.Type{Kind: column.Struct, Fields: []column.Field{of("1st", column.Text), {Name: "none", Type: column.Type{Kind: column.Struct}}}}}}, column.Rules{})
	b := &sinks.Batch{Partition: partition, Span: record.Span{To: int64(n)}, Values: column.NewBatch(shape)}
	for i := range n {
		v, person := b.Values, fmt.Appendf(nil, "person%d.", i)
		v.Column(0).AppendInt32(int32(i))
		v.Column(1).AppendFloat64(0.5)
		v.Column(2).AppendUUID([16]byte{15: 1})
		v.Column(3).AppendBytes([]byte("[\r\n]"))
		v.Column(4).AppendDecimal(column.Int128From(int64(128 * (1 - i))))
		tags, home := v.Column(5), v.Column(6)
		tags.Child(0).AppendBytes(person)
		tags.Child(1).Child(0).AppendBytes(person)
		tags.Child(1).Child(0).AppendNull()
		tags.Child(1).End()
		tags.End()
		home.Child(0).AppendBytes(person)
		home.Child(1).End()
		home.End()
		must(t, v.EndRow())
		b.Records = append(b.Records, record.Record{Offset: int64(i), Key: person, Value: []byte("v")})
	}
	b.IDs = record.NewHasher(partition).IDs(nil, b.Records)
	return b
}

func commit(t *testing.T, s sinks.Sink, b *sinks.Batch) error {
	w, err := s.Begin()
	must(t, err)
	defer w.Discard()
	must(t, w.Add(b))
	_, err = w.Commit(t.Context(), nil)
	return err
}

func TestErasureKeepsTheOtherRowsAndNoByteOfTheErased(t *testing.T) {
	for _, name := range strings.Fields("arrow/none arrow/zstd arrow/lz4 avro/none avro/deflate avro/snappy avro/zstd ndjson/none ndjson/gzip ndjson/zstd") {
		t.Run(name, func(t *testing.T) {
			format, compression, _ := strings.Cut(name, "/")
			b, c := newStore(t), Config{Format: format, Compression: compression, Rows: "typed", PartitionBy: "day"}
			s := b.open(t, c)
			erase := func(offsets ...int64) {
				var gone []sinks.Erased
				for _, o := range offsets {
					gone = append(gone, sinks.Erased{Offset: o})
				}
				if out, err := s.Erase(t.Context(), partition, gone); err != nil || out.Rows != int64(len(gone)) {
					t.Fatalf("erased %d rows: %v", out.Rows, err)
				}
			}
			must(t, commit(t, s, people(t, 4)))
			erase(1, 3)
			must(t, commit(t, s, people(t, 4))) // a late writer
			rows := rowsOf(t, s, partition)
			if len(rows) != 2 {
				t.Fatalf("%d rows remain", len(rows))
			}
			for i, price := range []string{"1.28", "-1.28"} {
				got := datum.Value{Kind: datum.Object, Items: rows[i].Items[12:]}.String()
				got = strings.Replace(got, `"[\r\n]"`, "[]", 1) // formats other than NDJSON have JSON as text
				want := fmt.Sprintf(`{"dt":%d,"a-b":0.5,"a_b":"00000000-0000-0000-0000-000000000001","doc":[],"price":%s,`+
					`"tags":{"person%[1]d.":["person%[1]d.",null]},"home":{"1st":"person%[1]d.","none":{}}}`, 2*i, price)
				if got != want {
					t.Errorf("got  %s\nwant %s", got, want)
				}
			}
			files, _, err := s.Files(t.Context(), partition)
			must(t, err)
			body, err := b.Read(t.Context(), files[0].Key)
			must(t, err)
			for text, want := range map[string]bool{"person0": true, "person1": false, "person2": true, "person3": false, "dt_": true} {
				if compression == "none" && bytes.Contains(body, []byte(text)) != want {
					t.Errorf("the file contains %s: %v", text, !want)
				}
			}

			copies, err := s.Copies(t.Context(), sinks.NewFilter([]byte("person0.")), map[record.Partition]sinks.Sought{partition: {Below: 4}})
			if err != nil || len(copies) > 0 {
				t.Errorf("the sink's own objects count as copies: %v, %v", copies, err)
			}

			erase(0, 2)
			s = b.open(t, c)
			covered, err := s.Coverage(t.Context(), partition)
			if rows := rowsOf(t, s, partition); err != nil || len(rows) > 0 || !covered.Covers(record.Span{To: 4}) {
				t.Errorf("%d rows remain, and %v is covered: %v", len(rows), covered, err)
			}
		})
	}
}

func expectBlocked(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a blocked sink and %q", err, text)
	}
}

func TestFolderKeepsItsFormat(t *testing.T) {
	sink := func(b *store, name string) sinks.Sink {
		if name == "parquet" {
			s, err := parquet.New(parquet.Options{Bucket: b, Stream: "orders", Typed: true})
			must(t, err)
			return s
		}
		format, compression, _ := strings.Cut(name, "/")
		return b.sink(t, Config{Format: format, Compression: compression, Rows: "typed"}, false)
	}
	for _, c := range [][3]string{{"arrow", "avro", "is for .arrow files, not .avro"}, {"parquet", "avro", "is for .parquet files, not .avro"},
		{"avro", "parquet", "is for .avro files, not .parquet"}, {"ndjson/gzip", "ndjson", "is for .ndjson.gz files, not .ndjson"}} {
		b := newStore(t)
		first := sink(b, c[0])
		must(t, first.Open(t.Context()))
		expectBlocked(t, sink(b, c[1]).Open(t.Context()), c[2])
		must(t, commit(t, first, people(t, 1)))
		if c[0] != "parquet" { // commands that do not call Open must not see an empty sink
			_, err := sink(b, c[1]).Coverage(t.Context(), partition)
			expectBlocked(t, err, c[2])
		}
		if markers, _ := b.List(t.Context(), "orders/_", "", 0); c[1] != "parquet" {
			must(t, b.Delete(t.Context(), markers[0].Key))
			expectBlocked(t, sink(b, c[1]).Open(t.Context()), c[2])
			must(t, sink(b, c[0]).Open(t.Context()))
		}
	}
}

func TestDamagedAndMergedFiles(t *testing.T) {
	for _, format := range formats {
		t.Run(format, func(t *testing.T) {
			b, ctx := newStore(t), t.Context()
			s := b.open(t, Config{Format: format, Rows: "typed"})
			must(t, commit(t, s, people(t, 3)))
			expectBlocked(t, commit(t, s, &sinks.Batch{Partition: partition, Span: record.Span{To: 3}, Records: people(t, 1).Records, IDs: people(t, 1).IDs, Values: people(t, 1).Values}), "different content")
			expectBlocked(t, b.sink(t, Config{Format: format}, false).Open(ctx), "use rows: typed, not bytes")
			files, _, err := s.Files(ctx, partition)
			must(t, err)
			own := files[0].Key
			body, err := b.Read(ctx, own)
			must(t, err)

			must(t, b.Replace(ctx, own, body[:len(body)-5]))
			_, err = s.Count(ctx, partition, []record.Span{{To: 3}})
			expectBlocked(t, err, own+" is corrupt")
			_, err = s.Erase(ctx, partition, []sinks.Erased{{Offset: 0}})
			expectBlocked(t, err, own+" is corrupt")

			merged := "orders/" + partition.Path() + "/merged." + format
			must(t, errors.Join(b.Delete(ctx, own), b.Create(ctx, merged, body)))
			counts, err := s.Count(ctx, partition, []record.Span{{To: 2}})
			must(t, err)
			erased, err := s.Erase(ctx, partition, []sinks.Erased{{Offset: 1}})
			must(t, err)
			copies, err := s.Copies(ctx, sinks.NewFilter([]byte("person2.")), map[record.Partition]sinks.Sought{partition: {Below: 3}})
			must(t, err)
			if got, want := fmt.Sprint(counts, len(rowsOf(t, s, partition)), erased.Others, copies), fmt.Sprintf("[2] 3 [{%s 1}] [{%[1]s 1}]", merged); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

func TestRowsAreTypedIfTheStreamDecodes(t *testing.T) {
	for _, c := range []struct{ decodes, given, typed bool }{{false, false, false}, {true, false, true}, {true, true, false}} {
		options := Config{Rows: "bytes"}
		options.Complete(sinks.StreamInfo{Decodes: c.decodes}, func(string) bool { return c.given })
		if options.Typed() != c.typed {
			t.Errorf("%+v: the rows are %s", c, options.Rows)
		}
	}
}

func TestCompressionMustFitTheFormat(t *testing.T) {
	var problems []string
	(&Config{Format: "avro", Compression: "lz4"}).Check(func(key, _, problem string) { problems = append(problems, key+": "+problem) })
	if got := fmt.Sprint(problems); got != "[compression: avro files take one of deflate, snappy, zstd, none]" {
		t.Error(got)
	}
}
