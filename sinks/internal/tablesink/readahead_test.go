package tablesink

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"
)

// countedFile is a file in memory that counts its reads.
type countedFile struct {
	content []byte
	reads   int
}

func (f *countedFile) ReadRange(_ context.Context, _ string, off, n int64) ([]byte, error) {
	f.reads++
	if n < 0 {
		return f.content[off:], nil
	}
	return f.content[off : off+n], nil
}

func TestTinyReadFetchesTheColumnsAfterIt(t *testing.T) {
	file := &countedFile{content: make([]byte, 1<<20)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(file.content)
	r := &extendedReads{store: file, size: int64(len(file.content))}
	for _, c := range []struct {
		off, n int64
		reads  int // so far
	}{
		{4, 500_000, 1},
		{500_004, 80, 2}, {500_084, 120, 2}, {500_204, 46_000, 2},
		{546_204, 200_000, 3},
		{100, 10, 4},
		{1<<20 - 10, 10, 5},
	} {
		got, err := r.ReadRange(t.Context(), "", c.off, c.n)
		if err != nil || !bytes.Equal(got, file.content[c.off:c.off+c.n]) || file.reads != c.reads {
			t.Errorf("%d bytes at %d: got %d bytes after %d reads, want %d reads: %v", c.n, c.off, len(got), file.reads, c.reads, err)
		}
	}
}
