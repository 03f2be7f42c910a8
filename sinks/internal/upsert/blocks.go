package upsert

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

// A file of the Index consists of blocks, each of which ends with a checksum that also covers its number.
const (
	blockSize   = 4096
	blockData   = blockSize - 4
	blocksAhead = 64 // that are read at once
	blocksOver  = 4  // unwanted ones that are read to save a system call
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	errBadCached = errors.New("a file of the key index is corrupt")
)

func checksum(number int64, block []byte) uint32 {
	return crc32.Update(uint32(number)+1, castagnoli, block[:blockData])
}

// section is an array of items of one size. It starts a block, and no item spans two.
type section struct {
	first       int64 // block
	size, items int
}

func (s section) perBlock() int { return blockData / s.size }
func (s section) blocks() int   { return (s.items + s.perBlock() - 1) / s.perBlock() }
func (s section) end() int64    { return s.first + int64(s.blocks()) }

// all returns the numbers of its blocks.
func (s section) all() []int {
	blocks := make([]int, s.blocks())
	for i := range blocks {
		blocks[i] = i
	}
	return blocks
}

// blockWriter writes sections. Its bufio.Writer keeps the first error.
type blockWriter struct {
	*bufio.Writer
	block  [blockSize]byte
	used   int
	number int64
}

func (w *blockWriter) add(item []byte) {
	if w.used+len(item) > blockData {
		w.endBlock()
	}
	w.used += copy(w.block[w.used:], item)
}

// endBlock must be called after each section.
func (w *blockWriter) endBlock() {
	if w.used == 0 {
		return
	}
	clear(w.block[w.used:])
	binary.LittleEndian.PutUint32(w.block[blockData:], checksum(w.number, w.block[:]))
	w.Write(w.block[:])
	w.used, w.number = 0, w.number+1
}

type blockReader struct {
	from   io.ReaderAt
	buffer []byte
}

// read visits the items of some blocks of a section. Their numbers, which count from the section's start, must ascend.
func (r *blockReader) read(s section, blocks []int, visit func(block int, items []byte)) error {
	if size := min(s.blocks(), blocksAhead) * blockSize; len(r.buffer) < size {
		r.buffer = make([]byte, size)
	}
	for len(blocks) > 0 {
		first, n := blocks[0], 1
		for n < len(blocks) && blocks[n]-first < blocksAhead && blocks[n]-blocks[n-1] <= blocksOver {
			n++
		}
		if _, err := r.from.ReadAt(r.buffer[:(blocks[n-1]-first+1)*blockSize], (s.first+int64(first))*blockSize); err != nil {
			return errors.Join(errBadCached, err)
		}
		for _, b := range blocks[:n] {
			block := r.buffer[(b-first)*blockSize:][:blockSize]
			if checksum(s.first+int64(b), block) != binary.LittleEndian.Uint32(block[blockData:]) {
				return errBadCached
			}
			visit(b, block[:s.size*min(s.perBlock(), s.items-b*s.perBlock())])
		}
		blocks = blocks[n:]
	}
	return nil
}
