package parquet

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openAndWrite opens a sink, writes two rows at an offset, and returns their file.
func openAndWrite(t *testing.T, b *faulty, types string, at int64) *reader {
	t.Helper()
	s := newSink(t, b, Options{Types: types})
	noError(t, s.Open(t.Context()))
	_, err := loadOf(t, s, rowsOf(partition, at, at+2, plains(at, at+2)...)).Commit(t.Context(), nil)
	noError(t, err)
	return newestFile(t, s)
}

func newestFile(t *testing.T, s *Sink) *reader {
	t.Helper()
	files, _, err := s.Files(t.Context(), partition)
	noError(t, err)
	r, err := s.openFile(t.Context(), files[len(files)-1])
	noError(t, err)
	return r
}

func expectTypes(t *testing.T, r *reader, want typeSet) {
	t.Helper()
	id := r.MetaData().Schema.Column(parquetfile.ColID).LogicalType()
	if r.types != want || id.IsNone() != (want == portable) {
		t.Errorf("the file has %v types and ids of type %v, want %v types", r.types, id, want)
	}
}

func TestSinkKeepsItsTypes(t *testing.T) {
	for _, c := range []struct {
		types  typeSet
		marker bool
		files  string
	}{
		{portable, true, "kept"}, {portable, false, "kept"}, {portable, true, "compacted"}, {portable, true, "expired"},
		{native, true, "kept"}, {native, false, "kept"}, {native, false, "compacted"}, {native, true, "expired"},
		{native, false, "corrupt"}, {native, false, "after foreign objects"},
	} {
		t.Run(fmt.Sprint(c.types, c.marker, " ", c.files), func(t *testing.T) {
			ctx, b := t.Context(), openFaulty(t, "mem://"+rand.Text())
			key := openAndWrite(t, b, c.types.String(), 0).Key()
			if !c.marker {
				noError(t, b.Delete(ctx, "orders/_types."+c.types.String()))
			}
			switch c.files {
			case "compacted":
				body, err := b.Read(ctx, key)
				noError(t, errors.Join(err, b.Create(ctx, "orders/dt=2026-01-01/part-0.parquet", body), b.Delete(ctx, key)))
			case "expired":
				noError(t, b.Delete(ctx, key))
			case "corrupt":
				noError(t, b.Replace(ctx, key, []byte("PAR1")))
			case "after foreign objects":
				for i := range filesink.SampleSize {
					noError(t, b.Create(ctx, fmt.Sprint("orders/a/", i), nil))
				}
			}
			other := native + portable - c.types
			err := newSink(t, b, Options{Types: other.String()}).Open(ctx)
			if sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), "already uses "+c.types.String()) {
				t.Errorf("Open with %v types: %v", other, err)
			}
			expectTypes(t, openAndWrite(t, b, "auto", 2), c.types)

			eraser := newSink(t, b, Options{Types: other.String()})
			if n := erase(t, eraser, 2).Rows; n != 1 {
				t.Errorf("erased %d rows, want 1", n)
			}
			expectTypes(t, newestFile(t, eraser), c.types)
		})
	}
}

func TestNewSinkIsPortable(t *testing.T) {
	b := openFaulty(t, "file://"+t.TempDir())
	noError(t, b.Create(t.Context(), "orders/unrelated.parquet", []byte("PAR1")))
	noError(t, newSink(t, b, Options{Types: "native", ReadOnly: true}).Open(t.Context()))
	expectTypes(t, openAndWrite(t, b, "", 0), portable)
}

func TestTypesAreNotGuessedDuringAnOutage(t *testing.T) {
	b := openFaulty(t, "file://"+t.TempDir())
	openAndWrite(t, b, "native", 0)
	noError(t, b.Delete(t.Context(), "orders/_types.native"))
	for _, op := range []string{"list", "read"} {
		b.set(failing(op, errors.New("connection reset")))
		if err := newSink(t, b, Options{}).selectTypes(t.Context()); err == nil || sinks.KindOf(err) != sinks.Retry {
			t.Errorf("%s fails: %v, want a retryable error", op, err)
		}
	}
	b.set(nil)
	expectTypes(t, openAndWrite(t, b, "", 2), native)
}

func TestConcurrentMarkersBlock(t *testing.T) {
	s := newSink(t, openFaulty(t, "file://"+t.TempDir()), Options{})
	noError(t, s.markTypes(t.Context(), portable))
	noError(t, s.markTypes(t.Context(), portable))
	for _, err := range []error{s.markTypes(t.Context(), native), s.Open(t.Context())} {
		if sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), "both orders/_types.native and orders/_types.portable") {
			t.Errorf("two markers: %v", err)
		}
	}
}
