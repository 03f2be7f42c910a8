package zstdcell

import (
	"encoding/binary"
	"math/bits"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/huff0"
)

// Fields of the format, with the sections of RFC 8878 that define them.
const (
	// Frame header, 3.1.1.1.
	magic       = "\x28\xb5\x2f\xfd"
	sizeIn4     = 2 << 6
	hasChecksum = 1 << 2
	windowLog   = 17

	// Block header, 3.1.1.2.
	maxBlock        = 1 << windowLog
	lastBlock       = 1
	compressedBlock = 2 << 1

	// Literals section, 3.1.1.3.1.
	rawLiterals     = 0 | 3<<2 // with a size of 20 bits
	huffmanLiterals = 2 | 3<<2 // in four streams, with two sizes of 18 bits

	// Sequences section, 3.1.1.3.2.
	maxSequences   = 0x7f00 - 1         // a larger count takes three bytes
	runLengthModes = 1<<6 | 1<<4 | 1<<2 // all sequences have the same three codes
	repeatedOffset = 1                  // the value that stands for the previous offset
	offsetBias     = 3                  // is added to any other offset
)

const (
	minCells   = 8   // fewer are not worth a block
	minHuffman = 512 // fewer literals are not worth a table
)

// Encoder holds the memory for writing frames. The zero value is ready for use by one goroutine at a time.
type Encoder struct {
	huffman  huff0.Scratch
	literals []byte
}

// Append appends src, which must be smaller than 4 GiB, as a frame with a checksum. The pattern must be valid.
func (e *Encoder) Append(dst, src []byte, p Pattern) []byte {
	dst = append(dst, magic...)
	dst = append(dst, sizeIn4|hasChecksum, (windowLog-10)<<3)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(src)))

	// Each sequence of the first block spends bits on its offset, so that block is short. The others repeat the offset.
	width := p.Width()
	offset, limit := width+offsetBias, minCells
	written := 0
	for at := p.Start + width; at+width < len(src); at += width {
		available := (len(src) - at - 1) / width // leaves a byte for the last block
		e.literals = p.gather(e.literals[:0], src[at-width:at+min(limit, available)*width])
		cells := len(e.literals) / p.Varying
		if cells >= minCells {
			dst = appendRawBlocks(dst, src[written:at], 0)
			dst = e.appendBlock(dst, p, cells, offset)
			written = at + cells*width
			offset = repeatedOffset
			limit = min(maxBlock/width, maxSequences)
		}
		at += cells * width
	}
	dst = appendRawBlocks(dst, src[written:], lastBlock)
	return binary.LittleEndian.AppendUint32(dst, uint32(xxhash.Sum64(src)))
}

// appendRawBlocks appends src without compression, and sets flags in the header of its last block.
func appendRawBlocks(dst, src []byte, flags int) []byte {
	for ; len(src) > maxBlock; src = src[maxBlock:] {
		dst = append(appendUint24(dst, maxBlock<<3), src[:maxBlock]...)
	}
	return append(appendUint24(dst, len(src)<<3|flags), src...)
}

func appendUint24(dst []byte, v int) []byte { return append(dst, byte(v), byte(v>>8), byte(v>>16)) }

// appendBlock appends a block of cells whose varying bytes are in e.literals.
func (e *Encoder) appendBlock(dst []byte, p Pattern, cells, offset int) []byte {
	header := len(dst)
	dst = appendUint24(dst, 0)
	content := len(dst)
	dst = appendSequences(e.appendLiterals(dst), p, cells, offset)
	appendUint24(dst[:header], (len(dst)-content)<<3|compressedBlock) // overwrites the header
	return dst
}

func (e *Encoder) appendLiterals(dst []byte) []byte {
	if len(e.literals) >= minHuffman {
		e.huffman.Reuse = huff0.ReusePolicyNone
		e.huffman.WantLogLess = 4 // coding fails unless it saves a sixteenth
		coded, _, err := huff0.Compress4X(e.literals, &e.huffman)
		if err == nil {
			header := huffmanLiterals | uint64(len(e.literals))<<4 | uint64(len(coded))<<22
			dst = append(binary.LittleEndian.AppendUint32(dst, uint32(header)), byte(header>>32))
			return append(dst, coded...)
		}
	}
	return append(appendUint24(dst, rawLiterals|len(e.literals)<<4), e.literals...)
}

// appendSequences appends n equal sequences. Their bitstream has only the extra bits of the codes.
func appendSequences(dst []byte, p Pattern, n, offsetValue int) []byte {
	if n >= 128 {
		dst = append(dst, byte(n>>8|128))
	}
	length, offset := literalsLengthCode(p.Varying), offsetCode(offsetValue)
	dst = append(dst, byte(n), runLengthModes, length.symbol, offset.symbol, byte(p.Same-minSame))

	extra, extraBits := length.extra|offset.extra<<length.bits, length.bits+offset.bits
	var pending, pendingBits int
	for i := 0; i < n && extraBits > 0; i++ {
		pending |= extra << pendingBits
		for pendingBits += extraBits; pendingBits >= 8; pendingBits -= 8 {
			dst = append(dst, byte(pending))
			pending >>= 8
		}
	}
	return append(dst, byte(pending|1<<pendingBits)) // the highest set bit marks the end
}

// code is a number as the symbol of a range, and its position in that range.
type code struct {
	symbol byte
	extra  int
	bits   int // of extra
}

func offsetCode(value int) code {
	n := bits.Len(uint(value)) - 1
	return code{symbol: byte(n), extra: value - 1<<n, bits: n}
}

// literalsBaselines has the first lengths of the symbols from 16 on. A lower symbol is the length itself.
var literalsBaselines = [...]int{16, 18, 20, 22, 24, 28, 32, 40, 48, 64, maxVarying + 1}

func literalsLengthCode(length int) code {
	if length < 16 {
		return code{symbol: byte(length)}
	}
	i := 0
	for literalsBaselines[i+1] <= length {
		i++
	}
	size := literalsBaselines[i+1] - literalsBaselines[i]
	return code{symbol: byte(16 + i), extra: length - literalsBaselines[i], bits: bits.Len(uint(size)) - 1}
}
