package parquetbatch

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/pierrec/lz4/v4"
)

// arrow-go has no codec for the deprecated LZ4, and takes codecs only from its registry.
func init() {
	if block, err := compress.GetCodec(compress.Codecs.Lz4Raw); err == nil {
		compress.RegisterCodec(compress.Codecs.Lz4, oldLZ4{block})
	}
}

// oldLZ4 reads both forms that writers have used: Hadoop's frames, and a bare block.
type oldLZ4 struct{ compress.Codec }

// DecodeWithError implements compress.ErrorCodec. dst has the size of the page.
func (c oldLZ4) DecodeWithError(dst, src []byte) ([]byte, error) {
	if decodeHadoop(dst, src) {
		return dst, nil
	}
	return compress.Decode(c.Codec, dst, src)
}

// decodeHadoop reports whether src is frames that fill dst. A frame is its decompressed size, followed by blocks
// that each begin with their stored size.
func decodeHadoop(dst, src []byte) bool {
	size := func(most int) (int, bool) {
		if len(src) < 4 || int64(binary.BigEndian.Uint32(src)) > int64(most) {
			return 0, false
		}
		n := int(binary.BigEndian.Uint32(src))
		src = src[4:]
		return n, true
	}
	for len(src) > 0 {
		left, ok := size(len(dst))
		for ok && left > 0 {
			var stored int
			if stored, ok = size(len(src) - 4); ok {
				n, err := lz4.UncompressBlock(src[:stored], dst[:left])
				if ok = err == nil; ok {
					dst, src, left = dst[n:], src[stored:], left-n
				}
			}
		}
		if !ok {
			return false
		}
	}
	return len(dst) == 0
}
