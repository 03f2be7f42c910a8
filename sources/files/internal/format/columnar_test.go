package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/stream-arrow/twgd/internal/readmem"
	"github.com/stream-arrow/twgd/sources/files/internal/text"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

func TestDecompressedFileCountsAsMemory(t *testing.T) {
	plain := binaryFiles()["parquet"].data
	footer := len(plain) - 8 - int(binary.LittleEndian.Uint32(plain[len(plain)-8:]))
	data := check(zstd.NewWriter(nil)).EncodeAll(slices.Concat(plain[:footer], make([]byte, 8<<20), plain[footer:]), nil)
	open := func(pool *readmem.Pool) (Decoder, error) {
		return Open(File{Data: bytes.NewReader(data), Size: int64(len(data)), Buffer: 16, Format: Parquet, Memory: pool.Hold(t.Context())}, text.Position{}, Options{})
	}
	if _, err := open(readmem.NewPool(8 << 20)); !errors.As(err, new(filerows.MemoryError)) || !strings.Contains(err.Error(), "needs about 9 MiB") {
		t.Errorf("got %v", err)
	}
	pool, row := readmem.NewPool(9<<20), new(Row)
	d, err := open(pool)
	for err == nil {
		err = d.Next(row)
	}
	if other := pool.Hold(t.Context()); err != io.EOF || row.Number != 9 || other.Try(8<<20) {
		t.Fatalf("%d rows, %v; or the content is not counted", row.Number, err)
	}
	if d.Close(); !pool.Hold(t.Context()).Try(9 << 20) {
		t.Error("Close does not return the memory")
	}
}
