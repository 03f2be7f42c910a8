package avrofile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
)

// Codecs lists the supported codecs by their names in the Avro specification.
var Codecs = []string{"zstandard", "snappy", "deflate", "null"}

// Codec compresses the entries of a block. It is safe for concurrent use. Results are appended to
// dst, which may be nil.
type Codec interface {
	Name() string
	Compress(dst, src []byte) ([]byte, error)
	// Decompress returns an error if the output has more than limit bytes. It allocates no more
	// than src can decompress to, so that damaged data cannot use up the memory.
	Decompress(dst, src []byte, limit int64) ([]byte, error)
}

// ErrTooLarge means that a block exceeds a limit.
var ErrTooLarge = errors.New("decompressed block exceeds the size limit")

// UnknownCodecError is the name of a codec that is not supported.
type UnknownCodecError string

func (e UnknownCodecError) Error() string {
	return fmt.Sprintf("unknown Avro codec %q: use one of %v", string(e), Codecs)
}

// NewCodec returns the codec with that name. It accepts "zstd" for "zstandard".
func NewCodec(name string) (Codec, error) {
	switch name {
	case "zstandard", "zstd":
		return zstdCodec{}, nil
	case "snappy":
		return snappyCodec{}, nil
	case "deflate":
		return deflateCodec{}, nil
	case "null", "":
		return nullCodec{}, nil
	}
	return nil, UnknownCodecError(name)
}

// assumedRatio is the compression ratio of a block that does not state its size.
const assumedRatio = 32

// decodedSize estimates the size that a block decompresses to, given its first bytes and its compressed size.
func decodedSize(c Codec, head []byte, packed int64) int64 {
	switch c.(type) {
	case nullCodec:
		return packed
	case snappyCodec:
		if n, err := snappy.DecodedLen(head); err == nil {
			return int64(n)
		}
	case zstdCodec:
		var h zstd.Header
		if h.Decode(head) == nil && h.HasFCS {
			return int64(min(h.FrameContentSize, MaxBlock))
		}
	}
	return packed * assumedRatio
}

// The zstd encoder and decoder are shared by all files of the process, so their windows are needed
// per concurrent block and not per file. The frame's own checksum is enabled, so other readers
// detect flipped bits too.
var (
	zstdEncoder = sync.OnceValue(func() *zstd.Encoder {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(true), zstd.WithWindowSize(1<<20))
		if err != nil {
			panic(err)
		}
		return e
	})
	zstdDecoder = sync.OnceValue(func() *zstd.Decoder {
		d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(MaxBlock))
		if err != nil {
			panic(err)
		}
		return d
	})
)

type zstdCodec struct{}

func (zstdCodec) Name() string { return "zstandard" }

func (zstdCodec) Compress(dst, src []byte) ([]byte, error) {
	return zstdEncoder().EncodeAll(src, dst), nil
}

func (zstdCodec) Decompress(dst, src []byte, limit int64) ([]byte, error) {
	if len(src) == 0 { // the encoder's result for empty input
		return dst, nil
	}
	if err := checkZstd(src, limit); err != nil {
		return nil, err
	}
	out, err := zstdDecoder().DecodeAll(src, dst)
	if err == nil && int64(len(out)-len(dst)) > limit {
		err = ErrTooLarge
	}
	return out, err
}

// maxZstdBlock is the maximum decompressed size of a block in a zstd frame.
const maxZstdBlock = 128 << 10

var errZstd = errors.New("truncated zstd frame")

// checkZstd compares the size that a frame claims with the maximum size of its blocks, because the
// decoder allocates the claimed size. The frame must fill src.
func checkZstd(src []byte, limit int64) error {
	var h zstd.Header
	if err := h.Decode(src); err != nil {
		return err
	}
	if h.Skippable || h.DictionaryID != 0 {
		return errors.New("unsupported zstd frame type")
	}
	b, most := src[h.HeaderSize:], uint64(0)
	for last := false; !last; {
		if len(b) < 3 {
			return errZstd
		}
		head := uint32(b[0]) | uint32(b[1])<<8 | uint32(b[2])<<16
		size, skip := uint64(head>>3), uint64(head>>3)
		switch last = head&1 == 1; head >> 1 & 3 {
		case 1: // one byte, repeated
			skip = 1
		case 2: // compressed
			size = maxZstdBlock
		case 3:
			return errZstd
		}
		if b = b[3:]; uint64(len(b)) < skip {
			return errZstd
		}
		b, most = b[skip:], most+size
	}
	sum := 0
	if h.HasCheckSum {
		sum = 4
	}
	switch {
	case len(b) != sum:
		return errZstd
	case h.HasFCS && h.FrameContentSize > most:
		return errors.New("zstd frame declares an impossible content size")
	case h.HasFCS && h.FrameContentSize > uint64(limit):
		return ErrTooLarge
	}
	return nil
}

type snappyCodec struct{}

func (snappyCodec) Name() string { return "snappy" }

// snappyPiece is how many bytes are compressed in one call. The encoder is assembly, which the runtime cannot interrupt,
// so all cores would wait for a whole block whenever the garbage collector stops the world.
const snappyPiece = 512 << 10

// Compress writes one snappy block, which is its length followed by elements. Elements refer to earlier bytes by their
// distance, so those of consecutive pieces can be joined.
func (snappyCodec) Compress(dst, src []byte) ([]byte, error) {
	most := snappy.MaxEncodedLen(len(src))
	if most < 0 {
		return nil, ErrTooLarge
	}
	dst = binary.AppendUvarint(slices.Grow(dst, most+4), uint64(len(src)))
	for piece := range slices.Chunk(src, snappyPiece) {
		dst = appendSnappyElements(dst, piece)
	}
	return binary.BigEndian.AppendUint32(dst, crc32.ChecksumIEEE(src)), nil
}

// appendSnappyElements appends the snappy block of a piece without its length.
func appendSnappyElements(dst, piece []byte) []byte {
	most := s2.MaxEncodedLen(len(piece))
	dst = slices.Grow(dst, most)
	block := s2.EncodeSnappy(dst[len(dst):len(dst)+most], piece) // snappy.Encode takes over four times as long, for 7 % less
	_, lengthSize := binary.Uvarint(block)
	return append(dst, block[lengthSize:]...)
}

// snappyRatio is above the best ratio of snappy, which is 64 bytes to 3.
const snappyRatio = 22

func (snappyCodec) Decompress(dst, src []byte, limit int64) ([]byte, error) {
	if len(src) < 4 {
		return nil, errors.New("a snappy block is shorter than its checksum")
	}
	body, sum := src[:len(src)-4], binary.BigEndian.Uint32(src[len(src)-4:])
	n, err := snappy.DecodedLen(body)
	if err != nil {
		return nil, err
	}
	if int64(n) > limit {
		return nil, ErrTooLarge
	}
	if int64(n) > snappyRatio*int64(len(body)) {
		return nil, errors.New("snappy block declares an impossible content size")
	}
	dst = slices.Grow(dst, n)
	out, err := snappy.Decode(dst[len(dst):len(dst)+n], body)
	if err != nil {
		return nil, err
	}
	if crc32.ChecksumIEEE(out) != sum {
		return nil, errors.New("snappy block checksum mismatch")
	}
	return dst[:len(dst)+len(out)], nil
}

type deflateCodec struct{}

var flateWriters = sync.Pool{New: func() any {
	w, err := flate.NewWriter(nil, flate.BestSpeed)
	if err != nil {
		panic(err)
	}
	return w
}}

func (deflateCodec) Name() string { return "deflate" }

func (deflateCodec) Compress(dst, src []byte) ([]byte, error) {
	w := flateWriters.Get().(*flate.Writer)
	defer flateWriters.Put(w)
	out := appender{dst}
	w.Reset(&out)
	if _, err := w.Write(src); err != nil {
		return nil, err
	}
	return out.b, w.Close()
}

func (deflateCodec) Decompress(dst, src []byte, limit int64) ([]byte, error) {
	r := flate.NewReader(&byteReader{b: src})
	defer r.Close()
	return readLimited(dst, r, limit)
}

type nullCodec struct{}

func (nullCodec) Name() string { return "null" }

func (nullCodec) Compress(dst, src []byte) ([]byte, error) { return append(dst, src...), nil }

func (nullCodec) Decompress(dst, src []byte, limit int64) ([]byte, error) {
	if int64(len(src)) > limit {
		return nil, ErrTooLarge
	}
	return append(dst, src...), nil
}
