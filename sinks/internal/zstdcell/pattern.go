// Package zstdcell writes standard Zstandard frames (RFC 8878) for values of one width, without searching for matches.
//
// Such values often share their high bytes, or their length and a prefix, with the value before. The data then divides
// into cells: some bytes that vary, followed by some that equal those of the previous cell. Each cell is one sequence of
// the format, and a block whose sequences are all equal needs no entropy coding for them.
package zstdcell

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// Pattern describes the cells that data is expected to have. Data that differs from it is stored uncompressed.
type Pattern struct {
	Start   int // position of the first cell
	Varying int // bytes at the start of each cell
	Same    int // bytes after those, which repeat the previous cell's
}

const (
	minSame    = 3  // the shortest match of the format
	maxSame    = 34 // the longest match whose code has no extra bits
	maxVarying = 127
)

// Width returns the size of a cell.
func (p Pattern) Width() int { return p.Varying + p.Same }

// Valid reports whether an Encoder can use the pattern.
func (p Pattern) Valid() bool {
	return 0 < p.Varying && p.Varying <= maxVarying && minSame <= p.Same && p.Same <= maxSame
}

// OfIntegers returns the best pattern for the little-endian 64-bit integers in src[start:]. It may be invalid.
func OfIntegers(src []byte, start int) Pattern {
	const width = 8
	const breakCost = 16 // bytes of headers that it takes to interrupt a run of cells

	var differing [width + 1]int // values, by the number of low bytes in which they differ from the value before
	for rest := src[start:]; len(rest) >= 2*width; rest = rest[width:] {
		difference := binary.LittleEndian.Uint64(rest) ^ binary.LittleEndian.Uint64(rest[width:])
		differing[(bits.Len64(difference)+7)/8]++
	}
	var best Pattern
	values := (len(src) - start) / width
	smallest := values * width
	breaks := 0
	for varying := width - 1; varying > 0; varying-- {
		breaks += differing[varying+1]
		if size := varying*values + breaks*breakCost; size < smallest {
			smallest = size
			best = Pattern{Start: start, Varying: varying, Same: width - varying}
		}
	}
	return best
}

// OfStrings returns a pattern for the strings in src[start:], of which there must be at least one. Each takes width
// bytes with its length prefix. A cell is the end of one string and the common start of the next. The pattern may be invalid.
func OfStrings(src []byte, start, width int) Pattern {
	const sampleEvery = 61
	common := src[start:][:min(width-1, maxSame)]
	for at := start; at < len(src); at += sampleEvery * width {
		for !bytes.HasPrefix(src[at:], common) {
			common = common[:len(common)-1]
		}
	}
	return Pattern{Start: start + len(common), Varying: width - len(common), Same: len(common)}
}

// gather appends the varying bytes of the cells after the first one in src, until a cell does not match.
func (p Pattern) gather(dst, src []byte) []byte {
	width := p.Width()
	if width == 8 { // a cell fits into a register
		shift := 8 * p.Varying
		same := binary.LittleEndian.Uint64(src) >> shift
		for src = src[8:]; len(src) >= 8 && binary.LittleEndian.Uint64(src)>>shift == same; src = src[8:] {
			dst = binary.LittleEndian.AppendUint64(dst, binary.LittleEndian.Uint64(src))[:len(dst)+p.Varying]
		}
		return dst
	}
	same := src[p.Varying:width]
	for src = src[width:]; len(src) >= width && bytes.Equal(src[p.Varying:width], same); src = src[width:] {
		dst = append(dst, src[:p.Varying]...)
	}
	return dst
}
