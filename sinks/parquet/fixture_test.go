package parquet

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/sinktest"
)

// Sizes in the encoder, at whose boundaries the tests put rows.
const (
	pageSize     = 1 << 20
	blockRows    = 256
	spoolBuffer  = 64 << 10
	longestBound = 256
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestConformanceOnFiles_Slow(t *testing.T) {
	conform(t, func(t *testing.T) string { return "file://" + t.TempDir() })
}
func TestConformanceOnObjects(t *testing.T) { conform(t, memURL) }

func memURL(t *testing.T) string { return "mem://" + fmt.Sprintf("%x", t.Name()) }

func conform(t *testing.T, url func(t *testing.T) string) {
	for _, compression := range []string{"zstd", "snappy", "none"} {
		t.Run(compression, func(t *testing.T) {
			sinktest.Run(t, func(t *testing.T) sinktest.Fixture {
				return fixture(t, url(t), Options{Compression: compression})
			})
		})
	}
}

func fixture(t *testing.T, url string, o Options) sinktest.Fixture {
	b := openFaulty(t, url)
	open := func(t *testing.T) sinks.Sink { return newSink(t, b, o) }
	return sinktest.Fixture{
		Topic: "_conformance",
		Sink:  open,
		Read: func(t *testing.T, p record.Partition) []sinktest.Row {
			rows := readAll(t, open(t).(*Sink), p)
			if o.PartitionBy != "" {
				slices.SortStableFunc(rows, func(a, b sinktest.Row) int { return cmp.Compare(a.Record.Offset, b.Record.Offset) })
			}
			return rows
		},
		Break: func(*testing.T) func() {
			b.set(func(string) error { return fmt.Errorf("the network is unreachable") })
			return func() { b.set(nil) }
		},
		Spoil: func(r *record.Record) { r.Headers = []record.Header{{Key: "a"}, {Key: "\xff"}} },
	}
}

func newSink(t testing.TB, b objstore.Bucket, o Options) *Sink {
	t.Helper()
	o.Bucket, o.Stream = b, "orders"
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// readAll reads all files of p, ordered by name.
func readAll(t testing.TB, s *Sink, p record.Partition) (rows []sinktest.Row) {
	t.Helper()
	files, _, err := s.Files(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if _, err := s.ReadFile(t.Context(), f, func(id record.ID, r *record.Record) error {
			rows = append(rows, sinktest.Row{ID: id, Record: *r})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return rows
}

// faulty is a bucket whose operations fail if fault, which gets their names, returns an error.
type faulty struct {
	objstore.Bucket
	mu      sync.Mutex
	fault   func(op string) error
	calls   map[string]int
	refused int
}

func openFaulty(t testing.TB, url string) *faulty {
	t.Helper()
	b, err := objstore.Open(context.Background(), url, objstore.Options{SpoolDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return &faulty{Bucket: b, calls: map[string]int{}}
}

func (b *faulty) set(fault func(op string) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fault = fault
}

func (b *faulty) fail(op string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls[op]++
	if b.fault == nil {
		return nil
	}
	err := b.fault(op)
	if err != nil {
		b.refused++
	}
	return err
}

func (b *faulty) Probe(ctx context.Context) error {
	if err := b.fail("probe"); err != nil {
		return err
	}
	return b.Bucket.Probe(ctx)
}

func (b *faulty) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	if err := b.fail("read"); err != nil {
		return nil, err
	}
	return b.Bucket.ReadRange(ctx, key, off, n)
}

func (b *faulty) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Entry, error) {
	if err := b.fail("list"); err != nil {
		return nil, err
	}
	return b.Bucket.List(ctx, prefix, after, limit)
}

func (b *faulty) Stage(ctx context.Context) (objstore.Stage, error) {
	if err := b.fail("stage"); err != nil {
		return nil, err
	}
	s, err := b.Bucket.Stage(ctx)
	return &faultyStage{Stage: s, b: b}, err
}

type faultyStage struct {
	objstore.Stage
	b      *faulty
	stored bool
}

func (s *faultyStage) Write(p []byte) (int, error) {
	if err := s.b.fail("write"); err != nil {
		return 0, err
	}
	return s.Stage.Write(p)
}

// Publish may fail before the object is stored, or after it, as if the answer was lost.
func (s *faultyStage) Publish(ctx context.Context, key string) error {
	if err := s.b.fail("publish"); err != nil {
		return err
	}
	if s.stored { // the answer to the first call was lost
		return &objstore.Error{Op: "publish", Key: key, Kind: objstore.ErrExists}
	}
	if err := s.Stage.Publish(ctx, key); err != nil {
		return err
	}
	s.stored = true
	return s.b.fail("published")
}

var partition = record.Partition{Cluster: "c1", Topic: "orders", TopicID: [16]byte{1, 2, 3, 4, 5}, Number: 7}

func rowsOf(p record.Partition, from, to int64, records ...record.Record) *sinks.Batch {
	b := &sinks.Batch{Partition: p, Span: record.Span{From: from, To: to}, Records: records}
	b.IDs = record.NewHasher(p).IDs(nil, records)
	return b
}

func loadOf(t testing.TB, s *Sink, batches ...*sinks.Batch) sinks.Writer {
	t.Helper()
	l, err := s.Begin()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Discard)
	for _, b := range batches {
		if err := l.Add(b); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

// encoderOf returns the encoder of a load with these columns.
func encoderOf(t testing.TB, s *Sink, shape *column.Shape, out *filesink.Spool) *encoder {
	t.Helper()
	l, err := s.lake.LayoutFor(shape)
	if err != nil {
		t.Fatal(err)
	}
	return l.NewEncoder(out).(*encoder)
}

// The following methods build keys as docs/internals/formats/parquet.md describes them.

const dayMillis = 86_400_000

func spanName(span record.Span) string {
	return objstore.NumberName(span.From) + "-" + objstore.NumberName(span.To)
}

func (s *Sink) folder(p record.Partition) string { return s.options.Stream + "/" + p.Path() + "/" }

func (s *Sink) key(p record.Partition, span record.Span) string {
	return s.folder(p) + spanName(span) + ".parquet"
}

func (s *Sink) periodKey(p record.Partition, span record.Span, at filesink.Period) string {
	return s.lake.TopicFolder(p) + s.by.Folder(at) + path.Base(p.Path()) + "-" + spanName(span) + ".parquet"
}

func (s *Sink) manifestKey(p record.Partition, span record.Span) string {
	return s.options.Stream + "/_ranges/" + p.Path() + "/" + spanName(span) + ".json"
}

// readOffsets returns the offsets of the rows of p in a file.
func (s *Sink) readOffsets(ctx context.Context, p record.Partition, e Entry) (offsets []int64, err error) {
	r, err := s.openAny(ctx, e)
	if err != nil {
		return nil, err
	}
	rows, err := r.Offsets(&p)
	for _, row := range rows {
		offsets = append(offsets, row.Offset)
	}
	return offsets, err
}
