package catalog

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/files/internal/text"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFile(c *Catalog, gone int64) Change {
	_, id := c.Files()
	return Change{Files: []*File{{ID: id, Name: "a", Gone: gone}}, Parts: []Part{{File: id, To: 1}}}
}

func TestAStaleNodeCannotCommit(t *testing.T) {
	for _, ahead := range []int{1, period + 5} { // the name is taken, or was deleted by a compaction
		store := new(sourcetest.Services)
		slow, fast := New(store), New(store)
		must(t, slow.Commit(t.Context(), newFile(slow, 0)))
		must(t, fast.Sync(t.Context()))
		for range ahead {
			must(t, fast.Commit(t.Context(), newFile(fast, 0)))
		}
		if err := slow.Commit(t.Context(), newFile(slow, 5)); !errors.Is(err, ErrConflict) {
			t.Fatalf("%d commits behind: %v", ahead, err)
		}
		must(t, slow.Sync(t.Context()))
		if !reflect.DeepEqual(slow.state, fast.state) || len(slow.View(0, 0).Parts) != ahead+1 {
			t.Errorf("%d commits behind: the nodes differ", ahead)
		}
	}
}

func TestCompactionDropsOnlyWhatWasRead(t *testing.T) {
	c := New(new(sourcetest.Services))
	for i := range 2*period + 1 {
		gone := []int64{0, time.Now().Unix(), 1}[i%3]
		must(t, c.Commit(t.Context(), newFile(c, gone)))
		if i == 50 {
			must(t, c.Mark(t.Context(), 0, 10))
			must(t, c.Mark(t.Context(), 0, 31))
		}
	}
	files, _ := c.Files()
	if v := c.View(0, 0); v.Floor != 31 || v.Parts[0].Number != 31 || len(files) != 2*period+1-10 {
		t.Errorf("floor %d, first part %d, %d files", v.Floor, v.Parts[0].Number, len(files))
	}
	if names, _ := c.store.List(t.Context(), ""); len(names) != 2 {
		t.Errorf("stored are %q", names)
	}
}

// sample has a different value in most fields.
var sample = object{catalog: 7, sequence: 128, nextPart: 3, nextFile: 2, floors: []uint64{0, 2}, Change: Change{
	Files: []*File{{ID: 1, Shard: 1, Name: "a\xff", Format: "csv", Stat: folder.Stat{Size: 9, Modified: 10, Inode: 11}, End: 8,
		Print: folder.Fingerprint{Head: 12, Tail: 13}, Sum: 14, Lines: 2, Sample: 4, Gone: 15, Whole: true, Replaced: true}},
	Parts: []Part{{Number: 2, File: 1, From: text.Position{Offset: 4, Line: 1}, To: 8, After: 3, Torn: true}},
}}

func TestStoredBytes(t *testing.T) {
	const want = "TWGF\x01\x07\x80\x01\x03\x02\x02\x00\x02" + "\x01\x01\x01\x0b\x0c\x0d\x0e\x09\x0a\x08\x02\x04\x0f\x02a\xff\x03csv\x05" + "\x01\x02\x01\x04\x01\x08\x03\x02"
	b := sample.encode()
	if got, err := decode(b); string(b[:len(b)-4]) != want || err != nil || !reflect.DeepEqual(*got, sample) {
		t.Fatalf("%q decodes to %+v, %v", b, got, err)
	}
	for i := range b {
		b[i] ^= 1
		if _, err := decode(b); err == nil {
			t.Errorf("a change of byte %d is not detected", i)
		}
		b[i] ^= 1
	}
}

func TestRefusedFlagsNeedVersion2(t *testing.T) {
	o := object{Change: Change{Files: []*File{{Refused: true}}, Parts: []Part{{Refused: true}}}}
	want := "TWGF\x02\x00\x00\x00\x00\x00" + "\x01" + string(make([]byte, 14)) + "\x08" + "\x01" + string(make([]byte, 6)) + "\x08"
	b := o.encode()
	if got, err := decode(b); string(b[:len(b)-4]) != want || err != nil || !reflect.DeepEqual(*got, o) {
		t.Fatalf("%q decodes to %+v, %v", b, got, err)
	}
}

func FuzzDecode(f *testing.F) {
	b := sample.encode()
	f.Add(b[:len(b)-4])
	f.Fuzz(func(t *testing.T, b []byte) {
		sum := checksum(b)
		o, err := decode(append(b, byte(sum>>24), byte(sum>>16), byte(sum>>8), byte(sum)))
		if err != nil {
			return
		}
		if again, err := decode(o.encode()); err != nil || !reflect.DeepEqual(o, again) {
			t.Errorf("%+v became %+v, %v", o, again, err)
		}
	})
}
