package parquetfile

import (
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// zstdEncoder compresses pages. Each page is a frame with its own checksum, which DuckDB and pyarrow
// verify; they do not verify the CRC of a Parquet page.
type zstdEncoder struct{ *zstd.Encoder }

// zstdEncoders is shared by all sinks, so that an idle sink holds no encoder.
var zstdEncoders = sync.Pool{New: func() any { return new(zstdEncoder) }}

func (e *zstdEncoder) encode(dst, src []byte) (_ []byte, err error) {
	if e.Encoder == nil {
		// Literals are entropy-coded even where nothing repeats, as in a column of hexadecimal ids.
		e.Encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(true),
			zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(pageSize/2))
		if err != nil {
			return nil, err
		}
	}
	return e.EncodeAll(src, slices.Grow(dst[:0], e.MaxEncodedSize(len(src)))), nil
}

// compress compresses src with the layout's codec, reusing the memory of dst. It is not called if the
// codec is none.
func (l *Layout) compress(dst, src []byte) ([]byte, error) {
	if !l.zstd {
		return s2.EncodeSnappy(dst[:cap(dst)], src), nil
	}
	e := zstdEncoders.Get().(*zstdEncoder)
	defer zstdEncoders.Put(e)
	return e.encode(dst, src)
}
