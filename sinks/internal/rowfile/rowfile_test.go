package rowfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// object is a bucket with one object, which is also its staged file.
type object struct {
	objstore.Bucket
	body  []byte
	fault error
}

func (o *object) ReadRange(_ context.Context, _ string, off, n int64) ([]byte, error) {
	return o.body[off:min(off+n, int64(len(o.body)))], o.fault
}

func (o *object) Stage(context.Context) (objstore.Stage, error) { return staged{object: o}, nil }

type staged struct {
	objstore.Stage
	object *object
}

func (s staged) Write(p []byte) (int, error) {
	s.object.body = append(s.object.body, p...)
	return len(p), nil
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var formatNames = []string{"arrow", "avro", "ndjson"}

// notes returns a typed row for each size, with a list of one text of that size.
func notes(sizes ...int) *sinks.Batch {
	shape, _ := new(column.Shape).Grow([]column.Field{{Name: "notes", Type: column.ListOf(column.Type{Kind: column.Text})}}, column.Rules{})
	b := &sinks.Batch{Values: column.NewBatch(shape), IDs: make([]record.ID, len(sizes))}
	for i, size := range sizes {
		b.Values.Column(0).Child(0).AppendBytes(bytes.Repeat([]byte("x"), size))
		b.Values.Column(0).End()
		_ = b.Values.EndRow() // far from full
		b.Records = append(b.Records, record.Record{Offset: int64(i), Value: []byte("v")})
	}
	return b
}

// encode writes b as an uncompressed file, and returns the most memory that the encoder held.
func encode(t testing.TB, format string, b *sinks.Batch) (f *Format, o *object, held int64) {
	o = new(object)
	f, err := New(Options{Bucket: o, Format: format, Compression: "none"})
	must(t, err)
	l, err := f.NewLayout(b.Values.Shape(), metacol.Layout{})
	must(t, err)
	spool := parquetfile.NewSpool(o)
	e := l.NewEncoder(spool)
	e.Add(b, 0, len(b.Records))
	held = e.Size().Held
	must(t, e.Finish(filesink.Footer{}))
	_, err = spool.Staged(t.Context())
	must(t, err)
	return f, o, held
}

// read returns the size of each row's note.
func read(t testing.TB, f *Format, size int) (sizes []int, err error) {
	all := record.Span{To: math.MaxInt64}
	err = f.MergeRows(t.Context(), []filesink.Entry{{Key: "file", Span: all, Size: int64(size)}}, nil, nil, record.NewSpanSet(all), func(r sinks.StoredRow) bool {
		for _, note := range r.Values[len(r.Values)-1].Items {
			sizes = append(sizes, len(note.Text))
		}
		return true
	})
	return sizes, err
}

func TestFileOfSeveralChunks(t *testing.T) {
	sizes := []int{1}
	for i := range 40 {
		sizes = append(sizes, 100_000+i)
	}
	for _, format := range formatNames {
		f, o, held := encode(t, format, notes(sizes...))
		if held > 3*chunkBytes {
			t.Errorf("%s: the encoder holds %d bytes", format, held)
		}
		copied, drop := new(object), make([]bool, len(sizes))
		for i := 1; i < 30; i++ { // whole chunks, and parts of two
			drop[i] = true
		}
		spool := parquetfile.NewSpool(copied)
		must(t, f.open(t.Context(), filesink.Entry{Size: int64(len(o.body))}).Copy(spool, drop, filesink.Footer{}))
		_, err := spool.Staged(t.Context())
		must(t, err)
		o.body = copied.body
		if got, err := read(t, f, len(o.body)); err != nil || fmt.Sprint(got) != fmt.Sprint(append([]int{1}, sizes[30:]...)) {
			t.Errorf("%s: the copy has %v: %v", format, got, err)
		}
	}
}

func TestOversizedRowIsRefused(t *testing.T) {
	b := notes(10, 2000, 10)
	f, err := New(Options{Format: "avro"})
	must(t, err)
	l, err := f.NewLayout(b.Values.Shape(), metacol.Layout{})
	must(t, err)
	l.(*layout).maxRow = 1000
	if got := l.Refusals(b); len(got) != 1 || got[0].Row != 1 || got[0].Reason != sinks.ReasonOversize || !strings.HasSuffix(got[0].Detail, "the limit in a file is 1000") {
		t.Errorf("refused %v", got)
	}
}

func TestStoreFaultIsNotCorruption(t *testing.T) {
	for _, format := range formatNames {
		f, o, _ := encode(t, format, notes(1, 2))
		if _, err := read(t, f, len(o.body)+1); err == nil || filesink.Unreadable(err) {
			t.Errorf("%s: a file that has shrunk gives %v", format, err)
		}
		o.fault = errors.New("the network is unreachable")
		if _, err := read(t, f, len(o.body)); !errors.Is(err, o.fault) || filesink.Unreadable(err) {
			t.Errorf("%s: got %v", format, err)
		}
	}
}

func FuzzRead(f *testing.F) {
	for i, format := range formatNames {
		_, o, _ := encode(f, format, notes(1, 2))
		f.Add(uint8(i), o.body)
	}
	f.Fuzz(func(t *testing.T, format uint8, body []byte) {
		files, err := New(Options{Bucket: &object{body: body}, Format: formatNames[int(format)%len(formatNames)]})
		must(t, err)
		if _, err := read(t, files, len(body)); err != nil && (!filesink.Unreadable(err) || sinks.KindOf(err) != sinks.Blocked) {
			t.Errorf("the error does not concern the file: %v", err)
		}
	})
}
