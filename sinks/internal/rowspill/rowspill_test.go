package rowspill

import (
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Decoded values of every type are tested through the files of sinks/parquet.

func filled(t *testing.T, dir string) (*Spill, *sinks.Batch) {
	random, b := rand.NewChaCha8([32]byte{}), new(sinks.Batch)
	for i := range 3000 {
		r := record.Record{Offset: int64(i), Timestamp: -1, TimestampType: record.TimestampNone, ProducerID: -1, Value: make([]byte, i)}
		random.Read(r.Value)
		if i%2 == 0 {
			r.Key, r.Headers = []byte{}, []record.Header{{Key: "null"}, {Key: "", Value: []byte{}}}
		}
		b.Records, b.IDs = append(b.Records, r), append(b.IDs, record.ID{byte(i)})
	}
	s := New(dir, 1<<20, nil)
	t.Cleanup(s.Close)
	for i := range b.Records {
		s.Add(int64(i%3), b, i)
	}
	return s, b
}

func TestGroupsKeepTheirRows(t *testing.T) {
	dir := t.TempDir()
	for dir, writable := range map[string]bool{dir: true, os.DevNull: false} {
		s, want := filled(t, dir)
		if size := s.Size(); size.Rows != 3000 || (s.Err() == nil) != writable || (size.Held < 2<<20) != writable {
			t.Errorf("writable %v: size %+v, error %v", writable, size, s.Err())
		}
		for _, key := range append(s.Keys(), 0) {
			next := key
			err := s.Read(key, func(b *sinks.Batch) {
				for i, r := range b.Records {
					if !reflect.DeepEqual(r, want.Records[next]) || b.IDs[i] != want.IDs[next] {
						t.Fatalf("row %d differs: %+v", next, r)
					}
					next += 3
				}
			})
			if err != nil || next != 3000+key {
				t.Errorf("group %d ends before row %d: %v", key, next, err)
			}
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("visible files: %v, %v", left, err)
	}
}

func TestCorruptFileIsAnError(t *testing.T) {
	s, _ := filled(t, t.TempDir())
	if _, err := s.file.WriteAt([]byte("corrupt"), s.groups[1].segments[0].at+100); err != nil {
		t.Fatal(err)
	}
	if err := s.Read(1, func(*sinks.Batch) {}); err == nil || !strings.Contains(err.Error(), "checksum") {
		t.Errorf("got %v, want a checksum error", err)
	}
}
